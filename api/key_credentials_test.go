package api_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

const repeated = `"request-repeated","retryable":false,"mayHaveRun":true`

// newCounters returns an in-memory type with a method like add.
func newCounters() (*sharding.Type[tally], sharding.Method[change, tally]) {
	counters := sharding.NewType[tally]("counter")
	return counters, sharding.Handle(counters, "add", func(t *tally, q change) (tally, error) {
		if q.By == 0 {
			return *t, errZero
		}
		t.N += q.By
		return *t, nil
	})
}

// addEachKind adds a route for each way to send a command, and returns their paths without the ID.
func addEachKind(m *api.Mux, n *holdfast.Node, name string, method sharding.Method[change, tally]) []string {
	api.Handle(m, "POST /"+name+"/method/{id}", method)
	api.HandleFunc(m, "POST /"+name+"/function/{id}", method.Ask)
	api.HandleFunc(m, "POST /"+name+"/node/{id}", func(ctx context.Context, _ sharding.Router, id string, q change) (tally, error) {
		return method.Ask(ctx, n, id, q)
	})
	return []string{"/" + name + "/method/", "/" + name + "/function/", "/" + name + "/node/"}
}

// If only a middleware identifies users, other credentials get neither the recorded outcome nor a second effect.
func TestOutcomeRequiresSameCredentials(t *testing.T) {
	counters, count := newCounters()
	n := nodeWith(t, nil, tallies, counters)
	for _, tenant := range []string{"", "acme"} {
		m := quietMux(n)
		if tenant != "" {
			m.Caller = func(*http.Request) (api.Caller, error) { return api.Caller{Tenant: tenant}, nil }
		}

		for i, path := range append(addEachKind(m, n, "durable", add), addEachKind(m, n, "memory", count)...) {
			for _, header := range []string{"Authorization", "Cookie", "X-Api-Key", "X-Who"} {
				url := fmt.Sprint(path, i, header)
				for key, q := range map[string]request{
					"accepted": {"POST", url, asJSON, `{"by":1}`, 200, `{"n":1}`},
					"rejected": {"POST", url, asJSON, `{"by":0}`, 409, `"zero"`},
				} {
					refused := request{"POST", url, asJSON, q.body, 409, repeated}
					q.send(t, m, keyHeader, key, header, "id=anna")
					refused.send(t, m, keyHeader, key, header, "id=ben")
					refused.send(t, m, keyHeader, key, header, "id=ben")
					refused.send(t, m, keyHeader, key)
					if key == "accepted" || path == "/durable/method/" || path == "/memory/method/" { // ben has also run the function
						q.send(t, m, keyHeader, key, header, "id=anna")
					}
				}
				request{"POST", url, asJSON, `{"by":1}`, 200, `{"n":2}`}.send(t, m, keyHeader, "next", header, "id=ben")
			}
		}
	}
}

// Another spelling of the body is the same command, so it must not reveal the reply either.
func TestOtherSpellingRequiresSameCredentials(t *testing.T) {
	n := startNode(t)
	m := quietMux(n)
	for i, path := range addEachKind(m, n, "durable", add) {
		url := fmt.Sprint(path, i)
		request{"POST", url, asJSON, `{"by":1}`, 200, `{"n":1}`}.send(t, m, as("anna", keyHeader, "k")...)
		if w := record(t.Context(), m, "POST", url, `{"by":1,"why":null}`, keyHeader, "k"); w.Code < 400 {
			t.Errorf("%s: got %d %s, want an error", url, w.Code, w.Body)
		}
	}
}

// A retry with the same credentials, or without any, gets the first response whatever else has changed.
func TestRetryWithOtherIncidentalHeaders(t *testing.T) {
	counters, count := newCounters()
	n := nodeWith(t, nil, tallies, counters)
	m := quietMux(n)
	for i, path := range append(addEachKind(m, n, "durable", add), addEachKind(m, n, "memory", count)...) {
		for j, cookie := range []string{"", "session=anna; "} {
			for _, value := range []string{"1", "2"} {
				header := []string{keyHeader, "k", "Cookie", cookie + "AWSALB=" + value}
				for _, name := range []string{"X-Attempt", "X-Retry-Count", "X-Forwarded-For", "Accept-Language", "Referer", "X-App-Version"} {
					header = append(header, name, value)
				}
				request{"POST", fmt.Sprint(path, i, "-", j), asJSON, `{"by":1}`, 200, `{"n":1}`}.send(t, m, header...)
			}
		}
	}
}

