package dynamodb

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/aws/smithy-go"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// withoutScan is the role of a node. Tools that list the contents of a table need more permissions.
func withoutScan(_ context.Context, op string, _ any) error {
	if op == "Scan" {
		return &smithy.GenericAPIError{Code: "AccessDeniedException", Message: "not authorized to perform: dynamodb:Scan", Fault: smithy.FaultClient}
	}
	return nil
}

// TestTypeOwnershipNeedsNoScan starts clusters on tables as releases have left them,
// those of the first without a row for each type.
func TestTypeOwnershipNeedsNoScan(t *testing.T) {
	for _, noTail := range []bool{false, true} {
		t.Run(fmt.Sprintf("NoTail=%v", noTail), func(t *testing.T) {
			f := newFake()
			f.on(withoutScan, nil)
			s := f.open(t, func(c *Config) { c.NoTail = noTail })
			own := func(cluster, entityType string) error {
				return journal.RecordOwner(t.Context(), s, cluster, map[string]int{entityType: 1000})
			}
			if err := own("bank", "order"); err != nil {
				t.Fatalf("an empty table: %v", err)
			}
			if n := f.counted()["Scan"]; n > 0 {
				t.Errorf("an empty table was scanned %d times", n)
			}

			// What a cluster of the first release has left.
			if _, swapped, err := s.SwapClaim(t.Context(), "production", 0, journal.Claim{Generation: 3, Owner: "a"}); err != nil || !swapped {
				t.Fatal(swapped, err)
			}
			sh := journal.Shard{Type: "account", Index: 999}
			token, err := s.Claim(t.Context(), sh, 3, 1, "a")
			if err != nil {
				t.Fatal(err)
			}

			for _, r := range s.Append(t.Context(), []journal.Append{{
				Stream: journal.Stream{Shard: sh, ID: "1"}, Token: token, Events: []journal.Event{{Type: "deposited", Version: 1, Payload: []byte("1")}},
			}}) {
				if r.Err != nil {
					t.Fatal(r.Err)
				}
			}

			err = own("staging", "account")
			if foreign, ok := errors.AsType[*journal.ForeignError](err); !ok || len(foreign.Owners) > 0 || !strings.Contains(err.Error(), "rename-cluster OLD-NAME staging") {
				t.Errorf("the accounts of another cluster: got %v, want a ForeignError with the remedy", err)
			}
			if err := own("staging", "order of staging"); err != nil {
				t.Errorf("a type without events: %v", err)
			}
			if err := own("production", "account"); err != nil {
				t.Errorf("the cluster that wrote the accounts: %v", err)
			}
			if err := own("staging", "account"); err == nil || !strings.Contains(err.Error(), "belongs to cluster production") {
				t.Errorf("after the table has a row for the type: got %v, want its cluster named", err)
			}
		})
	}
}
