package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// sight is what a node knows of its cluster.
type sight struct {
	node       string // its name here
	self       string // its id as a member
	generation uint64
	up         []string // ids of members that are up
}

// checkFormation returns an error if the result of a cluster start is incorrect, and nil otherwise. formed lists the
// nodes that formed a cluster, and seen holds each node's view.
func checkFormation(nodes int, formed []string, seen []sight) error {
	if len(formed) != 1 {
		return &splitError{len(formed), strings.Join(slices.Sorted(slices.Values(formed)), ", ")}
	}
	if len(seen) != nodes {
		return fmt.Errorf("%d nodes were asked, want %d", len(seen), nodes)
	}

	everybody := map[string]bool{}
	for _, s := range seen {
		everybody[s.self] = true
	}
	want := slices.Sorted(maps.Keys(everybody))
	if len(want) != nodes {
		return fmt.Errorf("%d nodes have %d ids", nodes, len(want))
	}

	for _, s := range seen {
		got := slices.Sorted(slices.Values(s.up))
		switch {
		case s.generation != seen[0].generation:
			return fmt.Errorf("%s is in generation %d and %s in %d", s.node, s.generation, seen[0].node, seen[0].generation)
		case !slices.Equal(got, want):
			return fmt.Errorf("%s sees %d members up, want all %d: %s is missing", s.node, len(got), nodes, cmp.Or(missing(want, got), "none"))
		}
	}
	return nil
}

// splitError says that there is not one cluster but another number.
type splitError struct {
	clusters int
	names    string
}

func (e *splitError) Error() string {
	return fmt.Sprintf("%d nodes have each formed a cluster, want 1: %s", e.clusters, e.names)
}

func missing(want, got []string) string {
	for _, id := range want {
		if !slices.Contains(got, id) {
			return id
		}
	}
	return ""
}
