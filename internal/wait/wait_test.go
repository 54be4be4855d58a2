package wait

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleepEndsWithItsTimeOrItsContext(t *testing.T) {
	for _, c := range []struct {
		name          string
		sleep, ends   time.Duration
		lasts         time.Duration
		contextGoesOn bool
	}{
		{"time", time.Second, time.Minute, time.Second, true},
		{"context", time.Minute, time.Second, time.Second, false},
		{"no time", 0, time.Minute, 0, true},
		{"time that has passed", -time.Second, time.Minute, 0, true},
		{"context that has ended", time.Minute, 0, 0, false},
		{"neither", 0, 0, 0, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), c.ends)
				defer cancel()
				began := time.Now()
				if got := Sleep(ctx, c.sleep); got != c.contextGoesOn || time.Since(began) != c.lasts {
					t.Errorf("got %v after %v, want %v after %v", got, time.Since(began), c.contextGoesOn, c.lasts)
				}
			})
		})
	}
}

func TestUntilReportsUnmetCondition(t *testing.T) {
	missing, broken := errors.New("no answer"), errors.New("wrong answer")
	for _, c := range []struct {
		name  string
		err   func(ctx context.Context, try int) error
		want  error // nil for success
		tries int
	}{
		{"it is so", func(context.Context, int) error { return nil }, nil, 1},
		{"it becomes so", func(_ context.Context, try int) error {
			if try < 3 {
				return missing
			}
			return nil
		}, nil, 3},
		{"never", func(ctx context.Context, _ int) error { return cmp.Or(ctx.Err(), missing) }, missing, 4},
		{"waiting does not mend it", func(context.Context, int) error { return Final(broken) }, broken, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
				defer cancel()
				tries := 0
				err := Until(ctx, time.Second, func(ctx context.Context) error {
					tries++
					return c.err(ctx, tries)
				})
				if !errors.Is(err, c.want) || tries != c.tries {
					t.Errorf("got %v after %d tries, want %v after %d", err, tries, c.want, c.tries)
				}
			})
		})
	}
}

func TestPausesDoubleUpToTheLimit(t *testing.T) {
	b := Backoff{Min: 30 * time.Millisecond, Max: 100 * time.Millisecond}
	for range 2 {
		for i, want := range []string{"30ms", "60ms", "100ms", "100ms"} {
			if got := b.Next().String(); got != want {
				t.Errorf("pause %d: got %v, want %v", i+1, got, want)
			}
		}
		b.Reset()
	}
	if none, many := b.After(0), b.After(1<<40); none != 0 || many != b.Max {
		t.Errorf("got %v after no failure and %v after many, want 0s and %v", none, many, b.Max)
	}
}

func TestJitterOnlyShortensAPauseByItsPart(t *testing.T) {
	b := Backoff{Min: time.Second, Max: time.Second, Jitter: 0.5}
	seen := map[time.Duration]bool{}
	for range 1000 {
		got := b.Next()
		if got < time.Second/2 || got > time.Second {
			t.Fatalf("got %v, want from 500ms to 1s", got)
		}
		seen[got] = true
	}
	if len(seen) < 100 {
		t.Errorf("got %d different pauses of 1000, want most of them to differ", len(seen))
	}
}

func TestBellWakesOnceForAllRingsBefore(t *testing.T) {
	b := NewSignal()
	b.Notify()
	b.Notify() // does not block
	<-b
	select {
	case <-b:
		t.Error("got a second ring, want one for both")
	default:
	}
}

func BenchmarkRing(b *testing.B) {
	bell := NewSignal()
	for b.Loop() {
		bell.Notify()
	}
}
