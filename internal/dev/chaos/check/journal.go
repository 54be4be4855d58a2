package check

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// accepted is the first byte of the recorded outcome of a command that was not
// refused.
const accepted = 1

// ReadHistories reads the accounts of a tenant from the store of the bank, past all
// nodes.
func ReadHistories(ctx context.Context, store open.Store, tenant string) (Histories, error) {
	found := Histories{}
	for next := journal.Cursor(""); ; {
		page, err := store.ListStreams(ctx, next, 0)
		if err != nil {
			return nil, fmt.Errorf("check: listing the accounts: %w", err)
		}
		for _, s := range page.Streams {
			no, ours := strings.CutPrefix(s.ID, tenant+"/")
			if s.Type != "account" || !ours {
				continue
			}
			if found[no], err = readHistory(ctx, store, s); err != nil {
				return nil, fmt.Errorf("check: account %s: %w", no, err)
			}
		}

		next = page.Next
		if !page.More {
			return found, nil
		}
	}
}

func readHistory(ctx context.Context, store open.Store, s journal.Stream) ([]Entry, error) {
	keys := map[uint64]string{}
	for next := journal.Cursor(""); ; {
		page, err := store.ListCommands(ctx, s, next, 0)
		if err != nil {
			return nil, err
		}
		for _, c := range page.Commands {
			if len(c.Reply) > 0 && c.Reply[0] == accepted {
				keys[c.Seq] = c.ID
			}
		}
		next = page.Next
		if !page.More {
			break
		}
	}

	var all []Entry
	for after := uint64(0); ; {
		page, err := store.Read(ctx, s, after, 0)
		if err != nil {
			return nil, err
		}
		for _, e := range page.Events {
			var posted struct {
				Amount     int64  `json:"amount"`
				Remittance string `json:"remittance"`
			}
			if err := json.Unmarshal(e.Payload, &posted); err != nil {
				return nil, fmt.Errorf("event %d: %w", e.Seq, err)
			}
			all = append(all, Entry{Seq: e.Seq, Key: keys[e.Seq], Amount: posted.Amount, Remittance: posted.Remittance, Silent: e.Type != "posted"})
			after = e.Seq
		}

		if !page.More {
			return all, nil
		}
	}
}
