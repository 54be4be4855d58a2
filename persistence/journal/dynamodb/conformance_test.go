package dynamodb

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/journaltest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

func conforms(t *testing.T, change func(f *fake)) {
	t.Helper()
	journaltest.RunComplete(t, func(*testing.T) journaltest.Open {
		f := newFake()
		if change != nil {
			change(f)
		}
		return func(t *testing.T) journal.Journal {
			c := f.config()
			c.pause = time.Millisecond
			s, err := Open(t.Context(), c)
			if err != nil {
				t.Fatal(err)
			}
			return s
		}
	})
}

func TestStoreConforms(t *testing.T) {
	slowtest.Skip(t)
	conforms(t, nil)
}

// TestStoreConformsUnderServiceFaults throttles, reports conflicts with
// transactions, fails inside and loses answers of what ran, cuts pages short, and
// has an index that lags behind.
func TestStoreConformsUnderServiceFaults(t *testing.T) {
	slowtest.Long(t)
	conforms(t, func(f *fake) {
		f.lag, f.pageItems = true, 7
		f.before = func(context.Context, string, any) error {
			switch rand.IntN(40) {
			case 0:
				return &types.ProvisionedThroughputExceededException{Message: aws.String("slow down")}
			case 1:
				return &types.TransactionConflictException{Message: aws.String("in a transaction")}
			case 2:
				return &types.InternalServerError{Message: aws.String("not run")}
			}
			return nil
		}
		f.after = func(context.Context, string, any) error {
			switch rand.IntN(40) {
			case 0:
				return &types.InternalServerError{Message: aws.String("run")}
			case 1:
				return errors.Join(errors.New("no answer"), context.DeadlineExceeded)
			}
			return nil
		}
	})
}

func TestStoreMatchesModel(t *testing.T) {
	slowtest.Long(t)
	for range 3 {
		f := newFake()
		f.pageItems = rand.IntN(4)
		journaltest.Compare(t, f.open(t, nil), memory.New(), rand.Uint64())
		eager := func(c *Config) { c.FenceAtActivation = true }
		f = newFake()
		f.lag = true
		journaltest.Compare(t, f.open(t, eager), memory.New(), rand.Uint64())
	}
}
