package protocol

import (
	"fmt"
	"maps"

	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// predecessorSetting is the key in Table.Settings that records a lossless change of generation. The value contains both
// generations, because later generations inherit the settings, even if an earlier release forms them.
const predecessorSetting = "lossless change"

// MarkPredecessor returns the table from which the claimed generation starts. That is old, with a mark for
// [Predecessor] if it has every commit of its generation. Only a store can prove that no other generation has run in
// between, so a cluster without one gets no mark.
func MarkPredecessor(old table.Snapshot, claim Form, store bool) table.Snapshot {
	if claim.Lossy || !store {
		return old
	}

	settings := map[string]string{}
	maps.Copy(settings, old.Settings)
	settings[predecessorSetting] = fmt.Sprint(old.Generation, claim.Next.Generation)
	old.Settings = settings
	return old
}

// Predecessor returns the generation that generation g continues without a gap, or 0 if commits may be missing.
// settings must come from g's table.
func Predecessor(g uint64, settings map[string]string) uint64 {
	var from, to uint64
	if _, err := fmt.Sscan(settings[predecessorSetting], &from, &to); err != nil || to != g {
		return 0
	}
	return from
}
