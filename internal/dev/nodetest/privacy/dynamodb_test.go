//go:build dynamodb

package privacy_test

import (
	"crypto/rand"
	"encoding/json"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/persistence/journal/dynamodb"
)

func TestReadingWritesNothingOnDynamoDB(t *testing.T) {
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

	settings, err := config.LoadDefaultConfig(t.Context(), config.WithRegion(cfg.Region), config.WithBaseEndpoint(endpoint))
	if err != nil {
		t.Fatal(err)
	}
	client := sdk.NewFromConfig(settings)
	checkReadOnly(t, store, connector(t, store), func() (rows []string) {
		for pages := sdk.NewScanPaginator(client, &sdk.ScanInput{TableName: &cfg.Table, ConsistentRead: aws.Bool(true)}); pages.HasMorePages(); {
			page, err := pages.NextPage(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, item := range page.Items {
				// DynamoDB has no order of events. Each reader of a slice extends an index that defines one, and
				// removes the attribute "o" from the items that it has added.
				if pk, ok := item["pk"].(*types.AttributeValueMemberS); ok && strings.HasPrefix(pk.Value, "%order/") {
					continue
				}
				delete(item, "o")
				row, err := json.Marshal(item)
				if err != nil {
					t.Fatal(err)
				}
				rows = append(rows, string(row))
			}
		}
		return rows
	})
}
