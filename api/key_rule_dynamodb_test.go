//go:build dynamodb

package api_test

import (
	"crypto/rand"
	"net/url"
	"os"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal/dynamodb"
)

func TestKeyRuleOnDynamoDB(t *testing.T) {
	endpoint := os.Getenv("HOLDFAST_DYNAMODB_ENDPOINT")
	if endpoint == "" {
		t.Fatal("HOLDFAST_DYNAMODB_ENDPOINT is not set: '.ci/run journals' starts an emulator")
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	cfg, err := dynamodb.ParseURL("dynamodb://" + rand.Text() + "?region=eu-central-1&endpoint=" + url.QueryEscape(endpoint))
	if err == nil {
		_, err = dynamodb.CreateTable(t.Context(), cfg, dynamodb.Capacity{})
	}
	if err != nil {
		t.Fatal(err)
	}

	store, err := dynamodb.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	k := newKeyModel(t, 300, time.Hour)
	k.noTransactions = true // the emulator has none
	n := nodeWith(t, store, k.sums, tallies)
	checkSentences(t, n)
	k.use(n, 0, 30)
}
