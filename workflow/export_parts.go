package workflow

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

// This file exports a history that does not fit into one reply.

const (
	// exportPartSize fits into a reply in base64.
	exportPartSize = 700 << 10
	// keepExportFor limits how long the owner keeps the copy for a caller that has stopped asking for parts.
	keepExportFor = 30 * time.Second
	// maxExportRestarts limits how often an export starts again because the history has changed.
	maxExportRestarts = 5
)

// partRequest asks for the part of an exported history at an offset. The first request has no Sum.
type partRequest struct {
	Sum    string `json:"sum,omitempty"`
	Offset int    `json:"offset,omitempty"`
}

// exportedPart is a part of the exported history with the checksum Sum and the length Size. If the requested version
// is no longer available, it is the first part of the current one.
type exportedPart struct {
	Sum  string `json:"sum"`
	Size int    `json:"size"`
	Text []byte `json:"text"`
}

// exportInParts collects the parts of one version of a history.
func (t *Type[I, O]) exportInParts(ctx context.Context, r sharding.Router, id string) ([]byte, error) {
	var data []byte
	var sum string
	for restarts := 0; restarts <= maxExportRestarts; {
		part, err := t.def.exportPart.Ask(ctx, r, id, partRequest{sum, len(data)})
		if err != nil {
			return nil, err
		}

		if part.Sum != sum {
			data, sum = make([]byte, 0, part.Size), part.Sum
			restarts++
		}
		data = append(data, part.Text...)
		if len(data) >= part.Size {
			return data, nil
		}
	}
	return nil, sharding.Errorf(sharding.Unavailable, "the history of workflow %s/%s keeps changing during its export", t.name, id)
}

// handleExportPart serves a partRequest. It keeps a copy until the last part, so that the history is encoded only once,
// and the workflow can continue in the meantime.
func (r *runner) handleExportPart(ctx context.Context, c *sharding.Call) (any, error) {
	q, _ := c.Request.(partRequest)
	whole := r.exporting.Load()
	if whole == nil || whole.Sum != q.Sum {
		h, err := r.state(ctx)
		if err != nil {
			return nil, err
		}
		text, err := export(r.hosted.name, r.activation.ID, h)
		if err != nil {
			return nil, err
		}

		sum := sha256.Sum256(text)
		whole = &exportedPart{hex.EncodeToString(sum[:]), len(text), text}
		r.exporting.Store(whole)
		r.expireExport()
	}

	rest := whole.Text
	if whole.Sum == q.Sum {
		rest = rest[min(max(q.Offset, 0), len(rest)):]
	}
	if len(rest) <= exportPartSize {
		r.exporting.Store(nil)
	}
	return exportedPart{whole.Sum, whole.Size, rest[:min(len(rest), exportPartSize)]}, nil
}

// expireExport releases the current copy after keepExportFor. The timer does not refer to the copy itself.
func (r *runner) expireExport() {
	sum := r.exporting.Load().Sum
	time.AfterFunc(keepExportFor, func() {
		if kept := r.exporting.Load(); kept != nil && kept.Sum == sum {
			r.exporting.CompareAndSwap(kept, nil)
		}
	})
}
