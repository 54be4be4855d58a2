package dynamodb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// A wrong clock causes no error, whichever code the service uses for it. Other rejections are final.
func TestWrongClockIsCorrected(t *testing.T) {
	for _, code := range []string{"InvalidSignatureException", "RequestTimeTooSkewed", "AccessDeniedException"} {
		var ahead atomic.Int64
		var denies atomic.Bool
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			now := time.Now().Add(time.Duration(ahead.Load()))
			w.Header().Set("Date", now.UTC().Format(http.TimeFormat))
			signed, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
			if denies.Load() || now.Sub(signed).Abs() > 15*time.Minute {
				w.WriteHeader(http.StatusBadRequest)
				_, _ = fmt.Fprintf(w, `{"__type": "com.amazon.coral.service#%s"}`, code)
				return
			}
			_, _ = io.WriteString(w, "{}")
		}))
		t.Cleanup(server.Close)

		s, err := newStore(t.Context(), Config{
			Table: "journal", Region: "eu-central-1", Endpoint: server.URL, AttemptTimeout: waittest.Limit(t), Patience: waittest.Limit(t),
			AWS: &aws.Config{Credentials: credentials.NewStaticCredentialsProvider("id", "secret", "")},
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, offset := range []time.Duration{20 * time.Minute, -time.Hour, 0} {
			ahead.Store(int64(offset))
			if _, err := s.ReadClaim(t.Context(), "bank"); err != nil {
				t.Errorf("%s, offset %v: %v", code, offset, err)
			}
		}

		denies.Store(true)
		if _, err := s.ReadClaim(t.Context(), "bank"); !isAPIError(err, code) || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s with a correct clock: got %v, want an immediate rejection", code, err)
		}
	}
}

// describedAs returns a configuration for a table that accepts CreateTable, and whose description passes through edit.
func describedAs(edit func(*types.TableDescription) error) Config {
	answer := func(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (
		middleware.InitializeOutput, middleware.Metadata, error,
	) {
		if _, ok := in.Parameters.(*sdk.CreateTableInput); ok {
			return middleware.InitializeOutput{Result: &sdk.CreateTableOutput{}}, middleware.Metadata{}, nil
		}
		out, metadata, err := next.HandleInitialize(ctx, in)
		if described, ok := out.Result.(*sdk.DescribeTableOutput); ok {
			err = edit(described.Table)
		}
		return out, metadata, err
	}

	cfg := newFake().config()
	cfg.AWS.APIOptions = append(cfg.AWS.APIOptions, func(stack *middleware.Stack) error {
		return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("edit", answer), middleware.Before)
	})
	return cfg
}

func TestOpenWaitsOnlyForItsIndex(t *testing.T) {
	for _, c := range []struct {
		building      string
		noTail, opens bool
	}{{"by-city", false, true}, {indexPending, false, false}, {indexPending, true, true}} {
		synctest.Test(t, func(t *testing.T) {
			cfg := describedAs(func(table *types.TableDescription) error {
				indexes := append(table.GlobalSecondaryIndexes, types.GlobalSecondaryIndexDescription{IndexName: aws.String("by-city")})
				for i := range indexes {
					if *indexes[i].IndexName == c.building {
						indexes[i].IndexStatus = types.IndexStatusCreating
					}
				}
				table.GlobalSecondaryIndexes = indexes
				return nil
			})
			cfg.NoTail = c.noTail
			if _, err := Open(t.Context(), cfg); (err == nil) != c.opens {
				t.Errorf("%+v: got %v", c, err)
			}
		})
	}
}

func TestCreateTableAwaitsDescription(t *testing.T) {
	for delay, want := range map[time.Duration]error{time.Second: nil, time.Hour: ErrNoTable} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			created, err := CreateTable(t.Context(), describedAs(func(*types.TableDescription) error {
				if time.Since(began) < delay {
					return &smithy.GenericAPIError{Code: "ResourceNotFoundException"}
				}
				return nil
			}), Capacity{})
			if !created || !errors.Is(err, want) {
				t.Errorf("described after %v: got created=%v and %v, want true and %v", delay, created, err, want)
			}
		})
	}
}
