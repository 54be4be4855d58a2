package httpapi_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/casetest"
)

// The rows come from the behaviour of Akka and Pekko. Other rows of the same
// schema run when HOLDFAST_CASES names their directory. What docs/how-to/coming-from-akka.md
// changes is named where it is asserted.

func readCases(t *testing.T, into any) {
	t.Helper()
	casetest.Read(t, filepath.Join("..", "sbr", "testdata"), "membership.json", into) // one copy for all who read it
}

func TestHealthChecksAreThoseOfTheRows(t *testing.T) {
	var file struct {
		Rows []struct {
			ID        string         `json:"id"`
			Checks    []string       `json:"checks"`
			TimeoutMs int            `json:"timeout_ms"`
			Expect    string         `json:"expect"`
			AppliesTo []httpapi.Kind `json:"applies_to"`
		} `json:"health_check_cases"`
	}
	readCases(t, &file)
	if len(file.Rows) == 0 {
		t.Fatal("no rows found in health_check_cases")
	}

	for _, row := range file.Rows {
		for _, kind := range row.AppliesTo {
			t.Run(row.ID+" "+string(kind), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					h := httpapi.NewHealth(httpapi.HealthConfig{CheckTimeout: time.Duration(row.TimeoutMs) * time.Millisecond})
					var construction error
					for i, text := range row.Checks {
						name, run := fmt.Sprintf("%s-%d", strings.Fields(text)[0], i), checkOf(t, text)
						construction = errors.Join(construction, h.AddCheck(kind, name, run))
					}

					if strings.HasPrefix(row.Expect, "error at construction") {
						if construction == nil {
							t.Error("got no error at construction")
						}
						return
					}

					if construction != nil {
						t.Fatal(construction)
					}
					defer func() { time.Sleep(time.Minute) }() // the slow one ends too
					began := time.Now()
					r := h.Ask(t.Context(), kind)
					line := r.Line()
					switch row.Expect {
					case "ok":
						if r.Status != "ok" {
							t.Errorf("got %s, want ok", line)
						}
					case "not-ok":
						if !strings.HasPrefix(line, "Not Healthy: ") {
							t.Errorf("got %s, want that it is not healthy", line)
						}
					case "not-ok with the name of the false check":
						if line != "Not Healthy: false-1" {
							t.Errorf("got %s, want the name of the check", line)
						}
					case "error of the failing check wins over false":
						if line != "Health Check Failed: darn it" {
							t.Errorf("got %s, want the error", line)
						}
					case "timeout error within 1s names the check and the timeout":
						if took := time.Since(began); took > time.Second || line != "Health Check Failed: slow-0: no response after 500ms" {
							t.Errorf("got %s after %v, want the check and its timeout", line, took)
						}
					default:
						t.Errorf("the expectation %q is not known", row.Expect)
					}
				})
			})
		}
	}
}

// checkOf is a check as a row words it; nil for one that a class name would
// have failed to make. The compiler refuses those of a wrong type, so a function
// that is missing stands for them.
func checkOf(t *testing.T, text string) func(context.Context) error {
	t.Helper()
	switch {
	case text == "true":
		return func(context.Context) error { return nil }
	case text == "false":
		return func(context.Context) error { return httpapi.ErrNotHealthy }
	case text == "error":
		return func(context.Context) error { return errors.New("darn it") }
	case strings.HasPrefix(text, "slow "):
		d, err := time.ParseDuration(strings.TrimPrefix(text, "slow "))
		if err != nil {
			t.Fatal(err)
		}
		return func(context.Context) error {
			time.Sleep(d)
			return nil
		}
	case text == "invalid", text == "wrong type", text == "missing", text == "ctor error":
		return nil
	}
	t.Fatalf("the check %q is not known", text)
	return nil
}

func TestHealthRouteResponses(t *testing.T) {
	var file struct {
		Rows []struct {
			Path   string  `json:"path"`
			Result string  `json:"result"`
			Status int     `json:"expect_status"`
			Body   *string `json:"expect_body"`
		} `json:"health_route_cases"`
	}
	readCases(t, &file)
	if len(file.Rows) == 0 {
		t.Fatal("no rows found in health_route_cases")
	}

	for i, row := range file.Rows {
		t.Run(fmt.Sprintf("%d %s %s", i, row.Path, row.Result), func(t *testing.T) {
			kind, word, text := httpapi.Kind(strings.TrimPrefix(row.Path, "/")), "", ""
			word, text, _ = strings.Cut(row.Result, " ")
			ask := func(status int) (int, string, http.Header) {
				h := httpapi.NewHealth(httpapi.HealthConfig{FailureStatus: status})
				switch word {
				case "not-ok":
					add(t, h, kind, text, func(context.Context) error { return httpapi.ErrNotHealthy })
				case "error":
					add(t, h, kind, "check", func(context.Context) error { return errors.New(text) })
				}
				base, _ := management(t, func(c *httpapi.Config) { c.Health = h })
				return call(t, client(t), http.MethodGet, base+row.Path, "", "Accept", "text/plain")
			}
			status, body, header := ask(http.StatusInternalServerError)
			if status != row.Status || (row.Body != nil && body != *row.Body+"\n") || !strings.HasPrefix(header.Get("Content-Type"), "text/plain") {
				t.Errorf("got %d %q, want %d %v", status, body, row.Status, row.Body)
			}

			// docs/how-to/coming-from-akka.md: 503 unless 500 is asked for
			want := row.Status
			if want == http.StatusInternalServerError {
				want = http.StatusServiceUnavailable
			}
			if status, _, _ := ask(0); status != want {
				t.Errorf("by default got %d, want %d", status, want)
			}
		})
	}
}

func TestReadyStatesAreThoseOfTheRows(t *testing.T) {
	var file struct {
		Rows []struct {
			Status string   `json:"status"`
			States []string `json:"ready_states"`
			Expect bool     `json:"expect"`
		} `json:"membership_check_cases"`
		Parsing []struct {
			Parse [][2]string `json:"parse"`
		} `json:"member_status_parsing"`
	}
	readCases(t, &file)
	if len(file.Rows) == 0 || len(file.Parsing) == 0 {
		t.Fatal("no rows found in membership_check_cases or member_status_parsing")
	}

	parse := func(text string) member.Status {
		s, err := httpapi.ParseStatus(text)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	for i, row := range file.Rows {
		t.Run(fmt.Sprintf("%d %s %v", i, row.Status, row.States), func(t *testing.T) {
			var states []member.Status
			for _, s := range row.States {
				states = append(states, parse(s))
			}
			c := &fakeCluster{view: member.View{Members: []member.Member{{Node: member.Node{ID: "a"}, Status: parse(row.Status)}}}}
			if err := httpapi.StatusCheck(c, states...)(t.Context()); (err == nil) != row.Expect {
				t.Errorf("got %v, want ready %v", err, row.Expect)
			}
		})
	}

	for _, rows := range file.Parsing {
		for _, row := range rows.Parse {
			t.Run("parse "+row[0], func(t *testing.T) {
				got, err := httpapi.ParseStatus(row[0])
				want := strings.ToLower(row[1])
				if want == "weaklyup" { // docs/how-to/coming-from-akka.md: not a status of ours
					want = "error"
				}
				if want == "error" != (err != nil) || (err == nil && got.String() != want) {
					t.Errorf("got %v, %v, want %s", got, err, want)
				}
			})
		}
	}

	if err := httpapi.StatusCheck(&fakeCluster{})(t.Context()); err == nil {
		t.Error("a node that is no member is ready")
	}
}
