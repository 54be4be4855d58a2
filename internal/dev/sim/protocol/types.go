package protocol

import (
	"math/rand/v2"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// This file has the entity types. All versions of the service have accounts. In some histories one
// version has audits, too, and the other has not: an update adds them, removes them, or is taken
// back.

const (
	accounts = "account"
	audits   = "audit"
)

// drawTypes may give a version a second type, to which the last shards belong then.
func (w *world) drawTypes() {
	r := rand.New(rand.NewPCG(w.seed, 3))
	if r.IntN(4) != 0 {
		return
	}
	w.lacks = [...]string{"1.0.0", "1.1.0"}[r.IntN(2)]
	w.accounts = w.shards/2 + r.IntN(w.shards/4)
	if r.IntN(3) == 0 {
		for _, sl := range w.slots {
			sl.version = [...]string{"1.0.0", "1.1.0"}[r.IntN(2)]
		}
	}
}

// retype lets updates change the types.
func (w *world) retype() {
	for range 1 + w.plan.IntN(2) {
		w.at(w.draw(0, 35*time.Second), func() {
			if !w.healed {
				w.update()
			}
		})
	}
}

// hasTypeOf reports whether a version of the service has the type of a shard.
func (w *world) hasTypeOf(version string, shard int) bool {
	return shard < w.accounts || version != w.lacks
}

// hasTypeOf reports whether the process can own a shard, and call it.
func (p *proc) hasTypeOf(shard int) bool { return p.w.hasTypeOf(p.m.AppVersion, shard) }

// types returns what a version declares.
func (w *world) types(version string) []member.Type {
	out := []member.Type{{Name: accounts, Shards: w.accounts}}
	if w.accounts < w.shards && version != w.lacks {
		out = append(out, member.Type{Name: audits, Shards: w.shards - w.accounts})
	}
	return out
}

// key returns the name of a shard.
func (w *world) key(shard int) placement.Key {
	if shard < w.accounts {
		return placement.Key{Type: accounts, Shard: shard}
	}
	return placement.Key{Type: audits, Shard: shard - w.accounts}
}

// rows are the shards of both types in a table.
type rows struct{ accounts, audits []placement.Shard }

func (w *world) rows(t *table.Table) rows {
	r := rows{accounts: t.Shards.Shards(accounts)}
	if w.accounts < w.shards {
		r.audits = t.Shards.Shards(audits)
	}
	return r
}

// at returns the row of a shard, and false when the table does not have its type.
func (r rows) at(shard int) (placement.Shard, bool) {
	if shard < len(r.accounts) {
		return r.accounts[shard], true
	}
	shard -= len(r.accounts)
	if shard < len(r.audits) {
		return r.audits[shard], true
	}
	return placement.Shard{}, false
}
