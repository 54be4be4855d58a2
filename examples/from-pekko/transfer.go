package main

import (
	"context"

	"github.com/holdfast-go/holdfast/workflow"
)

// Transfer moves money from one account to another.
type Transfer struct {
	From  string `json:"from" required:"true"`
	To    string `json:"to" required:"true"`
	Cents int64  `json:"cents" required:"true" minimum:"1" maximum:"100000000000"`
}

var transfers = workflow.New("transfer", func(ctx context.Context, w *workflow.Run, t Transfer) (Account, error) {
	left, err := withdraw.Ask(ctx, w, t.From, Entry{t.Cents, "transfer to " + t.To})
	if err != nil {
		return left, err
	}

	// The money has left its account, so it must arrive even if the workflow is canceled.
	_, err = deposit.Ask(w.Always(ctx), w, t.To, Entry{t.Cents, "transfer from " + t.From})
	return left, err
})
