//go:build compat && dynamodb

package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/holdfast-go/holdfast/persistence/journal/dynamodb"
)

// table makes one in the service at HOLDFAST_DYNAMODB_ENDPOINT, and returns its name and
// its URL.
func table(t *testing.T) (name, store string) {
	t.Helper()
	endpoint := os.Getenv("HOLDFAST_DYNAMODB_ENDPOINT")
	if endpoint == "" {
		t.Fatal("HOLDFAST_DYNAMODB_ENDPOINT is not set: '.ci/run stores' starts emulators")
	}

	name = fmt.Sprint("compat", rand.Uint64()) // the service may have run this test before
	store = fmt.Sprintf("dynamodb://%s?region=eu-central-1&endpoint=%s", name, url.QueryEscape(endpoint))
	cfg, err := dynamodb.ParseURL(store)
	if err != nil {
		t.Fatal(err)
	}

	cfg.AWS = &aws.Config{Region: "eu-central-1", Credentials: anyone}
	if _, err := dynamodb.CreateTable(t.Context(), cfg, dynamodb.Capacity{}); err != nil {
		t.Fatal(err)
	}
	return name, store
}

// anyone may use an emulator.
var anyone = credentials.NewStaticCredentialsProvider("emulator", "emulator", "")

// copyItems makes a table what another one is, as a restore from a backup does.
func copyItems(ctx context.Context, from, to string) error {
	client := sdk.New(sdk.Options{Region: "eu-central-1", BaseEndpoint: aws.String(os.Getenv("HOLDFAST_DYNAMODB_ENDPOINT")), Credentials: anyone})
	pages := sdk.NewScanPaginator(client, &sdk.ScanInput{TableName: &from, ConsistentRead: aws.Bool(true)})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return err
		}
		for _, item := range page.Items {
			if _, err := client.PutItem(ctx, &sdk.PutItemInput{TableName: &to, Item: item}); err != nil {
				return err
			}
		}
	}
	return nil
}

// The table is filled by the release itself, because a recorded one would need the emulator
// that it was recorded with.
func TestBankResumesFromDynamoDBTable(t *testing.T) {
	// The emulator has a single thread. On a slow machine, the polls of two banks overload it until requests time out.
	var emulator sync.Mutex
	forEachRelease(t, func(t *testing.T, r release) {
		before := filepath.Join(t.TempDir(), "demo-bank")
		build(t, r.checkout(t), "demo-bank", before)
		emulator.Lock()
		t.Cleanup(emulator.Unlock) // runs after the nodes have stopped
		_, store := table(t)
		was, err := json.Marshal(fillBank(t, serve(t, before, "--store="+store)))
		if err != nil {
			t.Fatal(err)
		}

		record := filepath.Join(t.TempDir(), "bank.json")
		if err := os.WriteFile(record, was, 0o600); err != nil {
			t.Fatal(err)
		}
		n := serve(t, built(t, "demo-bank"), "--store="+store)
		checkBank(t, n, record)
		n.stop(t)
	})
}

func TestRestoreRenameAndMoveInDynamoDB(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "emulator")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "emulator")
	live, store := table(t)
	copied, restored := table(t)
	restoredRenamedAndMoved(t, store, func() string {
		if err := copyItems(t.Context(), live, copied); err != nil {
			t.Fatal(err)
		}
		return restored
	})
}

func TestDemosRollBackOnDynamoDB(t *testing.T) {
	takeDemosBack(t, map[string]func(t *testing.T, program string) string{
		"DynamoDB": func(t *testing.T, _ string) string {
			_, store := table(t)
			return "--store=" + store
		},
	})
}
