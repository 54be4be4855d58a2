package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

var logLines = workflow.Stream[string]("log")

// logReader has the values that a reader of logLines would show.
type logReader struct {
	at     workflow.Position
	lines  []string
	resets int
	done   bool
}

func (r *logReader) read(c *holdfasttest.Cluster, typ sharding.Entity, id string) error {
	ctx, cancel := context.WithTimeout(c.Context(), 10*time.Second)
	defer cancel()
	part, err := logLines.Read(ctx, c, typ, id, r.at)
	if err != nil {
		return err
	}
	if part.Reset {
		r.lines, r.resets = nil, r.resets+1
	}
	r.at, r.lines, r.done = part.Next, append(r.lines, part.Values...), part.Done
	return nil
}

// readAll reads until the workflow has finished. It fails the test if the lines ever have a gap, or come from
// different attempts.
func (r *logReader) readAll(c *holdfasttest.Cluster, typ sharding.Entity, id string) {
	for until := time.Now().Add(10 * time.Minute); !r.done; time.Sleep(250 * time.Millisecond) {
		if err := r.read(c, typ, id); time.Now().After(until) {
			c.Errorf("%s: the stream has not ended: %v", id, err)
			return
		}
		for i, line := range r.lines {
			if attempt, _, _ := strings.Cut(r.lines[0], " "); line != fmt.Sprint(attempt, " ", i) {
				c.Errorf("%s: got %q as line %d after %q", id, line, i, r.lines[0])
				return
			}
		}
	}
}

// newBuilds returns a workflow whose step writes the given number of lines, two per second, and returns the
// number of its attempt.
func newBuilds() *workflow.Type[int, int] {
	return workflow.New("build", func(ctx context.Context, w *workflow.Run, lines int) (int, error) {
		return workflow.Step(ctx, w, "compile", func(ctx context.Context) (int, error) {
			for i := range lines {
				if err := errors.Join(ctx.Err(), logLines.Write(ctx, fmt.Sprint("attempt-", workflow.Attempt(ctx), " ", i))); err != nil {
					return 0, err
				}
				time.Sleep(500 * time.Millisecond)
			}
			return workflow.Attempt(ctx), nil
		}, workflow.GiveUpAfter(100))
	})
}

func TestStreamSurvivesUpdate(t *testing.T) {
	slowtest.Skip(t)
	builds := newBuilds()
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{builds}}, func(c *holdfasttest.Cluster) {
		for i := range 6 {
			id := fmt.Sprint(i)
			if err := builds.Start(c.Context(), c, id, 100); err != nil {
				c.Fatal(err)
			}
			c.Go(func(context.Context) {
				var r logReader
				r.readAll(c, builds, id)
				if len(r.lines) != 100 || r.resets != 0 {
					c.Errorf("%s: got %d lines after %d resets, want 100 without a reset", id, len(r.lines), r.resets)
				}
			})
		}

		time.Sleep(5 * time.Second)
		c.Replace(0)
		if found := persistencetest.Find(c, "attempt-1", c.Journal()); len(found) > 0 {
			c.Errorf("the output is stored in %q", found)
		}
	})
}

// At the end, a reader has the whole output of an attempt, or nothing.
func TestStreamUnderFaults(t *testing.T) {
	slowtest.Skip(t)
	builds := newBuilds()
	holdfasttest.Run(t, holdfasttest.Config{Runs: slowtest.Size(1, 3), Entities: []sharding.Entity{builds}}, func(c *holdfasttest.Cluster) {
		for i := range 8 {
			id, lines := fmt.Sprint(i), 10+7*i
			if err := builds.Start(c.Context(), c, id, lines); err != nil {
				c.Fatal(err)
			}
			c.Go(func(context.Context) {
				var r logReader
				r.readAll(c, builds, id)
				if len(r.lines) != lines && len(r.lines) != 0 {
					c.Errorf("%s: got %d lines, want %d or none", id, len(r.lines), lines)
				}
			})
		}
		c.Hurt(30 * time.Second)
		c.Heal()
	})
}