// In each case, # stands for a value that differs between attempts, and WHO for the user.
func TestRetriesOfRealClients(t *testing.T) {
	const mac = "5257a869e7ecebeda32affa62cdca3fa51cad7e77a0e56ff536d0ce8e108d8b#"
	counters, count := newCounters()
	n := nodeWith(t, nil, tallies, counters)
	m := quietMux(n)
	paths := append(addEachKind(m, n, "durable", add), addEachKind(m, n, "memory", count)...)

	for name, header := range map[string][]string{
		"request IDs":  {"X-Who", "WHO", "X-RequestID", "#", "X-Req-Id", "#", "X-Amzn-RequestId", "#", "Postman-Token", "#"},
		"times":        {"X-One-Time-Token", "WHO", "X-Date", "#", "X-Request-Time", "#", "X-Sent-At", "#", "X-Client-Ts", "#"},
		"counters":     {"X-Account", "WHO", "X-CloudTasks-TaskRetryCount", "#", "Upstash-Retried", "#", "X-Aws-Sqsd-Receive-Count", "#"},
		"tracing":      {"X-Candidate", "WHO", "Elastic-Apm-Traceparent", "#", "Sw8", "#", "X-Instana-T", "#", "Ot-Tracer-Spanid", "#"},
		"browser":      {"Cookie", "session=WHO; XSRF-TOKEN=#; _clsk=#; _hjSession_1=#", "X-Xsrf-Token", "#", "Rtt", "#"},
		"balancers":    {"Cookie", "AWSELBAuthSessionCookie-0=WHO; AWSALBAPP-0=#; AWSELB=#; GCLB=#; BIGipServerpool=#", "Cf-Ipcity", "#"},
		"DPoP":         {"Authorization", "DPoP WHO", "DPoP", "#"},
		"HMAC":         {"X-Api-Key", "WHO", "X-Timestamp", "#", "X-Signature", mac},
		"Stripe":       {"X-Who", "WHO", "Stripe-Signature", "t=#,v1=" + mac},
		"RFC 9421":     {"Signature-Input", `sig1=("@path");created=#;keyid="WHO"`, "Signature", "sig1=:" + mac + ":"},
		"key ID":       {"Date", "#", "Signature", `keyId="WHO",signature="` + mac + `"`},
		"key header":   {"X-Timestamp", "#", "X-Signature-Key", "WHO-0123456789012345678901234567"},
		"AWS":          {"Authorization", "AWS4-HMAC-SHA256 Credential=WHO/20270105/eu-west-1, Signature=" + mac, "X-Amz-Date", "#"},
		"Digest":       {"Authorization", `Digest username="WHO", nonce="#", nc=#, cnonce="#", response="#"`},
		"OAuth 1":      {"Authorization", `OAuth oauth_token="WHO", oauth_nonce="#", oauth_timestamp="#", oauth_signature="#"`},
		"no time":      {"X-Signature", "WHO0123456789012345678901234567"},
		"other scheme": {"X-Timestamp", "#", "Authorization", "Token t=WHO"},
	} {
		for i, path := range paths {
			send := func(who, attempt string, status int, want string) {
				filled := []string{keyHeader, "k"}
				for _, text := range header {
					filled = append(filled, strings.NewReplacer("WHO", who, "#", attempt).Replace(text))
				}
				url := fmt.Sprint(path, i, strings.ReplaceAll(name, " ", "-"))
				request{"POST", url, asJSON, `{"by":1}`, status, want}.send(t, m, filled...)
			}
			send("anna", "1", 200, `{"n":1}`)
			send("anna", "2", 200, `{"n":1}`)
			send("ben", "3", 409, repeated)
		}
	}
}

// A record without a note may belong to anyone, as may one from before the service had a Caller.
func TestUnknownSenderIsNotReplayed(t *testing.T) {
	n := startNode(t)
	before, after := quietMux(n), quietMux(n)
	after.Caller = byToken
	api.Handle(before, "POST /{id}", add)
	api.Handle(after, "POST /{id}", add)
	first := func(path string) request { return request{"POST", path, asJSON, `{"by":1}`, 200, `{"n":1}`} }
	refused := func(path string) request { return request{"POST", path, asJSON, `{"by":1}`, 409, repeated} }

	if _, err := add.Ask(sharding.CommandID(t.Context(), "k"), n, "old", change{By: 1}); err != nil {
		t.Fatal(err)
	}
	refused("/old").send(t, before, as("ben", keyHeader, "k")...)
	refused("/old").send(t, after, as("ben", keyHeader, "k")...)
	first("/old").send(t, before, keyHeader, "k")

	first("/new").send(t, before, as("anna", keyHeader, "k")...)
	refused("/new").send(t, after, as("ben", keyHeader, "k")...)
	first("/new").send(t, after, as("anna", keyHeader, "k")...)
}

// A retry with a refreshed token finishes an interrupted function, but does not see what the first attempt has recorded.
func TestRefreshedTokenResumesFunction(t *testing.T) {
	n, interrupt := startNode(t), true
	m := quietMux(n)
	api.HandleFunc(m, "POST /pay/{id}", func(ctx context.Context, r sharding.Router, id string, _ struct{}) (tally, error) {
		if _, err := add.Ask(ctx, r, id, change{By: -10}); err != nil || interrupt {
			return tally{}, errors.Join(err, errors.New("interrupted"))
		}
		return add.Ask(ctx, r, "shop", change{By: 10})
	})
	api.HandleFunc(m.With(needsToken), "POST /label", func(ctx context.Context, _ sharding.Router, _ string, _ struct{}) (string, error) {
		return sharding.Record(ctx, "label", func(context.Context) (string, error) {
			c, _ := ctx.Value(tokenKey{}).(api.Caller)
			return c.User, nil
		})
	})

	request{"POST", "/pay/a", "", "", 500, ""}.send(t, m, as("expired", keyHeader, "k")...)
	interrupt = false
	request{"POST", "/pay/a", "", "", 409, repeated}.send(t, m, as("refreshed", keyHeader, "k")...)
	wantTallies(t, n, map[string]int{"a": -10, "shop": 10})

	request{"POST", "/label", "", "", 200, "anna"}.send(t, m, as("anna", keyHeader, "k")...)
	request{"POST", "/label", "", "", 409, repeated}.send(t, m, as("ben", keyHeader, "k")...)
}

