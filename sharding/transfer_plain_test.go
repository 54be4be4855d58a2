package sharding

import (
	"bytes"
	"context"
	"fmt"
	"testing"
)

// sum is a plain state for these tests.
type sum struct{ N int }

func sumType() *Type[sum] {
	t := NewType[sum]("sum")
	t.Handoff = HandoffTransfer
	Handle(t, "add", func(s *sum, n int) (int, error) {
		if n < 0 {
			return 0, fmt.Errorf("%w: %d", Reject("negative"), n)
		}
		s.N += n
		return s.N, nil
	})
	return t
}

func startPlain(tb testing.TB, t *Type[sum], state []byte) (p *plain[sum], used bool) {
	tb.Helper()
	p = &plain[sum]{typ: t}
	a := &Activation{ID: "e", Assignment: &Assignment{Type: "sum"}}
	if state != nil {
		used, err := p.Resume(context.Background(), a, state)
		if err != nil {
			tb.Fatalf("resume: got %v, want no error ever", err)
		}
		if used {
			return p, true
		}
		p = &plain[sum]{typ: t}
	}

	if err := p.Start(context.Background(), a); err != nil {
		tb.Fatal(err)
	}
	return p, false
}

func exported(tb testing.TB, commands int) []byte {
	tb.Helper()
	t := sumType()
	p, _ := startPlain(tb, t, nil)
	for i := range commands {
		c := &Call{Method: t.methods["add"], Request: i - 1, Raw: fmt.Append(nil, i-1), CommandID: fmt.Sprint("k", i)}
		if _, err := p.Handle(context.Background(), c); err != nil && CodeOf(err) != "" {
			tb.Fatal(err)
		}
	}
	b, err := p.Export(context.Background())
	if err != nil {
		tb.Fatal(err)
	}
	return b
}

func TestPlainEntityIsUnchangedByTransfer(t *testing.T) {
	for _, commands := range []int{0, 1, 5, 128, 300} {
		b := exported(t, commands)
		p, used := startPlain(t, sumType(), b)
		if !used {
			t.Fatalf("%d commands: got %q of no use", commands, b)
		}
		again, err := p.Export(context.Background())
		if err != nil || !bytes.Equal(again, b) {
			t.Errorf("%d commands: got %q, %v after a round trip, want %q", commands, again, err, b)
		}
	}
}

func FuzzResumePlain(f *testing.F) {
	f.Add(exported(f, 0))
	f.Add(exported(f, 3))
	f.Add([]byte{plainFormat})
	f.Add([]byte{plainFormat, 2, '{', '}', outcomeReply})
	f.Add([]byte{plainFormat, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		p, used := startPlain(t, sumType(), b)
		if !used {
			if p.state != (sum{}) || p.recent != nil {
				t.Errorf("got %+v of what is of no use, want a new entity", p)
			}
			return
		}
		out, err := p.Export(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		q, used := startPlain(t, sumType(), out)
		if !used || q.state != p.state {
			t.Errorf("got %+v, %v after a round trip, want %+v", q, used, p)
		}
	})
}
