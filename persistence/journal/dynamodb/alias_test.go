package dynamodb

import (
	"context"
	"testing"

	"github.com/aws/smithy-go"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Whichever write fails, a command is never stored without its alias, and a long-lived alias never without its command.
func TestAliasWithFailedWrite(t *testing.T) {
	for _, prefix := range []string{"", journal.KeepPrefix} {
		for allowed := range 3 {
			f := newFake()
			s := f.open(t, nil)
			a := keyed(claim(t, s, 1), 0, "command", 1)
			a.Alias = &journal.Command{ID: prefix + "key", Reply: []byte("note")}

			writes := 0
			f.on(func(_ context.Context, op string, _ any) error {
				if op != "PutItem" && op != "TransactWriteItems" {
					return nil
				}
				writes++
				if writes > allowed {
					return &smithy.GenericAPIError{Code: "AccessDeniedException"}
				}
				return nil
			}, nil)

			err := one(t.Context(), s, a)
			command, alias := recorded(t, s, a.Command.ID), recorded(t, s, a.Alias.ID)
			if command != (err == nil) || (command && !alias) || (alias && !command && prefix != "") || (allowed == 2 && err != nil) {
				t.Errorf("%s after %d writes: got the command %t, the alias %t and %v", a.Alias.ID, allowed, command, alias, err)
			}
		}
	}
}
