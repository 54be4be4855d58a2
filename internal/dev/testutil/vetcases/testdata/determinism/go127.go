//go:build go1.27

package determinism

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"uuid"

	"github.com/holdfast-go/holdfast/workflow"
)

var _ = workflow.New("standard-uuid", func(ctx context.Context, w *workflow.Run, text string) (uuid.UUID, error) {
	_ = uuid.New()   // want `random value \(uuid.New\)`
	_ = uuid.NewV4() // want `random value \(uuid.NewV4\)`
	_ = uuid.NewV7() // want `random value \(uuid.NewV7\)`
	_, _ = uuid.Parse(text)
	return workflow.Step(ctx, w, "id", func(context.Context) (uuid.UUID, error) { return uuid.New(), nil })
})

type streamed struct{ cents int64 }

func (s streamed) MarshalJSONTo(e *jsontext.Encoder) error { return json.MarshalEncode(e, s.cents) }

func (s *streamed) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return json.UnmarshalDecode(d, &s.cents)
}

var _ = workflow.New("streamed", func(_ context.Context, _ *workflow.Run, s streamed) (streamed, error) { return s, nil })
