package holdfasttest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// login writes a member that it does not read.
type login struct {
	Password string `json:"-"`
}

func (l login) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		HasPassword bool `json:",omitempty"`
	}{l.Password != ""})
}

// A member that the caller does not read either is not a new field, and does not hide one.
func TestRequestWithUnreadMember(t *testing.T) {
	type oldRequest struct {
		Cents  int64
		Logins map[string]login
	}
	type newRequest struct {
		Cents, Discount int64
		Logins          map[string]login
	}
	old := newBilling(func(q oldRequest) int64 { return q.Cents })
	next := newBilling(func(q newRequest) int64 { return q.Cents - q.Discount })
	logins := map[string]login{"alice": {"secret"}}

	t.Run("same release", func(t *testing.T) {
		runUpdate(t, Config{}, old.entities(), old.entities(), func(c *Cluster) {
			old.wantAccepted(c, "", oldRequest{3, logins})
		})
	})
	t.Run("new field", func(t *testing.T) {
		testNewField(t, old.entities(), next, newRequest{3, 2, logins}, newRequest{3, 0, logins})
	})
}

// The keys of maps may be personal data.
func TestUnknownFieldIsReportedWithoutKeys(t *testing.T) {
	type oldItem struct{ Cents int64 }
	type newItem struct{ Cents, Discount int64 }
	old := newBilling(func(map[string]oldItem) int64 { return 3 })
	next := newBilling(func(map[string]newItem) int64 { return 1 })
	q := map[string]newItem{"alice@example.com": {Discount: 2}, "bob@example.com": {Discount: 2}}

	runUpdate(t, Config{Nodes: 2}, old.entities(), next.entities(), func(c *Cluster) {
		for name, call := range next.calls(q) {
			text := fmt.Sprint(callUntilDeadline(c, call, name))
			if !strings.Contains(text, "it has *.Discount, which") {
				c.Errorf("%s: got %s, want an error about *.Discount", name, text)
			}
		}
	})
}

// A pointer to false is set, although its JSON looks like an empty field.
func TestPointerToZeroIsSet(t *testing.T) {
	type optOut struct {
		Cents  int64
		Memo   string
		Notify *bool
	}
	old, _ := jsonReleases()
	next := newBilling(func(q optOut) int64 {
		if q.Notify != nil {
			return 1
		}
		return q.Cents
	})
	testNewField(t, old.entities(), next, optOut{Cents: 3, Notify: new(false)}, optOut{Cents: 3})
}
