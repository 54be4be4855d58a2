package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
)

// appenderEnv holds an [appender] as JSON in a process that is to be one.
const appenderEnv = "HOLDFAST_BENCH_APPENDER"

// appender is a process that appends to a file which others write to as well.
type appender struct {
	Path string
	// Type is the entity type that is this one's own.
	Type    string
	Callers int
	// Commands: each append has the record of a command, as a deposit has.
	Commands bool
}

// appended is what an appender has done in one turn.
type appended struct {
	Count   int
	Longest time.Duration
}

// runAppender opens the file, says so, and for each duration that it reads appends
// for so long and says what it did.
func runAppender(spec string) error {
	var a appender
	if err := json.Unmarshal([]byte(spec), &a); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()

	store, err := sqlite.Open(ctx, sqlite.Config{Path: a.Path})
	if err != nil {
		return err
	}
	defer store.Close() //nolint:errcheck // what was acknowledged is stored

	tok, err := store.Claim(ctx, journal.Shard{Type: a.Type}, 1, 1, a.Type)
	if err != nil {
		return err
	}
	fmt.Println(`"ready"`)
	last := make([]uint64, a.Callers)
	in := json.NewDecoder(os.Stdin)
	for {
		var turn time.Duration
		if err := in.Decode(&turn); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		sum, err := a.turn(ctx, store, tok, last, turn)
		if err != nil {
			return err
		}
		if err := json.NewEncoder(os.Stdout).Encode(sum); err != nil {
			return err
		}
	}
}

// turn appends for d; last is the sequence number that each caller's stream has.
func (a appender) turn(ctx context.Context, store journal.Journal, tok journal.Token, last []uint64, d time.Duration) (appended, error) {
	done := make([]appended, a.Callers)
	errs := make(chan error, a.Callers)
	body := make([]byte, turns.Payload)
	end := time.Now().Add(d)
	var wg sync.WaitGroup
	for caller := range a.Callers {
		wg.Go(func() {
			d := &done[caller]
			for d.Count == 0 || time.Now().Before(end) { // once at least, however slow the machine
				began := time.Now()
				one := journal.Append{
					Stream: journal.Stream{Shard: journal.Shard{Type: a.Type}, ID: turns.ID(caller)},
					Token:  tok, Expected: last[caller],
					Events: []journal.Event{{Type: "deposited", Version: 1, Payload: body}},
				}
				if a.Commands {
					one.Command = &journal.Command{ID: fmt.Sprintf("key-%d", last[caller]), Reply: []byte("\x001")}
				}

				r := store.Append(ctx, []journal.Append{one})[0]
				if r.Err != nil {
					errs <- r.Err
					return
				}

				last[caller] = r.Seq
				d.Count++
				d.Longest = max(d.Longest, time.Since(began))
			}
		})
	}

	wg.Wait()
	select {
	case err := <-errs:
		return appended{}, err
	default:
	}

	var sum appended
	for _, d := range done {
		sum.Count += d.Count
		sum.Longest = max(sum.Longest, d.Longest)
	}
	return sum, nil
}

// appenders are processes that append to one file at the same time.
type appenders []*self

// startAppenders runs them for the life of tb.
func startAppenders(tb testing.TB, specs ...appender) appenders {
	tb.Helper()
	var all appenders
	for _, a := range specs {
		all = append(all, startSelf(tb, appenderEnv, a))
	}
	for _, p := range all {
		var ready string
		p.read(tb, &ready)
	}
	return all
}

// turn has all of them append for d.
func (a appenders) turn(tb testing.TB, d time.Duration) []appended {
	tb.Helper()
	for _, p := range a {
		if err := json.NewEncoder(p.in).Encode(d); err != nil {
			tb.Fatal(err)
		}
	}
	done := make([]appended, len(a))
	for i, p := range a {
		p.read(tb, &done[i])
	}
	return done
}