// An in-memory entity takes the senders of its commands to its next node.
func TestSenderMovesWithEntity(t *testing.T) {
	counters, count := newCounters()
	holdfasttest.Run(t, holdfasttest.Config{Nodes: 2, Runs: 1, Entities: []sharding.Entity{counters}}, func(c *holdfasttest.Cluster) {
		send := func(who string, status int, want string) {
			m := quietMux(c.Node(0))
			api.Handle(m, "POST /{id}", count)
			w := record(c.Context(), m, "POST", "/a", `{"by":1}`, as(who, keyHeader, "k")...)
			if got := w.Body.String(); w.Code != status || (want != "" && got != want) {
				c.Errorf("%s: got %d %s, want %d %s", who, w.Code, got, status, want)
			}
		}
		send("anna", 200, `{"n":1}`)
		c.Replace(0)
		c.Replace(1)
		send("ben", 409, "")
		send("anna", 200, `{"n":1}`)
	})
}

// Users with the same key stay independent if a function sends its commands through the node.
func TestCommandsThroughNodeAreScoped(t *testing.T) {
	n, interrupt := startNode(t), false
	m := quietMux(n)
	m.Caller = byToken
	for kind, send := range map[string]func(context.Context, string, change) error{
		"ask": func(ctx context.Context, id string, q change) error {
			_, err := add.Ask(ctx, n, id, q)
			return err
		},
		"tell": func(ctx context.Context, id string, q change) error { return add.Tell(ctx, n, id, q) },
		"transaction": func(ctx context.Context, id string, q change) error {
			return persistence.Transact(ctx, n, add.On(id, q, nil), add.On("bank", q, nil))
		},
	} {
		api.HandleFunc(m, "POST /"+kind+"/{id}", func(ctx context.Context, _ sharding.Router, id string, q change) (tally, error) {
			err := send(ctx, id, q)
			sum, _ := read.Ask(sharding.Live(ctx), n, id, struct{}{})
			if interrupt {
				err = errors.Join(err, errors.New("interrupted"))
			}
			return sum, err
		})

		sum := 0
		for i, who := range []string{"anna", "ben", "cleo"} {
			path, body := "/"+kind+"/"+kind, fmt.Sprintf(`{"by":%d}`, 1+i/2)
			sum += 1 + i/2
			interrupt = true
			request{"POST", path, asJSON, body, 500, ""}.send(t, m, as(who, keyHeader, "k")...)
			interrupt = false
			request{"POST", path, asJSON, body, 200, fmt.Sprintf(`{"n":%d}`, sum)}.send(t, m, as(who, keyHeader, "k")...)
		}
	}
}

// The alias of a command through the Router does not stop a tell through the node.
func TestTellThroughNodeAfterRouter(t *testing.T) {
	n := startNode(t)
	m := quietMux(n)
	api.HandleFunc(m, "POST /{id}", func(ctx context.Context, r sharding.Router, id string, q change) (tally, error) {
		_, err := add.Ask(ctx, r, id, q)
		return tally{}, errors.Join(err, add.Tell(ctx, n, id, change{By: 10}))
	})
	request{"POST", "/a", asJSON, `{"by":1}`, 200, ""}.send(t, m, keyHeader, "k")
	wantTallies(t, n, map[string]int{"a": 11})
}

// Release 14 records no note, so its command counts as a request's own only if that request has run before.
func TestCommandThroughNodeWithoutNote(t *testing.T) {
	n, interrupt := startNode(t), true
	m := quietMux(n)
	m.Caller = byToken
	api.HandleFunc(m, "POST /{id}", func(ctx context.Context, _ sharding.Router, id string, q change) (tally, error) {
		if interrupt {
			_, err := add.Ask(sharding.CommandID(t.Context(), "k"), n, id, q) //nolint:contextcheck // an unrelated context
			return tally{}, errors.Join(err, errors.New("interrupted"))
		}
		return add.Ask(ctx, n, id, q)
	})

	request{"POST", "/a", asJSON, `{"by":1}`, 500, ""}.send(t, m, as("anna", keyHeader, "k")...)
	interrupt = false
	for range 2 {
		request{"POST", "/a", asJSON, `{"by":1}`, 409, repeated}.send(t, m, as("ben", keyHeader, "k")...)
		request{"POST", "/a", asJSON, `{"by":1}`, 200, `{"n":1}`}.send(t, m, as("anna", keyHeader, "k")...)
	}
}
