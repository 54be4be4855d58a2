package codec_test

import (
	"testing"

	"github.com/holdfast-go/holdfast/internal/encoding/codec"
	"github.com/holdfast-go/holdfast/internal/encoding/valuediff"
	clusterv1 "github.com/holdfast-go/holdfast/proto/cluster/v1"
)

// TestMessagesAreComparedByContent: a message notes in itself that it was used.
func TestMessagesAreComparedByContent(t *testing.T) {
	type event struct{ Node *clusterv1.Node }
	sent := &clusterv1.Node{Id: "a"}
	_ = sent.String()
	b, err := codec.MarshalValue(sent)
	if err != nil {
		t.Fatal(err)
	}

	got := new(clusterv1.Node)
	if err := codec.UnmarshalValue(b, got); err != nil {
		t.Fatal(err)
	}
	if d := valuediff.Compare(event{sent}, event{got}); d != nil {
		t.Errorf("got %+v, want the same message", d)
	}
	if d := valuediff.Compare(sent, &clusterv1.Node{Id: "b"}); d == nil {
		t.Error("got nothing, want another message")
	}
}
