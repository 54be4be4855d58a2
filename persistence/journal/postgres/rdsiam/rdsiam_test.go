package rdsiam

import (
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/jackc/pgx/v5"
)

// TestTokenIsSignedForItsServerAndUser compares with the token that boto3's generate_db_auth_token
// makes of the same keys at the same time.
func TestTokenIsSignedForItsServerAndUser(t *testing.T) {
	const want = "bank.cluster-x.eu-central-1.rds.amazonaws.com:5432/?Action=connect&DBUser=bank%20user&X-Amz-Algorithm=AWS4-HMAC-SHA256" +
		"&X-Amz-Credential=AKIDEXAMPLE%2F20261102%2Feu-central-1%2Frds-db%2Faws4_request&X-Amz-Date=20261102T090000Z&X-Amz-Expires=900" +
		"&X-Amz-SignedHeaders=host&X-Amz-Security-Token=session&X-Amz-Signature=ac62c636255fd38cd105ea5d6ea69eae0fc95185428bf30bc9e43f92f5bbb7c4"
	keys := aws.Credentials{AccessKeyID: "AKIDEXAMPLE", SecretAccessKey: "secret", SessionToken: "session"}
	got, err := token(t.Context(), keys, "eu-central-1", "bank.cluster-x.eu-central-1.rds.amazonaws.com:5432", "bank user", time.Date(2026, 11, 2, 9, 0, 0, 0, time.UTC))
	if err != nil || !slices.Equal(parts(t, got), parts(t, want)) {
		t.Errorf("got %s %v, want %s", got, err, want)
	}
}

func parts(t *testing.T, token string) []string {
	t.Helper()
	server, query, _ := strings.Cut(token, "?")
	values, err := url.ParseQuery(query)
	if err != nil {
		t.Fatal(err)
	}
	out := []string{server}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		out = append(out, name+"="+values.Get(name))
	}
	return out
}

func TestEachConnectionGetsATokenOrARemedy(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "a")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_REGION", "us-east-1")
	for _, c := range []struct{ url, password, err string }{
		{"postgres://bank@db.x.eu-central-1.rds.amazonaws.com/bank?sslmode=require", "%2Feu-central-1%2Frds-db", ""},
		{"postgres://bank@db.internal:5433/bank?sslmode=require", "%2Fus-east-1%2Frds-db", ""},
		{"postgres://bank@db.internal/bank?sslmode=disable", "", "sslmode=verify-full"},
		{"postgres://bank@a,b/bank?sslmode=require", "", "name one host"},
	} {
		cc, err := pgx.ParseConfig(c.url)
		if err != nil {
			t.Fatal(err)
		}
		err = new(Login).BeforeConnect(t.Context(), cc)
		if (c.err == "" && (err != nil || !strings.Contains(cc.Password, c.password))) || (c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err))) {
			t.Errorf("%s: got %q %v, want %q %q", c.url, cc.Password, err, c.password, c.err)
		}
	}
}
