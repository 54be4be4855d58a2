//go:build dynamodb

package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/dynamodb"
)

func TestReadingLeavesDynamoDBUnchanged(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "emulator")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "emulator")
	emulator, err := url.ParseRequestURI(os.Getenv("HOLDFAST_DYNAMODB_ENDPOINT"))
	mustSucceed(t, err)
	var writes atomic.Int64
	forward, isWrite := httputil.NewSingleHostReverseProxy(emulator), regexp.MustCompile("Put|Update|Delete|Write|Create")
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isWrite.MatchString(r.Header.Get("X-Amz-Target")) {
			writes.Add(1)
		}
		forward.ServeHTTP(w, r)
	}))
	defer proxy.Close()

	store := fmt.Sprintf("dynamodb://reading%d?region=eu-central-1&endpoint=%s", time.Now().UnixNano(), proxy.URL)
	cfg, err := dynamodb.ParseURL(store)
	mustSucceed(t, err)
	_, err = dynamodb.CreateTable(t.Context(), cfg, dynamodb.Capacity{})
	mustSucceed(t, err)
	written := func() string { return fmt.Sprint(writes.Load()) }
	checkReading(t, store, true, written)
	if code, got := output("journal import " + release1 + "bank.jsonl " + store); code != 0 {
		t.Fatal(got)
	}

	// One slice gets a stored order, followed by more pending items than one page of the index has.
	s, err := dynamodb.Open(t.Context(), cfg)
	mustSucceed(t, err)
	st := journal.Stream{Shard: journal.Shard{Type: "meter"}, ID: "1"}
	token, err := s.Claim(t.Context(), st.Shard, 9, 1, "node")
	mustSucceed(t, err)
	for n := range uint64(230) {
		a := journal.Append{Stream: st, Token: token, Expected: n, Time: time.Now(), Events: []journal.Event{{Type: "read", Version: 1, Payload: []byte("1")}}}
		mustSucceed(t, s.Append(t.Context(), []journal.Append{a})[0].Err)
		if n == 5 {
			_, err = s.Tail(t.Context(), st.Slice(), "", 0)
			mustSucceed(t, err)
		}
	}
	mustSucceed(t, s.Close())
	checkReading(t, store, false, written)
}
