package httpapi_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/httpapi"
)

func TestStuckEntitiesAreShownAndFreed(t *testing.T) {
	stuck := httpapi.StuckEntity{Type: "room/chat", ID: "tenant-a/42", Shard: 0, Method: "add", ForMs: 61_200, Waiting: 3}
	var freed []string
	base, health := management(t, func(c *httpapi.Config) {
		c.Operator, c.Access = &fakeOperator{}, httpapi.Access{Tokens: []string{tokenA}}
		c.Stuck = func() []httpapi.StuckEntity { return []httpapi.StuckEntity{stuck} }
		c.Free = func(_ context.Context, entityType, id string, dryRun bool) (httpapi.StuckEntity, error) {
			freed = append(freed, fmt.Sprintf("%s %s %v", entityType, id, dryRun))
			if id == "fine" {
				return httpapi.StuckEntity{}, &httpapi.Problem{Status: 409, Code: "order-refused", Detail: "it is not stuck"}
			}
			return stuck, nil
		}
	})
	c := client(t)
	for _, path := range []string{"/cluster/entities/stuck", "/cluster/shards/room%2Fchat/0/why"} {
		if _, body, _ := get(t, c, base+path); strings.Contains(body, stuck.ID) || !strings.Contains(body, "requires a management token") {
			t.Errorf("%s without a token: got %s, want no ID", path, body)
		}
	}

	status, body, _ := call(t, c, "GET", base+"/cluster/entities/stuck", "", "Authorization", "Bearer "+tokenA)
	want := `{"type":"room/chat","id":"tenant-a/42","shard":0,"method":"add","forMs":61200,"waiting":3}`
	if status != 200 || !strings.Contains(compact(t, body), want) {
		t.Errorf("got %d %s, want %s", status, body, want)
	}
	_, body, _ = call(t, c, "GET", base+"/cluster/shards/room%2Fchat/0/why", "", "Authorization", "Bearer "+tokenA)
	if !strings.Contains(body, "room/chat/tenant-a/42 has been in method add for 1m1s, and 3 calls wait for it") {
		t.Errorf("got %s, want why to name the entity", body)
	}

	for _, tt := range []struct {
		path, body string
		status     int
		want       string
	}{
		{"room%2Fchat/tenant-a%2F42", "operation=free", 200, `"order":"free-entity","dryRun":false`},
		{"room%2Fchat/tenant-a%2F42?dry-run=true", "operation=free", 200, "has been in method add"},
		{"account/fine", "operation=free", 409, "it is not stuck"},
		{"acount/fine", "operation=free", 404, "entity-type-unknown"},
		{"account/fine", "operation=free&node=a", 422, "takes no node"},
		{"account/fine", "operation=delete", 400, "operation-unknown"},
	} {
		status, body, _ := call(t, c, http.MethodPut, base+"/cluster/entities/"+tt.path, tt.body, "Authorization", "Bearer "+tokenA, "Content-Type", "application/x-www-form-urlencoded")
		if status != tt.status || !strings.Contains(compact(t, body), tt.want) {
			t.Errorf("%s %s: got %d %s, want %d %s", tt.path, tt.body, status, body, tt.status, tt.want)
		}
	}

	if got, want := strings.Join(freed, "; "), "room/chat tenant-a/42 false; room/chat tenant-a/42 true; account fine false"; got != want {
		t.Errorf("got the orders %s, want %s", got, want)
	}
	if status, body, _ := call(t, c, http.MethodPut, base+"/cluster/entities/account/a", "operation=free"); status != 401 {
		t.Errorf("without a token got %d %s, want 401", status, body)
	}

	add(t, health, httpapi.Ready, "entities", func(context.Context) error { return httpapi.Note("1 stuck") })
	if status, body, _ := get(t, c, base+"/ready"); status != 200 || !strings.Contains(compact(t, body), `{"status":"ok","reasons":[],"notes":[{"check":"entities","message":"1 stuck"`) {
		t.Errorf("got %d %s, want a note and a node that is ready", status, body)
	}
}
