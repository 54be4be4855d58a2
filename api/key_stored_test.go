package api_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// To record a release, copy this file to an empty directory in its checkout, and run it there with this flag.
var recordKeys = flag.String("record-keys", "", "path of the files to write, without their extension")

// storedKeys is a service with each kind of caller and route.
type storedKeys struct {
	sums     *persistence.Type[int, int]
	add      sharding.Method[int, int]
	invoices *workflow.Type[struct{}, int]
	// recording is set in the earlier release.
	recording bool
}

const storedSignal = workflow.SignalName[int]("paid")

func newStoredKeys(recording bool) *storedKeys {
	s := &storedKeys{sums: persistence.NewType("sum", func(sum, n int) int { return sum + n }), recording: recording}
	s.add = persistence.Handle(s.sums, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })
	s.invoices = workflow.New("invoice", func(ctx context.Context, w *workflow.Run, _ struct{}) (int, error) {
		for {
			n, err := storedSignal.Receive(ctx, w, 1000*time.Hour)
			if err == nil {
				_, err = s.add.Ask(ctx, w, "signals", n)
			}
			if err != nil {
				return 0, err
			}
		}
	})
	s.sums.Shards, s.invoices.Shards = 1, 1
	return s
}

// mux returns the routes for one kind of caller.
func (s *storedKeys) mux(n *holdfast.Node, kind string) *api.Mux {
	m := api.New(n)
	m.Logger = slog.New(slog.DiscardHandler)
	switch kind {
	case "none":
		if !s.recording { // the upgrade step
			m = m.Public()
		}
	case "public":
		m = m.Public()
	case "name":
		m.User = api.BearerToken
	case "tenant":
		m.Caller = func(*http.Request) (api.Caller, error) { return api.Caller{Tenant: "acme"}, nil }
	case "read":
		m.Read = func(_ http.ResponseWriter, r *http.Request, q any) error { return json.NewDecoder(r.Body).Decode(q) }
		fallthrough
	case "user":
		m.Caller = func(r *http.Request) (api.Caller, error) { return api.Caller{User: api.BearerToken(r)}, nil }
	}

	api.Handle(m, "POST /method/{id}", s.add)
	api.HandleFunc(m, "POST /generated/{id}", func(ctx context.Context, r sharding.Router, id string, by int) (string, error) {
		id += rand.Text()
		_, err := s.add.Ask(ctx, r, id, by)
		return id, err
	})
	interrupted := func(sum int, err error) (int, error) {
		if s.recording && err == nil {
			err = errors.New("interrupted")
		}
		return sum, err
	}
	api.HandleFunc(m, "POST /interrupted/{id}", func(ctx context.Context, r sharding.Router, id string, by int) (int, error) {
		return interrupted(s.add.Ask(ctx, r, id, by))
	})
	api.HandleFunc(m, "POST /node/{id}", func(ctx context.Context, _ sharding.Router, id string, by int) (int, error) {
		return interrupted(s.add.Ask(ctx, n, id, by))
	})
	return m
}

// play sends all requests, and returns a line with the response to each one.
func (s *storedKeys) play(c *holdfasttest.Cluster) (lines []string) {
	post := func(m *api.Mux, path string, header http.Header) {
		r, w := httptest.NewRequestWithContext(c.Context(), http.MethodPost, path, strings.NewReader("1")), httptest.NewRecorder()
		r.Header = header
		m.ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			w.Body.Reset()
		}
		lines = append(lines, strings.TrimSpace(fmt.Sprint(path, " ", w.Code, " ", w.Body)))
	}

	// The retries come from another address.
	address := map[bool]string{true: "192.0.2.1", false: "198.51.100.7"}[s.recording]
	for _, kind := range []string{"none", "public", "tenant", "name", "user", "read"} {
		m, users := s.mux(c.Node(0), kind), []string{"anna"}
		if kind == "name" || kind == "user" {
			users = append(users, "ben")
		}
		for _, route := range []string{"method", "generated", "interrupted", "node"} {
			for _, user := range users {
				post(m, fmt.Sprintf("/%s/%s-%s", route, route, kind),
					http.Header{"Idempotency-Key": {"k"}, "Authorization": {"Bearer " + user}, "X-Forwarded-For": {address}})
			}
		}
	}

	hooks := api.New(c.Node(0)).Public()
	api.Webhook(hooks, "POST /hook/{id}", s.invoices, storedSignal)
	for _, header := range []http.Header{{"Webhook-Id": {"first"}}, {"Webhook-Id": {"second"}}, {}, {"Idempotency-Key": {"k"}}} {
		post(hooks, "/hook/a", header)
	}
	time.Sleep(5 * time.Second)
	return lines
}

