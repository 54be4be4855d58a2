package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// uncheckedNote follows the lines about releases, which could otherwise be mistaken for the approval of a rollback.
const uncheckedNote = `Not checked: the fields of events and states, snapshots, and unfinished workflows.
Before a rollback, run check-store with the build that you want to return to.
`

// releaseOverview reports the stored events whose name or version a release does not know.
type releaseOverview struct {
	Cluster string    `json:"cluster"`
	Release string    `json:"release"`
	Started time.Time `json:"started"`
	// Unread is the number of events that the release cannot read. The first of them was stored
	// at Since.
	Unread uint64       `json:"unread"`
	Since  *time.Time   `json:"since,omitempty"`
	Kinds  []unreadKind `json:"kinds,omitempty"`

	name string
}

type unreadKind struct {
	Type    string `json:"type"`
	Event   string `json:"event"`
	Version uint16 `json:"version"`
}

// releasesOf compares the events that each release can read with the stored ones.
func releasesOf(ctx context.Context, a journal.Arbiter, o overview) (out []releaseOverview, err error) {
	for _, c := range o.Clusters {
		releases, err := journal.Releases(ctx, a, c.Name)
		if err != nil {
			return nil, err
		}
		for _, r := range releases {
			seen := releaseOverview{Cluster: c.Name, Release: r.Version, Started: r.Since, name: r.String()}
			for _, typ := range o.Types {
				for _, k := range typ.Kinds {
					if !r.Reads(typ.Type, k.Event, k.Version) {
						seen.add(typ.Type, k)
					}
				}
			}
			out = append(out, seen)
		}
	}
	return out, nil
}

func (r *releaseOverview) add(typ string, k eventKind) {
	r.Unread += k.Events
	if r.Since == nil || k.First.Before(*r.Since) {
		r.Since = &k.First
	}
	r.Kinds = append(r.Kinds, unreadKind{typ, k.Event, k.Version})
}

// String returns the sentence that is printed.
func (r releaseOverview) String() string {
	name := strings.ToUpper(r.name[:1]) + r.name[1:] + " of cluster " + r.Cluster
	if r.Unread == 0 {
		return name + " knows the names and versions of all events."
	}
	var kinds []string
	for _, k := range r.Kinds {
		kinds = append(kinds, fmt.Sprintf("%s of %s, version %d", k.Event, k.Type, k.Version))
	}
	events := "1 event"
	if r.Unread > 1 {
		events = fmt.Sprintf("%d events", r.Unread)
	}
	return fmt.Sprintf("%s cannot read %s, stored since %s: %s. It would fail to load their entities.",
		name, events, r.Since.UTC().Format("2006-01-02 15:04 MST"), strings.Join(kinds, "; "))
}
