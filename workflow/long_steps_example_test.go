package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// This file has the code of docs/how-to/long-steps.md.

type Job struct {
	Account string
	Video   string
	Frames  int
}

const price = 10

var (
	credits = persistence.NewState[int]("credit")
	debit   = persistence.Update(credits, "debit", func(n, by int) (int, error) { return n - by, nil }, func(n int) int { return n })
	repay   = persistence.Update(credits, "repay", func(n, by int) (int, error) { return n + by, nil }, func(n int) int { return n })
)

func encodeFrame(ctx context.Context, video string, _ int) error {
	if video == "corrupt" {
		return errors.New("the frame cannot be decoded")
	}
	return work(ctx, time.Second)
}

func encode(ctx context.Context, job Job) (bool, error) {
	next, _ := workflow.LastCheckpoint[int](ctx) // 0 in the first attempt
	for frame := next; frame < job.Frames; frame++ {
		if err := encodeFrame(ctx, job.Video, frame); err != nil {
			return false, err
		}
		if err := workflow.Checkpoint(ctx, frame+1); err != nil {
			return false, err
		}
	}
	return true, nil
}

var jobs = workflow.New("job", func(ctx context.Context, w *workflow.Run, job Job) (bool, error) {
	done, err := workflow.Step(ctx, w, "encode", func(ctx context.Context) (bool, error) {
		return encode(ctx, job)
	}, workflow.Timeout(time.Hour), workflow.GiveUpAfter(3))
	if err != nil {
		_, failed := repay.Ask(w.Always(ctx), w, job.Account, price)
		return false, errors.Join(err, failed)
	}
	return done, nil
})

func order(ctx context.Context, node sharding.Router, id string, job Job) error {
	return persistence.Transact(sharding.CommandID(ctx, "order-"+id), node,
		debit.On(job.Account, price, nil),
		jobs.StartOn(id, job))
}

type Message struct{ Role, Text string }

// Chat is the state of a conversation. Older messages remain in its events.
type Chat struct {
	Recent []Message
	Count  int
}

const window = 128 << 10 // bytes of text

func (c Chat) add(m Message) Chat {
	c.Recent, c.Count = append(c.Recent, m), c.Count+1
	for i, size := len(c.Recent)-1, 0; i > 0; i-- {
		size += len(c.Recent[i].Text) + 100
		if size > window {
			c.Recent = c.Recent[i:]
			break
		}
	}
	return c
}

var (
	chats  = persistence.NewType("chat", Chat.add)
	say    = persistence.Handle(chats, "say", func(_ Chat, m Message) ([]Message, error) { return []Message{m}, nil }, func(c Chat) int { return c.Count })
	recent = persistence.Query(chats, "recent", func(c Chat, _ struct{}) ([]Message, error) { return c.Recent, nil })
)

var turns = workflow.New("turn", func(ctx context.Context, w *workflow.Run, chat string) (int, error) {
	reply, err := workflow.Step(ctx, w, "generate", func(ctx context.Context) (string, error) {
		messages, err := recent.Ask(ctx, sharding.RouterOf(ctx), chat, struct{}{})
		if err != nil {
			return "", err
		}
		return generate(ctx, sharding.Key(ctx), messages)
	})
	if err != nil {
		return 0, err
	}
	return say.Ask(ctx, w, chat, Message{"assistant", reply})
})

func generate(context.Context, string, []Message) (string, error) {
	return strings.Repeat("word ", 12_000), nil
}

func TestLongStepsGuide(t *testing.T) {
	slowtest.Skip(t)
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, StrictRetries: true, Entities: []sharding.Entity{credits, jobs, chats, turns}}, func(c *holdfasttest.Cluster) {
		ctx := c.Context()
		for _, video := range []string{"good", "good", "corrupt"} {
			if err := order(ctx, c, video, Job{"anna", video, 3}); err != nil {
				c.Fatal(err)
			}
			if done, err := jobs.Wait(ctx, c, video); done != (video == "good") || done != (err == nil) {
				c.Errorf("%s: got %v, %v", video, done, err)
			}
		}

		if left, err := debit.Ask(ctx, c, "anna", 0); left != -price || err != nil {
			c.Errorf("got %d credits, %v, want one job to be charged", left, err)
		}

		const replies = 20
		for i := range replies {
			if _, err := turns.Run(ctx, c, fmt.Sprint(i), "c"); err != nil {
				c.Fatal(err)
			}
		}

		size := 0
		for e, err := range chats.History(ctx, c.Journal(), "c", 0) {
			if err != nil {
				c.Fatal(err)
			}
			size += len(e.Event.Text)
		}

		if size <= 1<<20 {
			c.Errorf("the conversation has %d bytes, want more than 1 MiB", size)
		}
	})
}

// The guide shows only code that is in this file.
func TestLongStepsGuideIsCurrent(t *testing.T) {
	page := string(must[[]byte](t)(os.ReadFile("../docs/how-to/long-steps.md")))
	page, _, _ = strings.Cut(page, "\n## Stream") // package docs tests the rest
	page += string(must[[]byte](t)(os.ReadFile("../examples/agents/README.md")))
	source := string(must[[]byte](t)(os.ReadFile("long_steps_example_test.go")))
	blocks := strings.Split(page, "```go\n")[1:]
	if len(blocks) == 0 {
		t.Fatal("the guide has no code")
	}
	for _, block := range blocks {
		if code, _, _ := strings.Cut(block, "```"); !strings.Contains(source, code) {
			t.Errorf("this file lacks the guide's code:\n%s", code)
		}
	}
}
