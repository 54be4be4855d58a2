package wire

import (
	"fmt"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// The command that moves the thousand shards of one member away.
func BenchmarkEncodeAThousandMoves(b *testing.B) {
	var ops []placement.Op
	for i := range 1000 {
		ops = append(ops, placement.Op{
			Kind: placement.BeginMove, Key: placement.Key{Type: fmt.Sprintf("type-%02d", i/10), Shard: i}, Node: member.NodeID(fmt.Sprintf("%016x", i%99)), Epoch: 1 << 20,
		})
	}
	for b.Loop() {
		raw, err := EncodeCommand(table.Place{Ops: ops})
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(len(raw)), "bytes")
	}
}

// A call as its sender writes and its receiver reads it.
func BenchmarkCall(b *testing.B) {
	h := CallHeader{Type: "account", Shard: 700, Generation: 1_797_900_159_840, Epoch: 1 << 20, Entity: "tenant-a/42", Method: "deposit"}
	payload := make([]byte, 100)
	var out []byte
	for b.Loop() {
		out = AppendCall(out[:0], &h, payload)
		if q, err := DecodeShardRequest(out); err != nil || len(q.Payload) != len(payload) {
			b.Fatal(q, err)
		}
	}
}

// A reply as its sender writes and its receiver reads it.
func BenchmarkReply(b *testing.B) {
	r := ShardReply{Payload: make([]byte, 100)}
	var out []byte
	for b.Loop() {
		out = AppendShardReply(out[:0], &r)
		if got, err := DecodeShardReply(out); err != nil || len(got.Payload) != len(r.Payload) {
			b.Fatal(got, err)
		}
	}
}
