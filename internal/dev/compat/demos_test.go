//go:build compat

package compat

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// TestDemosRollBackSideBySide has this version run the bank and the chat of the latest
// release, takes it back, and brings it again, node by node and under load. What was answered stays.
func TestDemosRollBackSideBySide(t *testing.T) {
	takeDemosBack(t, map[string]func(t *testing.T, program string) string{
		"SQLite":     func(t *testing.T, _ string) string { return "--data=" + t.TempDir() },
		"PostgreSQL": func(t *testing.T, program string) string { return "--store=" + database(t, program) },
	})
}

// serveFlags returns the arguments of a node of a program that uses package app.
func serveFlags(port int, contacts string) []string {
	return []string{
		"serve", fmt.Sprint("--api-addr=127.0.0.1:", port+2), fmt.Sprint("--management-addr=127.0.0.1:", port), fmt.Sprint("--cluster-addr=127.0.0.1:", port+1),
		"--advertise=127.0.0.1", "--contact-points=" + contacts, "--required-contact-points=1", "--stable-margin=100ms", "--drain-idle=100ms",
	}
}

func takeDemosBack(t *testing.T, stores map[string]func(t *testing.T, program string) string) {
	t.Helper()
	checkout := latest(t).checkout(t)
	for program, use := range map[string]func(d *demo) (check func()){"demo-bank": (*demo).deposit, "demo-chat": (*demo).talk} {
		before, now := filepath.Join(t.TempDir(), program), built(t, program)
		build(t, checkout, program, before)
		for name, store := range stores {
			t.Run(program+" on "+name, func(t *testing.T) {
				d := &demo{fleet: newFleet(t, store(t, program))}
				d.own = serveFlags
				if program == "demo-chat" {
					d.common = append(d.common, chatSecret, "--drain-spread=100ms")
				}

				d.running, d.stop = context.WithCancel(t.Context())
				t.Cleanup(func() {
					d.stop()
					d.clients.Wait()
				})
				for range fleetNodes {
					d.start(before)
				}

				check := use(d)
				for _, step := range []struct{ what, program string }{{"to this version", now}, {"back to the release", before}, {"to this version again", now}} {
					d.update(step.what, step.program)
					for more := d.done.Load() + 20; d.done.Load() < more && !t.Failed(); {
						time.Sleep(10 * time.Millisecond)
					}
				}

				d.stop()
				d.clients.Wait()
				t.Logf("%d requests were answered", d.done.Load())
				check()
			})
		}
	}
}

// demo is a demo under load.
type demo struct {
	*fleet

	clients sync.WaitGroup
	running context.Context //nolint:containedctx // of the clients
	stop    context.CancelFunc
	done    atomic.Int64
}

func anyNode(*process) bool { return true }

// deposit has clients deposit on accounts and remit from one to the next.
func (d *demo) deposit() (check func()) {
	const clients = 4
	var deposits, remittances [clients]int
	for c := range clients {
		d.clients.Go(func() {
			path := fmt.Sprint("/accounts/", c)
			for i := 1; d.running.Err() == nil; i++ {
				if !d.ask(request{Method: http.MethodPost, Path: path + "/deposit", Key: fmt.Sprint("k", i), Body: map[string]any{"amount": 2}}) {
					return
				}
				deposits[c]++
				if !d.ask(request{
					Method: http.MethodPut, Path: fmt.Sprintf("/remittance/r%d-%d", c, i),
					Body: map[string]any{"sourceAccountNo": fmt.Sprint(c), "destinationAccountNo": fmt.Sprint((c + 1) % clients), "amount": 1},
				}) {
					return
				}
				remittances[c]++
			}
		})
	}

	return func() {
		n := d.pick(context.Background(), anyNode)
		defer n.RUnlock()
		for c := range clients {
			_, got, err := (&node{api: n.service()}).ask(request{Method: http.MethodGet, Path: fmt.Sprint("/accounts/", c)})
			if want := 2*deposits[c] - remittances[c] + remittances[(c+clients-1)%clients]; err != nil || got["balance"] != float64(want) {
				d.t.Errorf("account %d: got %v, %v, want a balance of %d", c, got, err, want)
			}
		}
	}
}

// ask sends a request, and again when the answer says so.
func (d *demo) ask(r request) bool {
	for {
		n := d.pick(context.Background(), anyNode)
		status, answer, err := (&node{api: n.service()}).ask(r)
		n.RUnlock()
		if err == nil && answer["retryable"] == true {
			continue
		}
		if err != nil || status < 200 || status > 299 {
			d.t.Errorf("%s %s: got %d %v, %v", r.Method, r.Path, status, answer, err)
			return false
		}
		d.done.Add(1)
		return true
	}
}

// talk has people talk in one room. When their node leaves they go to another, and say again what
// was not answered.
func (d *demo) talk() (check func()) {
	const people, room = 3, "lobby-1"
	var said [people]int
	for c := range people {
		d.clients.Go(func() {
			var p person
			defer func() {
				if p.conn != nil {
					_ = p.conn.CloseNow()
				}
			}()

			for d.running.Err() == nil {
				var err error
				if p.conn == nil {
					n := d.pick(d.running, anyNode)
					if n == nil {
						return
					}
					p, err = connect(d.running, n.service(), fmt.Sprint("person ", c))
					n.RUnlock()
					if err == nil {
						_, err = p.ask(d.running, message{"type": "join", "room": room}, "joined")
					}
				}

				if err == nil {
					_, err = p.ask(d.running, message{"type": "say", "room": room, "id": fmt.Sprintf("%d-%d", c, said[c]), "text": "hello"}, "said")
				}
				if err != nil {
					p.conn = nil
				} else {
					said[c]++
					d.done.Add(1)
				}
				time.Sleep(400 * time.Millisecond) // 30 in ten seconds are allowed
			}
		})
	}

	return func() {
		n := d.pick(context.Background(), anyNode)
		defer n.RUnlock()
		p, err := connect(d.t.Context(), n.service(), "reader")
		var joined message
		if err == nil {
			defer p.conn.CloseNow() //nolint:errcheck // it was read
			joined, err = p.ask(d.t.Context(), message{"type": "join", "room": room}, "joined")
		}

		last, _ := joined["last"].(float64)
		times := map[string]int{}
		for before := int(last) + 1; err == nil && before > 1; {
			var page message
			page, err = p.ask(d.t.Context(), message{"type": "history", "room": room, "before": before, "limit": 200}, "history")
			lines, _ := page["lines"].([]any)
			for _, l := range lines {
				fields, _ := l.(map[string]any)
				times[fmt.Sprint(fields["key"])]++
			}
			before -= max(1, len(lines))
		}
		if err != nil {
			d.t.Fatal(err)
		}

		for c := range people {
			for i := range said[c] {
				if key := fmt.Sprintf("%d-%d", c, i); times[key] != 1 {
					d.t.Errorf("line %s is there %d times, want once", key, times[key])
				}
			}
		}
	}
}
