package journal

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// releasesRow is the prefix of the row with the releases of a cluster.
const releasesRow = Reserved + "releases/"

const (
	// maxReleases is the number of releases that are kept for a cluster.
	maxReleases = 5
	// maxReleasesRow is the largest size of the row in bytes, which every store accepts. A larger row loses
	// its oldest releases.
	maxReleasesRow = 100 << 10
)

// Release describes one deployed version of your program and the events that it can read.
// Each node records its release in the store. Nodes use these records to determine whether
// the program can be rolled back to an earlier release.
type Release struct {
	// Version of the deployment; "" if the program has none.
	Version string `json:"version"`
	// Build identifies the executable. It is empty for a program that uses release 14 or earlier.
	Build string `json:"build,omitempty"`
	// Since is when the first node of the release started.
	Since time.Time `json:"since"`
	// Events holds the newest version of each event that the release can read. The outer
	// key is the entity type, and the inner key is the event's name.
	Events map[string]map[string]uint16 `json:"events"`
}

// Reads reports whether the release can read the given version of an event. If the release
// does not have the entity type at all, Reads returns true, because the release would never
// load the event.
func (r *Release) Reads(entityType, event string, version uint16) bool {
	events, has := r.Events[entityType]
	return !has || events[event] >= version
}

// String returns a human-readable name for the release.
func (r *Release) String() string {
	if r.Build != "" && (r.Version == "" || r.Version == "0.0.0") { // the default of package app
		return "build " + r.Build
	}
	if r.Version == "" {
		return "the release of " + r.Since.UTC().Format("2006-01-02 15:04")
	}
	return "release " + r.Version
}

// mayEqual reports whether other may be the same release. Nodes of a release may have different entity types, but
// not different events of a type.
func (r *Release) mayEqual(other Release) bool {
	for typ, events := range r.Events {
		if have, both := other.Events[typ]; both && !maps.Equal(have, events) {
			return false
		}
	}
	return r.Version == other.Version && r.Build == other.Build
}

// Releases returns the recorded releases of the program that a cluster runs, newest first.
// Only the most recent releases are kept. A release is missing if it was built with a
// version of Holdfast that did not record releases yet.
func Releases(ctx context.Context, a Arbiter, cluster string) ([]Release, error) {
	releases, _, err := readReleases(ctx, a, cluster)
	return releases, err
}

func readReleases(ctx context.Context, a Arbiter, cluster string) (releases []Release, version uint64, err error) {
	row, err := a.ReadClaim(ctx, releasesRow+cluster)
	if err != nil {
		return nil, 0, fmt.Errorf("journal: releases of cluster %q: %w", cluster, err)
	}
	if row.Owner != "" {
		err = json.Unmarshal([]byte(row.Owner), &releases)
	}
	if err != nil {
		return nil, row.Version, fmt.Errorf("journal: releases of cluster %q: %w", cluster, err)
	}
	return releases, row.Version, nil
}

// NoteRelease records that a release is starting, and returns the other releases, latest first.
func NoteRelease(ctx context.Context, a Arbiter, cluster string, r Release) (others []Release, err error) {
	for range maxSwaps {
		known, version, err := readReleases(ctx, a, cluster)
		if err != nil {
			return nil, err
		}

		// Nodes of one release may have different entity types, so merge their events. No write is needed if the release
		// is already the latest one and this node adds nothing.
		now := r
		if at := slices.IndexFunc(known, r.mayEqual); at >= 0 {
			now = Release{r.Version, r.Build, known[at].Since, maps.Clone(r.Events)}
			maps.Copy(now.Events, known[at].Events)
			if at == 0 && len(now.Events) == len(known[0].Events) {
				return known[1:], nil
			}
			known = slices.Delete(known, at, at+1)
		}

		// Drop the oldest releases until the list fits into its row.
		next := slices.Insert(known, 0, now)
		next = next[:min(len(next), maxReleases)]
		text, err := json.Marshal(next)
		for err == nil && len(text) > maxReleasesRow && len(next) > 1 {
			next = next[:len(next)-1]
			text, err = json.Marshal(next)
		}
		if err != nil {
			return nil, fmt.Errorf("journal: releases of cluster %q: %w", cluster, err)
		}

		_, written, err := a.SwapClaim(ctx, releasesRow+cluster, version, Claim{Owner: string(text)})
		if err != nil {
			return nil, fmt.Errorf("journal: note a release of cluster %q: %w", cluster, err)
		}
		if written {
			return next[1:], nil
		}
	}
	return nil, fmt.Errorf("%w: others keep changing the releases of cluster %q", ErrUnavailable, cluster)
}