// A reader that lacks a part of lost output is reset. One that has all of it keeps it.
func TestStreamIsLostAfterMove(t *testing.T) {
	builds := newBuilds()
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{builds}}, func(c *holdfasttest.Cluster) {
		var behind, current logReader
		if err := errors.Join(builds.Start(c.Context(), c, "a", 4), behind.read(c, builds, "a")); err != nil {
			c.Fatal(err)
		}
		current.readAll(c, builds, "a")
		c.Replace(0)
		for r, want := range map[*logReader]int{&behind: 0, &current: 4} {
			if err := r.read(c, builds, "a"); err != nil || !r.done || len(r.lines) != want {
				c.Errorf("got %+v, %v, want the end with %d lines", r, err, want)
			}
		}
	})
}

func TestStreamResets(t *testing.T) {
	steps := workflow.New("steps", func(ctx context.Context, w *workflow.Run, _ int) (bool, error) {
		for _, name := range []string{"first", "second"} {
			if _, err := workflow.Step(ctx, w, name, func(ctx context.Context) (bool, error) {
				time.Sleep(time.Second)
				err := logLines.Write(ctx, fmt.Sprint(name, workflow.Attempt(ctx)))
				time.Sleep(time.Second)
				if name == "first" && workflow.Attempt(ctx) == 1 {
					err = errors.New("again")
				}
				return true, err
			}); err != nil {
				return false, err
			}
		}
		return true, nil
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{steps}}, func(c *holdfasttest.Cluster) {
		var r logReader
		if err := r.read(c, steps, "a"); !errors.Is(err, workflow.ErrNotFound) {
			c.Errorf("before the start: got %v, want ErrNotFound", err)
		}
		var shown []string
		for err := steps.Start(c.Context(), c, "a", 0); !r.done; shown = append(shown, strings.Join(r.lines, "+")) {
			if err = errors.Join(err, r.read(c, steps, "a")); err != nil {
				c.Fatal(err)
			}
		}
		if got, want := slices.Compact(shown), []string{"first1", "", "first2", "second1"}; !slices.Equal(got, want) {
			c.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestStreamMisuse(t *testing.T) {
	var racing *workflow.Type[int, bool]
	racing = workflow.New("racing", func(ctx context.Context, w *workflow.Run, _ int) (bool, error) {
		if _, err := logLines.Read(ctx, w, racing, "other", workflow.Position{}); sharding.CodeOf(err) != sharding.Malformed {
			return false, fmt.Errorf("Read in a workflow: got %w, want Malformed", err)
		}
		if logLines.Write(ctx, "outside") == nil {
			return false, errors.New("Write outside a step has succeeded")
		}

		write := func(after time.Duration) func(context.Context, *workflow.Run) (bool, error) {
			return func(ctx context.Context, w *workflow.Run) (bool, error) {
				return workflow.Step(ctx, w, "write", func(ctx context.Context) (bool, error) {
					time.Sleep(after)
					defer time.Sleep(time.Second)
					return errors.Is(logLines.Write(ctx, after.String()), workflow.ErrStreamInUse), nil
				})
			}
		}
		early, late := workflow.Go(ctx, w, "early", write(0)), workflow.Go(ctx, w, "late", write(500*time.Millisecond))
		first, err1 := early.Get(ctx)
		second, err2 := late.Get(ctx)
		return !first && second, errors.Join(err1, err2)
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{racing}}, func(c *holdfasttest.Cluster) {
		if rejected, err := racing.Run(c.Context(), c, "a", 0); err != nil || !rejected {
			c.Errorf("got %v, %v, want only the second branch to get ErrStreamInUse", rejected, err)
		}
	})
}

// Erase removes the output immediately, even while the step keeps writing.
func TestStreamOfErasedWorkflow(t *testing.T) {
	deaf := workflow.New("deaf", func(ctx context.Context, w *workflow.Run, seconds int) (bool, error) {
		return workflow.Step(w.Always(ctx), w, "write", func(ctx context.Context) (bool, error) {
			for range seconds {
				_ = logLines.Write(ctx, "secret")
				time.Sleep(time.Second)
			}
			return true, nil
		})
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{deaf}}, func(c *holdfasttest.Cluster) {
		for id, seconds := range map[string]int{"finished": 1, "running": 8} {
			var before, after logReader
			err := deaf.Start(c.Context(), c, id, seconds)
			time.Sleep(2 * time.Second)
			if err = errors.Join(err, before.read(c, deaf, id), deaf.Erase(c.Context(), c, id, "")); err != nil || len(before.lines) == 0 {
				c.Fatalf("%s: got %q, %v before the erasure", id, before.lines, err)
			}
			if err := after.read(c, deaf, id); !errors.Is(err, workflow.ErrNotFound) {
				c.Errorf("%s: got %q, %v, want ErrNotFound", id, after.lines, err)
			}
			time.Sleep(10 * time.Second)
			if _, err := deaf.Run(c.Context(), c, id, 0); err != nil || after.read(c, deaf, id) != nil || len(after.lines) > 0 {
				c.Errorf("%s: got %q, %v from a new workflow with the same ID", id, after.lines, err)
			}
		}
	})
}

// bytesCodec encodes strings without the cost of JSON.
type bytesCodec struct{ sharding.DefaultCodec }

func (c bytesCodec) Marshal(v any) ([]byte, error) {
	if s, ok := v.(string); ok {
		return []byte(s), nil
	}
	return c.DefaultCodec.Marshal(v)
}

func (c bytesCodec) Unmarshal(data []byte, v any) error {
	if s, ok := v.(*string); ok {
		*s = string(data)
		return nil
	}
	return c.DefaultCodec.Unmarshal(data, v)
}

// All workflow types of a node share its memory. Finished output makes room for new output.
func TestStreamMemoryIsLimited(t *testing.T) {
	slowtest.Long(t)
	const size = 255 << 10
	line := strings.Repeat("x", size)
	flood := func(ctx context.Context, w *workflow.Run, lines int) (string, error) {
		return workflow.Step(ctx, w, "flood", func(ctx context.Context) (string, error) {
			defer time.Sleep(10 * time.Second)
			for range lines {
				if err := logLines.Write(ctx, line); err != nil {
					return fmt.Sprint("failed: ", logLines.Write(ctx, "even a short line")), nil
				}
			}
			return "written", nil
		})
	}
	types := []*workflow.Type[int, string]{workflow.New("even", flood), workflow.New("odd", flood)}
	types[0].Codec, types[1].Codec = bytesCodec{}, bytesCodec{}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{types[0], types[1]}}, func(c *holdfasttest.Cluster) {
		const full, fit = workflow.MaxOutput / size, workflow.MaxNodeOutput / workflow.MaxOutput
		run := func(id string, lines int, want string) {
			if got, err := types[0].Run(c.Context(), c, id, lines); err != nil || !strings.Contains(got, want) {
				c.Errorf("%s: got %q, %v, want %q", id, got, err, want)
			}
		}
		run("too much", full+1, workflow.ErrTooLarge.Error())
		for i := range fit {
			if err := types[i%2].Start(c.Context(), c, fmt.Sprint(i), full); err != nil {
				c.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}

		run("no room", full, workflow.ErrOutputFull.Error())
		run("room", full, "written")
		for id, want := range map[string]int{"too much": 0, "no room": 0, "0": 0, "2": full, "room": full} {
			var r logReader
			for !r.done {
				if err := r.read(c, types[0], id); err != nil {
					c.Fatal(err)
				}
			}
			if len(r.lines) != want {
				c.Errorf("%s: got %d lines, want %d", id, len(r.lines), want)
			}
		}
	})
}

// TestStreamOfReplacedAttempt reads from the end of each attempt after the output is gone.
func TestStreamOfReplacedAttempt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		out := workflow.Stream[int]("out")
		f := oneStep(func(ctx context.Context) (int, error) {
			if err := out.Write(ctx, 1); err != nil || workflow.Attempt(ctx) > 1 {
				return 0, err
			}
			return 0, workflow.RetryAfter(errPlanned, 15*time.Second)
		})
		w := newWorld(t, 1, nil, f)
		mustStart(t.Context(), t, f, w.client, "x", 0)
		read := func(at workflow.Position) workflow.Part[int] {
			pause(t.Context(), 10*time.Second)
			return must[workflow.Part[int]](t)(out.Read(t.Context(), w.client, f, "x", at))
		}
		failed, succeeded := read(workflow.Position{}).Next, read(workflow.Position{}).Next
		w.restart(f)
		if got := read(failed); !got.Reset || !got.Done {
			t.Errorf("after the failed attempt: got %+v, want a reset", got)
		}
		if got := read(succeeded); got.Reset || !got.Done {
			t.Errorf("after the successful attempt: got %+v, want no reset", got)
		}
	})
}