// run starts a node on a store with the content of an archive, which may be nil.
func (s *storedKeys) run(t *testing.T, stored []byte, f func(*holdfasttest.Cluster, *memory.Store)) {
	var store *memory.Store
	holdfasttest.Run(t, holdfasttest.Config{
		Nodes: 1, Runs: 1, Entities: []sharding.Entity{s.sums, s.invoices},
		Configure: func(_ int, c *holdfast.Config) { c.Journal = store },
		Setup: func(ctx context.Context, _ *holdfasttest.Env) (err error) {
			store = memory.New()
			if stored != nil {
				time.Sleep(time.Hour)
				_, err = archive.Import(ctx, bytes.NewReader(stored), store, archive.Options{})
			}
			return err
		},
	}, func(c *holdfasttest.Cluster) { f(c, store) })
}

func recordStoredKeys(t *testing.T, path string) {
	s := newStoredKeys(true)
	s.run(t, nil, func(c *holdfasttest.Cluster, store *memory.Store) {
		err := s.invoices.Start(c.Context(), c, "a", struct{}{})
		responses := strings.Join(s.play(c), "\n") + "\n"
		var stored bytes.Buffer
		_, exportErr := archive.Export(c.Context(), store, &stored, archive.Options{Force: true})
		err = errors.Join(err, exportErr, os.WriteFile(path+".jsonl", stored.Bytes(), 0o600), os.WriteFile(path+".txt", []byte(responses), 0o600))
		if err != nil {
			c.Fatal(err)
		}
	})
}

// A retry gets the response that an earlier release has recorded, and a function that has failed there resumes.
func TestKeysOfEarlierReleases(t *testing.T) {
	if *recordKeys != "" {
		recordStoredKeys(t, *recordKeys)
		return
	}

	for _, release := range []string{"release14", "release15"} {
		t.Run(release, func(t *testing.T) {
			stored, err := os.ReadFile("testdata/keys/" + release + ".jsonl")
			responses, otherErr := os.ReadFile("testdata/keys/" + release + ".txt")
			if err := errors.Join(err, otherErr); err != nil {
				t.Fatal(err)
			}

			s := newStoredKeys(false)
			s.run(t, stored, func(c *holdfasttest.Cluster, store *memory.Store) {
				first, resumed := strings.Split(string(responses), "\n"), map[string]int{}
				for i, got := range s.play(c) {
					want := first[i]
					switch path, response, _ := strings.Cut(want, " "); {
					case release == "release14" && strings.HasPrefix(path, "/node/"): // it has not recorded whose command that was
						want = path + " 409"
					case response == "500":
						resumed[path]++
						want = fmt.Sprint(path, " 200 ", resumed[path])
					}
					if got != want {
						c.Errorf("got %s, want %s", got, want)
					}
				}
				if got, err := s.sums.Load(c.Context(), store, "signals"); got.State != 4 {
					c.Errorf("got %d signals, %v, want 4", got.State, err)
				}

				// A retry is refused if a function has replaced the method, and other users are not affected.
				changed := api.New(c.Node(0))
				changed.Caller = func(r *http.Request) (api.Caller, error) { return api.Caller{User: api.BearerToken(r)}, nil }
				api.HandleFunc(changed, "POST /method/{id}", s.add.Ask)
				for user, want := range map[string]int{"anna": http.StatusConflict, "ben": http.StatusConflict, "dora": http.StatusOK} {
					r := httptest.NewRequestWithContext(c.Context(), http.MethodPost, "/method/method-name", strings.NewReader("1"))
					w := httptest.NewRecorder()
					r.Header = http.Header{"Idempotency-Key": {"k"}, "Authorization": {"Bearer " + user}}
					changed.ServeHTTP(w, r)
					if w.Code != want {
						c.Errorf("%s on a function: got %d %s, want %d", user, w.Code, w.Body, want)
					}
				}

				// The key remains free for other users.
				r := httptest.NewRequestWithContext(c.Context(), http.MethodPost, "/method/method-user", strings.NewReader("1"))
				w := httptest.NewRecorder()
				r.Header = http.Header{"Idempotency-Key": {"k"}, "Authorization": {"Bearer cleo"}}
				s.mux(c.Node(0), "user").ServeHTTP(w, r)
				if strings.TrimSpace(w.Body.String()) != "3" {
					c.Errorf("another user: got %d %s, want the sum 3", w.Code, w.Body)
				}
			})
		})
	}
}
