//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestEachShardHasAnAccount(t *testing.T) {
	for shard, no := range accountOf() {
		if got := sharding.ShardOf(load.DefaultTenant+"/"+no, accounts); got != shard {
			t.Fatalf("account %s of shard %d: it is in shard %d", no, shard, got)
		}
	}
}

func TestGapsAreBetweenAcknowledgements(t *testing.T) {
	all := []load.Record{
		{Due: 0, Done: 30 * ms, Class: load.OK},
		{Due: 0, Done: 10 * ms, Class: load.OK},
		{Due: 0, Done: 20 * ms, Class: load.Unknown, Error: "no answer"},
		{Due: 25 * ms, Done: 45 * ms, Class: load.OK},
	}
	if got, want := longestGap(all), 20*ms; got != want {
		t.Errorf("longest gap: got %v, want %v", got, want)
	}
	if got, want := fmt.Sprint(latencies(all)), "[10ms 20ms 30ms]"; got != want {
		t.Errorf("latencies: got %s, want %s", got, want)
	}
	if got, want := fmt.Sprint(failures(all)), "map[no answer:1]"; got != want {
		t.Errorf("failures: got %s, want %s", got, want)
	}
}

func TestOnlyTheDocumentedRefusalCounts(t *testing.T) {
	const at = time.Second
	request := func(start, end time.Duration, class load.Class, text string) load.Record {
		return load.Record{Due: at + start, Done: at + end, Class: class, Error: text}
	}
	refused := func(start time.Duration) load.Record {
		return request(start, start+9*ms, load.Failed, "503 unavailable")
	}
	tests := []struct {
		name string
		all  []load.Record
		want time.Duration
		err  string
	}{
		{"served, then refused", []load.Record{request(1*ms, 2*ms, load.OK, ""), refused(5 * ms), refused(11 * ms)}, 2 * ms, ""},
		{"a late answer", []load.Record{request(1*ms, 8*ms, load.OK, ""), refused(11 * ms)}, 8 * ms, ""},
		{"in doubt before the limit", []load.Record{request(5*ms, 9*ms, load.Unknown, "503 timeout"), refused(11 * ms)}, 5 * ms, ""},
		{"in doubt after it", []load.Record{request(11*ms, 20*ms, load.Unknown, "503 unavailable")}, 11 * ms, "not refused"},
		{"silence", []load.Record{request(11*ms, 20*ms, load.Unknown, "timeout")}, 11 * ms, "not refused"},
		{"served after it", []load.Record{request(11*ms, 20*ms, load.OK, ""), refused(12 * ms)}, 20 * ms, ""}, // over the limit of the row
		{"nothing after it", []load.Record{refused(1 * ms)}, 0, "no command was refused"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := rejectionStart(tt.all, at, 10*ms)
			if got != tt.want || (tt.err == "" && err != nil) || (tt.err != "" && (err == nil || !strings.Contains(err.Error(), tt.err))) {
				t.Errorf("got %v, %v, want %v, %q", got, err, tt.want, tt.err)
			}
		})
	}
}

func TestEachRowIsMeasuredOnce(t *testing.T) {
	var measured, want []string
	for _, p := range plans() {
		for _, m := range p.measurements {
			measured = append(measured, m.rows...)
		}
	}
	for _, r := range recoveryRows() {
		want = append(want, r.name)
	}
	slices.Sort(measured)
	slices.Sort(want)
	if !slices.Equal(measured, want) {
		t.Errorf("got %q, want %q", measured, want)
	}
}
