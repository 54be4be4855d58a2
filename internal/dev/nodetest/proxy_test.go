package nodetest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestNodeWithoutRoleActsAsProxy(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		b, store := newBank(), memory.New()
		b.accounts.Role, b.accounts.Shards = "bank", 20
		at := 0
		nodes := startClusterWith(t, l, 3, b, store, func(c *holdfast.Config) {
			c.Roles = []string{"bank"}
			if at == 2 {
				c.Roles = []string{"front"}
			}
			at++
		})
		front := nodes[2]
		ctx := within(t, time.Minute)
		deposits := func(want int64) {
			t.Helper()
			for i := range 50 {
				got, err := b.deposit.Ask(ctx, front, fmt.Sprint("a", i), deposit{1})
				if err != nil || got != want {
					t.Fatalf("got %d, %v, want %d", got, err, want)
				}
			}
		}
		deposits(1)
		if err := nodes[1].Shutdown(ctx); err != nil {
			t.Fatal(err)
		}

		deposits(2)
		if s := front.Stats()["account"]; s.Running != 0 || s.Entities != 0 {
			t.Errorf("got %+v, want nothing hosted without the role", s)
		}
		if s := nodes[0].Stats()["account"]; s.Running != 20 {
			t.Errorf("got %+v, want all shards at the node that is left with the role", s)
		}
	})
}

func TestProxyWithHostRoleIsRejected(t *testing.T) {
	b := newBank()
	b.accounts.Role = "bank"
	err := holdfast.Config{Cluster: "test", Host: "127.0.0.1", Roles: []string{"bank"}, Entities: []sharding.Entity{sharding.Proxy(b.accounts)}}.Validate()
	if err == nil || !strings.Contains(err.Error(), `type "account" is a proxy, but this node has the role "bank"`) {
		t.Errorf("got %v, want the type and the remedy", err)
	}
}
