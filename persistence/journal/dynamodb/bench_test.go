//go:build dynamodb

package dynamodb

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
)

const (
	benchStreams = 1_024
	benchShards  = 64
)

// BenchmarkAppendOnTheService is the rate of appends of one event of 200 bytes to
// 1,024 streams chosen at random, next to as many bare puts of items as large,
// by the same client to the same table, without condition and index. The sides
// take turns. On an emulator only the ratios mean something.
func BenchmarkAppendOnTheService(b *testing.B) {
	for _, writers := range []int{1, 64} {
		b.Run(fmt.Sprint("writers=", writers), func(b *testing.B) {
			cfg := fresh(b)
			fenced, _ := newBenchSide(b, cfg, "fenced")
			cfg.FenceAtActivation = true
			activation, _ := newBenchSide(b, cfg, "activation")
			cfg.NoTail = true
			plain, s := newBenchSide(b, cfg, "plain")
			payload := make([]byte, turns.Payload)
			bare := func(d time.Duration) float64 {
				run := rand.Uint64() >> 1
				return turns.Callers(b, writers, d, func(caller, n int) error {
					item := key(fmt.Sprint("bare/", turns.Pick(benchStreams, writers, caller)), position{seq: run>>16 + uint64(n), sub: uint64(caller)})
					item[attrPacked] = bin(payload)
					_, err := s.client().PutItem(b.Context(), &sdk.PutItemInput{TableName: aws.String(cfg.Table), Item: item})
					return err
				})
			}
			for b.Loop() {
				o := turns.Compare(b, turns.Pace{Rounds: 7, Turn: time.Second},
					turns.Side{Name: "bare", Run: bare},
					turns.Side{Name: "default", Run: fenced.Run(b, writers, false)},
					turns.Side{Name: "fence-at-activation", Run: activation.Run(b, writers, false)},
					turns.Side{Name: "and-no-tail", Run: plain.Run(b, writers, false)},
					turns.Side{Name: "default-with-command", Run: fenced.Run(b, writers, true)})
				b.ReportMetric(o.Rate[0], "bare/s")
				for k, name := range []string{"default", "fence-at-activation", "and-no-tail", "default-with-command"} {
					b.ReportMetric(o.Rate[k+1], name+"/s")
					b.ReportMetric(o.Ratio[k+1], name+"-of-bare")
				}
			}
			b.ReportMetric(0, "ns/op") // of no use: an iteration is a comparison
		})
	}
}

func newBenchSide(b *testing.B, cfg Config, typ string) (*turns.Streams, *Store) {
	b.Helper()
	s, err := Open(b.Context(), cfg)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = s.Close() })
	side := turns.Claim(b, s, typ, benchShards, benchStreams, 0)
	side.Fill(b, 1)
	return side, s
}
