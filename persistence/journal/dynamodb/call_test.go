package dynamodb

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
)

// A tool outlasts a table that stops responding for a while. A node does not wait that long.
func TestToolOutlastsTimeouts(t *testing.T) {
	for _, c := range []struct {
		isTool, succeeds bool
		stall            time.Duration
	}{{true, true, time.Minute}, {true, false, time.Hour}, {false, false, time.Minute}} {
		synctest.Test(t, func(t *testing.T) {
			s := &Store{cfg: Config{Patience: DefaultPatience, AttemptTimeout: DefaultAttemptTimeout, pause: backoffMin}}
			s.slots = make(chan struct{}, 1)
			ctx, began := t.Context(), time.Now()
			if c.isTool {
				ctx = bulk.Patient(ctx)
			}

			_, f := call(ctx, s, "Query", 0, func(ctx context.Context, _ int, _ ...func(*sdk.Options)) (int, error) {
				if time.Since(began) < c.stall {
					<-ctx.Done()
				}
				return 0, ctx.Err()
			})
			if took := time.Since(began); (f == nil) != c.succeeds || took > 3*time.Minute {
				t.Errorf("%+v: got %v after %v", c, f, took)
			}
		})
	}
}
