package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
)

// countSizeReports returns a logger that counts the reports about the table's size at a level.
func countSizeReports(level string, n *atomic.Int32) *slog.Logger {
	return slog.New(slog.NewTextHandler(lineWriter(func(line string) {
		if strings.Contains(line, "level="+level) && strings.Contains(line, tableSizeRemedy) {
			n.Add(1)
		}
	}), nil))
}

func TestWarningAboutLargeTable(t *testing.T) {
	for _, tt := range []struct{ types, shards, nameLength, want int }{
		{100, 1000, 10, 0},
		{1, 65536, 20, 0},
		{101, 1000, 10, 1},
		{9, 10000, 120, 1},
	} {
		inBubble(t, func(t *testing.T, r *rig) {
			var warnings atomic.Int32
			r.boot(addr(1), func(c *Config) {
				c.Logger, c.Types = countSizeReports("WARN", &warnings), map[string]int{}
				for i := range tt.types {
					c.Types[fmt.Sprintf("t%0*d", tt.nameLength-1, i)] = tt.shards
				}
			})

			synctest.Wait()
			if got := int(warnings.Load()); got != tt.want {
				t.Errorf("got %d warnings, want %+v", got, tt)
			}
		})
	}
}

// oversizedPushes replaces each push with a message that exceeds the transport's limit.
type oversizedPushes struct {
	Transport

	payload []byte
}

func (o oversizedPushes) Ask(ctx context.Context, to member.Node, s remote.Service, payload []byte) ([]byte, error) {
	if s == servicePush {
		payload = o.payload
	}
	return o.Transport.Ask(ctx, to, s, payload)
}

func TestOversizedTableIsLoggedOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		var reports atomic.Int32
		r.change = func(c *Config) { c.Logger = countSizeReports("ERROR", &reports) }
		r.wrap = func(next Transport) Transport { return oversizedPushes{next, make([]byte, 16<<20+1)} }
		first := r.form(1)[0]

		err := r.boot(addr(2)).Join(r.within(2*time.Second), []string{first.self.Addr})
		if err == nil || reports.Load() != 1 {
			t.Errorf("got %v and %d errors in the log, want a failed join and 1", err, reports.Load())
		}
	})
}
