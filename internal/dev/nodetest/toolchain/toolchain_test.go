package toolchain_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// A request has the key that it had in release 12 with Go 1.26, so a retry is recognized after a rebuild.
func TestGoldenKeyOfRequest(t *testing.T) {
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.HandleFunc(m, "POST /pay/{id}", func(ctx context.Context, _ sharding.Router, _ string, _ struct{ Memo string }) (string, error) {
			return sharding.Key(ctx), nil
		})
		return m
	}
	accounts := persistence.NewState[int]("account")
	persistence.Query(accounts, "read", func(n int, _ struct{}) (int, error) { return n, nil })

	config := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{accounts}, Handler: routes}
	holdfasttest.Run(t, config, func(c *holdfasttest.Cluster) {
		for _, tt := range []struct{ key, memo, want string }{
			{"ascii", "rent", "bc3342e8e9ed5311de05dfa091f7a8ba"},
			{"old-emoji", "café \U0001f600", "71b0e6821d240fa2dcd5fdbf443586a8"},
			{"new-emoji", "rent \U0001fae9", "0c7df252a24b033bcf006adcb23fb210"},
			{"riyal-sign", "100 \u20c1", "6ba328236c3220a495af4c4b5a34f734"},
		} {
			payment := strings.NewReader(`{"Memo":"` + tt.memo + `"}`)
			req, _ := http.NewRequestWithContext(c.Context(), http.MethodPost, "http://localhost/pay/alice", payment) // it is valid
			req.Header.Set("Idempotency-Key", tt.key)
			res, err := c.Client().Do(req)
			if err != nil {
				c.Fatal(err)
			}

			body, err := io.ReadAll(res.Body)
			_ = res.Body.Close()
			if got := strings.Trim(string(body), "\"\n"); got != tt.want || err != nil {
				c.Errorf("%s: got %s, %v, want %s", tt.key, got, err, tt.want)
			}
		}
	})
}

// checkStored makes value the state of an entity, and loads the entity again. Either the command succeeds and the
// value is preserved, or it fails and the entity is unchanged.
func checkStored[T any](t *testing.T, value T, wantStored bool) {
	t.Helper()
	type state struct{ Values []T }
	boxes := persistence.NewState[state]("box")
	boxes.Shards = 1
	set := persistence.Update(boxes, "set", func(state, int) (state, error) { return state{[]T{value}}, nil }, func(state) int { return 0 })
	holds := persistence.Query(boxes, "holds", func(s state, _ int) (bool, error) { return reflect.DeepEqual(s.Values, []T{value}), nil })

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{boxes}}, func(c *holdfasttest.Cluster) {
		if _, err := set.Ask(c.Context(), c, "a", 0); (err == nil) != wantStored {
			c.Errorf("storing a %T: got %v, want success: %t", value, err, wantStored)
		}

		time.Sleep(5 * time.Minute) // the entity is passivated
		if got, err := holds.Ask(c.Context(), c, "a", 0); got != wantStored || err != nil {
			c.Errorf("loading a %T: got %t, %v, want %t", value, got, err, wantStored)
		}
	})
}

// day inherits AppendText from time.Time, which Go 1.27 prefers to MarshalText.
type day struct{ time.Time }

func (d day) MarshalText() ([]byte, error) { return []byte(d.Format(time.DateOnly)), nil }

func (d *day) UnmarshalText(text []byte) (err error) {
	d.Time, err = time.Parse(time.DateOnly, string(text))
	return err
}

func (d *day) UnmarshalJSON(text []byte) error { return d.UnmarshalText(bytes.Trim(text, `"`)) }

// portableDay has the remedy of the upgrade guide.
type portableDay struct{ day }

func (d portableDay) AppendText(b []byte) ([]byte, error) {
	text, err := d.MarshalText()
	return append(b, text...), err
}

func TestMapKeyWithPromotedAppendText(t *testing.T) {
	key := day{time.Date(2027, 1, 3, 0, 0, 0, 0, time.UTC)}
	checkStored(t, map[day]int{key: 1}, !jsontype.V2)
	checkStored(t, map[portableDay]int{{key}: 1}, true)
}
