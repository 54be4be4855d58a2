package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
)

// fake is the provider that works without an account. It is not a language model: it counts.
type fake struct{}

const fakePause = 50 * time.Millisecond // between two numbers

func (fake) Label() string {
	return `Fake provider: no language model is connected, and replies only count. Try "60s", "fail" or "remember that I like tea".`
}

func (fake) Complete(ctx context.Context, notes []string, messages []Message, write func(string)) (*Call, error) {
	last := messages[len(messages)-1]
	if last.Role == "tool" {
		write(fmt.Sprintf("[Fake reply] %s Notes about you: %d.", last.Text, len(notes)))
		return nil, nil
	}

	if note, ok := strings.CutPrefix(last.Text, "remember "); ok {
		write("[Fake reply] May I save that?")
		arguments, err := json.Marshal(map[string]string{"note": note})
		return &Call{ID: "fake", Name: "remember", Arguments: string(arguments)}, err
	}

	length := 10 * time.Second
	for word := range strings.FieldsSeq(last.Text) {
		if d, err := time.ParseDuration(word); err == nil {
			length = min(d, 2*time.Minute)
		}
	}

	write("[Fake reply]")
	pause := time.NewTicker(fakePause)
	defer pause.Stop()
	for n := range int(length / fakePause) {
		select {
		case <-pause.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if n == 20 && last.Text == "fail" {
			return nil, errors.New("the fake provider has failed on request")
		}
		write(fmt.Sprint(" ", n+1))
	}
	return nil, nil
}
