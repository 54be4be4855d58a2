package sharding_test

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

// Unlike other calls, a peek does not wait for an owner that knows its method.
func TestPeekOnOwnerWithoutMethod(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, _ := logType()
		_, owner, caller, put, _ := twoReleases(t, typ, nil)
		sharding.WithoutPeek(owner.Regions)
		ctx := within(t, time.Minute)
		_, err := caller.PeekEntity(ctx, "log", "a")
		wantCode(t, err, sharding.UnknownMethod)
		if _, err := put.Ask(ctx, caller, "a", note{Sender: "next"}); err != nil {
			t.Errorf("the next call: got %v, want success", err)
		}
	})
}
