package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
)

func TestReleasesShowRollbackSafety(t *testing.T) {
	t.Chdir(t.TempDir())
	const path = "bank.db"
	fillBank(t, path)
	s, err := sqlite.Open(t.Context(), sqlite.Config{Path: path, Retention: keepRecords})
	if err != nil {
		t.Fatal(err)
	}

	for i, account := range []map[string]uint16{{"opened": 1, "deposited": 1}, {"opened": 1, "deposited": 1, "noted": 1, "sealed": 1}} {
		began := time.Date(2026, 11, 2, 8+i, 0, 0, 0, time.UTC)
		if _, err := journal.NoteRelease(t.Context(), s, "bank", journal.Release{Version: []string{"41", "42"}[i], Since: began, Events: map[string]map[string]uint16{"account": account}}); err != nil {
			t.Fatal(err)
		}
	}

	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string][]string{
		"journal inspect sqlite://" + path: {
			"Release 42 of cluster bank knows the names and versions of all events.\n",
			"Release 41 of cluster bank cannot read 6 events, stored since 2026-11-02 09:02 UTC: noted of account, version 1; sealed of account, version 1. It would fail to load their entities.\n",
			"Not checked: the fields of events and states, snapshots, and unfinished workflows.",
			"run check-store with the build that you want to return to.\n",
		},
		"journal inspect --json sqlite://" + path: {`"release": "41"`, `"unread": 6`, `"since": "2026-11-02T09:02:00Z"`},
	} {
		var out bytes.Buffer
		code := run(strings.Fields(args), nil, &out, &out)
		for _, text := range want {
			if code != 0 || !strings.Contains(out.String(), text) {
				t.Errorf("holdfast %s: got exit code %d and\n%s\nwant %q", args, code, out.String(), text)
			}
		}
		if strings.Contains(args, "--json") && !json.Valid(out.Bytes()) {
			t.Errorf("holdfast %s: got\n%s\nwant only JSON", args, out.String())
		}
	}
}
