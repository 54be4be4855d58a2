package holdfasttest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestChangeInPlaceIsReportedOnce(t *testing.T) {
	typ := persistence.NewState[map[int]bool]("set")
	add := persistence.HandlePure(typ, "add", func(r persistence.Result[map[int]bool], n int) ([]map[int]bool, error) {
		if r.State == nil {
			r.State = map[int]bool{}
		}
		r.State[n] = true
		return []map[int]bool{r.State}, nil
	}, func(r persistence.Result[map[int]bool]) int { return len(r.State) })

	failure := runOnce(t, Config{Nodes: 2, Entities: []sharding.Entity{typ}}.withDefaults(), 1, func(c *Cluster) {
		for n := range 30 {
			if _, err := add.Ask(c.Context(), c, fmt.Sprint(n%10), n); err != nil {
				c.Fatal(err)
			}
		}
	})

	if strings.Count(failure, "FAILED") != 1 || !strings.Contains(failure, "maps.Clone") {
		t.Errorf("got the failure %q, want one that recommends a copy", failure)
	}
}
