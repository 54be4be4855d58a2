// Package state has commands whose states have maps.
package state

import (
	"context"
	"maps"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

type Poll struct {
	Votes map[string]int
	ByDay map[int]map[string]int
}

func (p Poll) apply(option string) Poll {
	if p.Votes == nil {
		p.Votes = map[string]int{}
	}
	p.Votes[option]++
	return p
}

func (p Poll) clone() Poll { return Poll{Votes: maps.Clone(p.Votes)} }

func (p *Poll) detach() { p.Votes = maps.Clone(p.Votes) }

func (p Poll) vote(option string) ([]string, error) {
	p.Votes[option]++ // want `modifies the map p.Votes`
	return []string{option}, nil
}

func count(p Poll) int { return len(p.Votes) }

var (
	polls  = persistence.NewType("poll", Poll.apply)
	states = persistence.NewState[Poll]("state")

	_ = persistence.Handle(polls, "method", Poll.vote, count)

	_ = persistence.HandleResult(polls, "aliases", func(_ context.Context, r persistence.Result[Poll], option string) ([]string, error) {
		votes := r.State.Votes
		delete(votes, option) // want `modifies the map votes`
		for _, day := range r.State.ByDay {
			day[option] = 0 // want `modifies the map day`
		}
		return nil, nil
	}, func(persistence.Result[Poll]) int { return 0 })

	_ = persistence.Handle(polls, "helper", func(p Poll, option string) ([]string, error) {
		p = p.apply(option) // want `modifies the map p.Votes`
		return []string{option}, nil
	}, count)

	_ = persistence.Handle(polls, "copies", func(p Poll, request map[string]int) ([]string, error) {
		maps.Copy(request, p.Votes)
		votes := maps.Clone(p.Votes)
		votes["a"]++
		p = p.clone()
		p.apply("a")
		return nil, nil
	}, count)

	_ = persistence.Handle(polls, "detaches", func(p Poll, option string) ([]string, error) {
		p.detach()
		p.Votes[option]++
		return nil, nil
	}, count)

	_ = persistence.Update(states, "update", func(p Poll, option string) (Poll, error) { return p.apply(option), nil }, count)
	_ = persistence.Handle(states, "handle", func(p Poll, option string) ([]Poll, error) { return []Poll{p.apply(option)}, nil }, count)
	_ = sharding.Handle(sharding.NewType[Poll]("memory"), "vote", func(p *Poll, option string) (int, error) {
		p.Votes[option]++
		return 0, nil
	})
)
