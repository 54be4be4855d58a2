//go:build dynamodb

package requestlog_test

import (
	"crypto/rand"
	"net/url"
	"os"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal/dynamodb"
)

func TestConcurrentPutsOnDynamoDB(t *testing.T) {
	endpoint := os.Getenv("HOLDFAST_DYNAMODB_ENDPOINT")
	if endpoint == "" {
		t.Fatal("HOLDFAST_DYNAMODB_ENDPOINT is not set: '.ci/run journals' starts an emulator")
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	store := "dynamodb://" + rand.Text() + "?region=eu-central-1&endpoint=" + url.QueryEscape(endpoint)
	cfg, err := dynamodb.ParseURL(store)
	if err == nil {
		_, err = dynamodb.CreateTable(t.Context(), cfg, dynamodb.Capacity{})
	}
	if err != nil {
		t.Fatal(err)
	}
	agree(t, openStore(t, store), openStore(t, store), openStore(t, store))
}
