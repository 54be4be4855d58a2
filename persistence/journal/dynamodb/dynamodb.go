package dynamodb

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/smithy-go/logging"

	"github.com/holdfast-go/holdfast/internal/platform/awsapi"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/internal/wait/logqueue"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Store is a journal in one DynamoDB table. It is safe for concurrent use and
// has no goroutines of its own.
type Store struct {
	// retention is the period that the table had recorded when it was last read.
	retention atomic.Int64

	cfg Config
	// sdk is the current client. refreshed is its creation time in Unix nanoseconds.
	sdk       atomic.Pointer[sdk.Client]
	refreshed atomic.Int64
	// slots limits the concurrent requests, except those for claim rows, which arbiterSlots limits.
	slots, arbiterSlots chan struct{}
	hints               *hints
	fences              fences
	// parts has the last known part of each slice's order.
	parts     sync.Map // of journal.Slice to uint64
	frontiers sync.Map // of journal.Slice to *frontier
	// untailed has the entity types that this store has marked; see markUntailed.
	untailed sync.Map // of string
	clock    clock
	// throttled counts throttling responses.
	throttled atomic.Uint64

	mu     sync.Mutex
	closed bool
	calls  sync.WaitGroup

	passive passiveTail
}

var (
	_ journal.Journal    = (*Store)(nil)
	_ journal.Transactor = (*Store)(nil)
	_ journal.Loader     = (*Store)(nil)
	_ journal.Overwriter = (*Store)(nil)
)

// Open connects to the table and checks that it is a journal.
//
// If the table cannot be used, the error matches [ErrNoTable], [ErrForeign] or [ErrDenied],
// as well as journal.ErrUnavailable. An error that matches only journal.ErrUnavailable
// means that DynamoDB is unreachable, and the caller can retry.
func Open(ctx context.Context, cfg Config) (*Store, error) {
	s, err := newStore(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if err := s.verifyTable(ctx); err != nil {
		return nil, err
	}

	retention, err := mark.OpenRetention(ctx, s, s.cfg.Retention, s.cfg.Retention != DefaultRetention)
	if err != nil {
		return nil, err
	}
	s.retention.Store(int64(retention))
	return s, nil
}

func newStore(ctx context.Context, cfg Config) (*Store, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.WithDefaults()
	cfg.Logger = new(logqueue.Queue).Wrap(cfg.Logger) // a blocked log must not delay the renewal of the lease
	client, err := newClient(ctx, cfg)
	if err != nil {
		return nil, err
	}

	s := &Store{
		cfg:          cfg,
		slots:        make(chan struct{}, cfg.Concurrency),
		arbiterSlots: make(chan struct{}, arbiterRequests),
		hints:        newHints(cfg.Hints),
	}
	s.sdk.Store(client)
	return s, nil
}

func (s *Store) client() *sdk.Client { return s.sdk.Load() }

// refreshEvery is the least time between two reads of the configuration.
const refreshEvery = 5 * time.Second

// refreshClient reads the SDK's configuration again for later calls, after a request that was refused or
// could not be sent. Keys and the endpoint in the shared files may have changed. The SDK itself renews only
// credentials with an expiry time.
func (s *Store) refreshClient(ctx context.Context) {
	last, now := s.refreshed.Load(), time.Now().UnixNano()
	if s.cfg.AWS != nil || now-last < int64(refreshEvery) || !s.refreshed.CompareAndSwap(last, now) {
		return
	}
	client, err := newClient(ctx, s.cfg)
	if err != nil {
		s.cfg.Logger.WarnContext(ctx, "configuration of the AWS SDK cannot be read again", slog.Any("error", err))
		return
	}
	s.sdk.Store(client)
}

func newClient(ctx context.Context, cfg Config) (*sdk.Client, error) {
	var base aws.Config
	if cfg.AWS != nil {
		base = cfg.AWS.Copy()
	} else {
		// Messages that the SDK would log on standard error are in the error, too.
		options := []func(*config.LoadOptions) error{config.WithLogger(logging.Nop{})}
		if cfg.Region != "" {
			options = append(options, config.WithRegion(cfg.Region))
		}
		var err error
		if base, err = config.LoadDefaultConfig(ctx, options...); err != nil {
			return nil, unavailableError(fmt.Errorf("configuration of the AWS SDK: %w", err))
		}
	}

	if cfg.Region != "" {
		base.Region = cfg.Region
	}
	if base.Region == "" {
		base.Region = awsapi.TaskRegion(ctx)
	}
	if base.Region == "" {
		return nil, errors.New("journal/dynamodb: no region: set Config.Region, region= in the store's URL, or AWS_REGION")
	}

	return sdk.NewFromConfig(base, func(o *sdk.Options) {
		o.Retryer = aws.NopRetryer{} // call retries, and knows whether an attempt may have run
		o.APIOptions = append(o.APIOptions, awsapi.PlainBody)
		if cfg.Endpoint != "" {
			o.BaseEndpoint = aws.String(cfg.Endpoint)
		}
		if buildable, ok := o.HTTPClient.(*awshttp.BuildableClient); ok || o.HTTPClient == nil {
			if buildable == nil {
				buildable = awshttp.NewBuildableClient()
			}
			o.HTTPClient = buildable.WithTransportOptions(func(t *http.Transport) {
				t.MaxIdleConns = cfg.Concurrency + arbiterRequests
				t.MaxIdleConnsPerHost = cfg.Concurrency + arbiterRequests
			})
		}
	}), nil
}

// enter registers a call of the store. The caller must call leave when it finishes.
func (s *Store) enter(ctx context.Context) (leave func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, journal.ErrClosed
	}
	if ctx.Err() != nil {
		return nil, unavailableError(contextError(ctx))
	}
	s.calls.Add(1)
	return s.calls.Done, nil
}

// Throttled returns the number of requests that were throttled, and retried, since Open. If
// the number increases, the table needs more capacity.
func (s *Store) Throttled() uint64 { return s.throttled.Load() }

// Erases implements journal.Eraser.
func (s *Store) Erases() {}

// Keeps implements journal.Keeper.
func (s *Store) Keeps() {}

// Retention returns how long the store keeps the record of a command: [Config].Retention, or a longer period
// that the store has recorded.
func (s *Store) Retention() time.Duration {
	return max(s.cfg.Retention, time.Duration(s.retention.Load()))
}

// Close implements journal.Journal. It waits for running calls to finish.
func (s *Store) Close() error {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.calls.Wait()
	return nil
}

// batchID identifies a write, so that the writer can recognize it after a lost
// response.
type batchID [16]byte

func newBatchID() batchID {
	var id batchID
	_, _ = rand.Read(id[:]) // never fails
	return id
}
