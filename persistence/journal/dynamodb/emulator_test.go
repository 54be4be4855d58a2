//go:build dynamodb

package dynamodb

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/internal/archivetest"
	"github.com/holdfast-go/holdfast/persistence/journal/journaltest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// endpointEnv names the service that these tests use: an emulator, or AWS.
const endpointEnv = "HOLDFAST_DYNAMODB_ENDPOINT"

// contentEnv lowers the bound of an append, for an emulator that counts bytes
// otherwise: moto counts binary attributes as base64.
const contentEnv = "HOLDFAST_DYNAMODB_CONTENT"

// transactionsEnv, if set, requires the service to support transactions.
const transactionsEnv = "HOLDFAST_DYNAMODB_TRANSACTIONS"

// emulated returns the configuration of a table of the service at hand. An
// emulator may take seconds for what the service does in milliseconds.
func emulated(table string) Config {
	content, _ := strconv.Atoi(os.Getenv(contentEnv))
	return Config{
		Table: table, Endpoint: os.Getenv(endpointEnv),
		AWS: &aws.Config{
			Region:      "eu-central-1",
			Credentials: credentials.NewStaticCredentialsProvider("emulator", "emulator", ""),
		},
		AttemptTimeout: 20 * time.Second, Patience: time.Minute,
		content: content,
	}
}

func tableName(s string) string {
	return strings.Map(func(r rune) rune {
		if (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || (r >= '0' && r <= '9') {
			return r
		}
		return '-'
	}, s)
}

func create(ctx context.Context, table string) error {
	_, err := CreateTable(ctx, emulated(table), Capacity{})
	return err
}

// fresh creates a table, of a name that the service does not know from an earlier run.
func fresh(tb testing.TB) Config {
	tb.Helper()
	cfg := emulated("run" + strconv.FormatUint(rand.Uint64(), 36))
	if err := create(tb.Context(), cfg.Table); err != nil {
		tb.Fatal(err)
	}
	return cfg
}

// TestMain refuses to run without a service: these tests are asked for by their
// build tag.
func TestMain(m *testing.M) {
	if os.Getenv(endpointEnv) == "" {
		fmt.Fprintf(os.Stderr, "%s is not set: name the emulator's endpoint, as http://127.0.0.1:8000\n", endpointEnv)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// hasTransactions asks the service itself, so that the result does not depend on the store.
func hasTransactions(t *testing.T) bool {
	t.Helper()
	cfg := fresh(t)
	client, err := newClient(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	_, err = client.TransactWriteItems(t.Context(), &sdk.TransactWriteItemsInput{TransactItems: []types.TransactWriteItem{
		{Put: &types.Put{TableName: &cfg.Table, Item: key("probe", origin())}},
	}})
	if err != nil && (!isAPIError(err, "UnknownOperationException") || os.Getenv(transactionsEnv) != "") {
		t.Fatal(err)
	}
	return err == nil
}

func TestStoreConformsOnTheService(t *testing.T) {
	run := journaltest.RunComplete
	if !hasTransactions(t) {
		run = journaltest.Run
	}
	run(t, func(t *testing.T) journaltest.Open {
		cfg := fresh(t)
		return func(t *testing.T) journal.Journal {
			s, err := Open(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			return s
		}
	})
}

// TestAcknowledgedAppendsSurviveKill has processes that compare fences and such
// that rely on claim items take shards from each other.
func TestAcknowledgedAppendsSurviveKill(t *testing.T) {
	journaltest.Crash(t, func(location string) (journal.Journal, error) {
		ctx := t.Context()
		table := "crash" + tableName(location)
		if err := create(ctx, table); err != nil {
			return nil, err
		}
		cfg := emulated(table)
		cfg.FenceAtActivation = os.Getpid()%2 == 0
		return Open(ctx, cfg)
	})
}

// The table is created only once, and its schema is checked.
func TestCreateTableOnTheService(t *testing.T) {
	ctx := t.Context()
	cfg := emulated("run" + strconv.FormatUint(rand.Uint64(), 36))
	_, err := Open(ctx, cfg)
	if !errors.Is(err, ErrNoTable) || !errors.Is(err, journal.ErrUnavailable) || !strings.Contains(err.Error(), "CreateTable") {
		t.Fatalf("Open without a table: got %v, want ErrNoTable with the remedy", err)
	}

	for _, want := range []bool{true, false} {
		created, err := CreateTable(ctx, cfg, Capacity{Read: 10, Write: 20})
		if err != nil || created != want {
			t.Fatalf("CreateTable: got %v %v, want %v", created, err, want)
		}
	}

	s, err := Open(ctx, cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}

	cfg.Table += "foreign"
	foreign := createInput(cfg.Table, Capacity{})
	foreign.LocalSecondaryIndexes[0].IndexName = aws.String("another")
	client, err := newClient(ctx, cfg)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.CreateTable(ctx, foreign); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(ctx, cfg); !errors.Is(err, ErrForeign) || !strings.Contains(err.Error(), "local index command") {
		t.Errorf("Open of a foreign table: got %v, want ErrForeign", err)
	}
	if created, err := CreateTable(ctx, cfg, Capacity{}); !errors.Is(err, ErrForeign) || created {
		t.Errorf("CreateTable over a foreign table: got %v %v, want ErrForeign", created, err)
	}
}

func TestCopyRoundTripOnTheService(t *testing.T) {
	there, err := Open(t.Context(), fresh(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := there.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
	from, back := memory.New(), memory.New()
	archivetest.Fill(t, from, "bank")
	archivetest.Copies(t, from, there, "bank")
	archivetest.Copies(t, there, back, "bank")
}

// After an erasure between two passes, the move must delete items.
func TestMoveAfterErasureOnTheService(t *testing.T) {
	to, err := Open(t.Context(), fresh(t))
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close() //nolint:errcheck // it has no buffered writes

	from := memory.New()
	w := newRawWriter(t, from, 1)
	for pass := range 4 {
		for range 40 {
			w.write(t)
		}
		if _, err := archive.Move(t.Context(), from, to, archive.MoveOptions{Live: pass < 3}); err != nil {
			t.Fatal(err)
		}
	}
	checkEqual(t, to, from)
}
