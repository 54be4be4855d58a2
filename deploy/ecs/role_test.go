//go:build dynamodb

package ecs_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/ecslab/template"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/dynamodb"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	region  = "eu-central-1"
	account = "123456789012"
	token   = "the-operator-token"
)

// stack is what a template says when it is deployed with a table.
func stack(t *testing.T, file, table string) *template.Stack {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	s, err := template.Load(text, template.Input{
		Parameters: map[string]string{"Image": "image:1", "Vpc": "vpc-1", "Subnets": "subnet-1", "Table": table},
		Region:     region, Account: account,
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// iam stands before DynamoDB and refuses what a role does not allow, as IAM does.
type iam struct {
	role template.Role
	next http.Handler

	mu           sync.Mutex
	used, denied map[string]int
}

// guard returns the endpoint of DynamoDB as tasks of a role see it.
func guard(t *testing.T, role template.Role) (*iam, string) {
	t.Helper()
	endpoint := os.Getenv("HOLDFAST_DYNAMODB_ENDPOINT")
	if !strings.HasPrefix(endpoint, "http://127.0.0.1:") {
		t.Fatal("HOLDFAST_DYNAMODB_ENDPOINT must be that of an emulator on this machine: run '.ci/run journals'")
	}
	to, err := url.Parse(endpoint)
	if err != nil {
		t.Fatal(err)
	}
	next := httputil.NewSingleHostReverseProxy(to)
	next.ErrorLog = log.New(io.Discard, "", 0) // a client may give a request up
	g := &iam{role: role, next: next, used: map[string]int{}, denied: map[string]int{}}
	server := httptest.NewServer(g)
	t.Cleanup(server.Close)
	return g, server.URL
}

// uses are the actions that a request needs, each with its resource. A transaction needs
// those of what it consists of.
func uses(operation string, body []byte) ([][2]string, error) {
	type part struct{ TableName, IndexName string }
	var in struct {
		part
		RequestItems  map[string]any
		TransactItems []map[string]part
	}
	if err := json.Unmarshal(body, &in); err != nil {
		return nil, err
	}

	need := func(action string, p part) [2]string {
		arn := "arn:aws:dynamodb:" + region + ":" + account + ":table/" + p.TableName
		if p.IndexName != "" {
			arn += "/index/" + p.IndexName
		}
		return [2]string{"dynamodb:" + action, arn}
	}
	var all [][2]string
	for table := range in.RequestItems {
		all = append(all, need(operation, part{TableName: table}))
	}

	for _, item := range in.TransactItems {
		for kind, p := range item {
			all = append(all, need(map[string]string{"ConditionCheck": "ConditionCheckItem"}[kind]+map[string]string{
				"Put": "PutItem", "Update": "UpdateItem", "Delete": "DeleteItem", "Get": "GetItem",
			}[kind], p))
		}
	}

	if len(all) == 0 {
		all = append(all, need(operation, in.part))
	}
	return all, nil
}

// ServeHTTP implements [http.Handler].
func (g *iam) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, operation, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the client is gone
	}

	need, err := uses(operation, body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	g.mu.Lock()
	for _, n := range need {
		if !g.role.Allows(n[0], n[1]) {
			g.denied[n[0]+" on "+n[1]]++
			g.mu.Unlock()
			w.Header().Set("Content-Type", "application/x-amz-json-1.0")
			w.WriteHeader(http.StatusBadRequest)
			_, _ = fmt.Fprintf(w, `{"__type":"com.amazon.coral.service#AccessDeniedException","Message":"User: arn:aws:sts::%s:assumed-role/TaskRole/1 is not authorized to perform: %s on resource: %s because no identity-based policy allows the %[2]s action"}`, account, n[0], n[1])
			return
		}
		g.used[n[0]]++
	}
	g.mu.Unlock()
	r.Body = io.NopCloser(bytes.NewReader(body))
	g.next.ServeHTTP(w, r)
}

// enough wants nothing denied.
func (g *iam) enough(t *testing.T) {
	t.Helper()
	g.mu.Lock()
	defer g.mu.Unlock()
	t.Logf("used: %v", g.used)
	if len(g.denied) > 0 {
		t.Errorf("denied: %v", g.denied)
	}
}

// exact wants every action of the role used, too.
func (g *iam) exact(t *testing.T) {
	t.Helper()
	g.enough(t)
	g.used["dynamodb:ConditionCheckItem"]++ // for persistence.Transact, which dynalite cannot run
	if used, allowed := slices.Sorted(maps.Keys(g.used)), g.role.Actions("dynamodb"); !slices.Equal(used, allowed) {
		t.Errorf("the role allows %v, and what is used is %v", allowed, used)
	}
}

// node is a program that runs as the only node of its cluster.
type node struct {
	api, management string
	cmd             *exec.Cmd
	log             bytes.Buffer
}

func start(t *testing.T, program, store string, args ...string) *node {
	t.Helper()
	addrs := porttest.Addrs(t, 3)
	n := &node{api: "http://" + addrs[0], management: "http://" + addrs[1]}
	n.cmd = exec.CommandContext(context.WithoutCancel(t.Context()), program, append([]string{
		"serve", "--api-addr", addrs[0], "--management-addr", addrs[1], "--cluster-addr", addrs[2], "--advertise", "127.0.0.1",
		"--data", t.TempDir(), "--store", store, "--stable-margin", "0s", "--drain-idle", "0s",
		"--management-token", token,
	}, args...)...)
	n.cmd.Env = append(os.Environ(), "AWS_EC2_METADATA_DISABLED=true", "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test")
	n.cmd.Stdout, n.cmd.Stderr = &n.log, &n.log
	if err := n.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return n
}

// stop ends a node and shows its log if the test failed.
func (n *node) stop(t *testing.T) {
	t.Helper()
	if err := n.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Error(err)
	}
	if err := n.cmd.Wait(); err != nil || t.Failed() {
		t.Errorf("the node ended with %v:\n%s", err, &n.log)
	}
}

// request sends a request until its answer has what is wanted, as long as the test may wait.
func request(t *testing.T, method, location, body, want string) string {
	t.Helper()
	last := ""
	for deadline := time.Now().Add(waittest.Limit(t)); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		req, err := http.NewRequestWithContext(t.Context(), method, location, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		for k, v := range map[string]string{"X-Tenant-Id": "tenant-a", "Idempotency-Key": "1", "Content-Type": "application/json"} {
			req.Header.Set(k, v)
		}
		if strings.HasPrefix(req.URL.Path, "/cluster/") {
			req.Header.Set("Authorization", "Bearer "+token)
		}

		res, err := http.DefaultClient.Do(req)
		if err != nil {
			last = err.Error()
			continue
		}

		answer, err := io.ReadAll(res.Body)
		_ = res.Body.Close()
		last = fmt.Sprint(res.StatusCode, " ", string(answer))
		if err == nil && strings.Contains(last, want) {
			return string(answer)
		}
	}
	t.Errorf("%s %s: got %s, want %s", method, location, last, want)
	return ""
}

// table makes a table as an administrator does, and returns the URL of the store by an endpoint.
func table(t *testing.T, program string) (name string, store func(endpoint string) string) {
	t.Helper()
	name = "role" + strconv.FormatUint(rand.Uint64(), 36)
	store = func(endpoint string) string {
		return "dynamodb://" + name + "?region=" + region + "&endpoint=" + endpoint
	}
	cmd := exec.CommandContext(t.Context(), program, "create-table", store(os.Getenv("HOLDFAST_DYNAMODB_ENDPOINT")))
	cmd.Env = append(os.Environ(), "AWS_EC2_METADATA_DISABLED=true", "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("create-table: %v\n%s", err, out)
	}
	return name, store
}

// The first node of a bank on an empty table, then accounts, a remittance, which is a
// workflow, and a statement, which is a view.
func TestBankRoleMatchesUsedActions(t *testing.T) {
	t.Parallel()
	bank := buildtest.Program(t, "cmd/demo-bank")
	name, store := table(t, bank)
	role, endpoint := guard(t, stack(t, "service.yaml", name).Role)
	n := start(t, bank, store(endpoint))
	defer role.exact(t)
	defer n.stop(t)

	request(t, http.MethodGet, n.management+"/ready", "", "200")
	request(t, http.MethodPost, n.api+"/accounts/1/deposit", `{"amount": 100}`, `"balance":100`)
	request(t, http.MethodPut, n.api+"/remittance/r1", `{"sourceAccountNo": "1", "destinationAccountNo": "2", "amount": 40}`, "200")
	request(t, http.MethodGet, n.api+"/accounts/2/transactions", "", `"source":"view"`)
	request(t, http.MethodGet, n.api+"/accounts/2/transactions", "", `"amount":40`)
	request(t, http.MethodGet, n.management+"/cluster/entities?type=account&limit=1000", "", "200 ")

	// check-store needs only the permissions to read.
	var reader template.Role
	for _, s := range role.role {
		s.Action = slices.DeleteFunc(slices.Clone(s.Action), func(action string) bool {
			return !regexp.MustCompile(`^dynamodb:(Describe|GetItem|Query|Scan)`).MatchString(action)
		})
		reader = append(reader, s)
	}

	reading, readOnly := guard(t, reader)
	check := exec.CommandContext(t.Context(), bank, "check-store", "--setup", "--store", store(readOnly))
	check.Env = n.cmd.Env
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("check-store: %v\n%s", err, out)
	}

	reading.enough(t)

	// The table is that of one cluster, which a node finds out by its role, too.
	other := start(t, bank, store(endpoint), "--cluster", "staging")
	if err := other.cmd.Wait(); err == nil || !strings.Contains(other.log.String(), "belongs to cluster demo-bank") {
		t.Errorf("another cluster on the table: got %v, want it refused:\n%s", err, &other.log)
	}
}

func TestChatRoleMatchesUsedActions(t *testing.T) {
	t.Parallel()
	chat := buildtest.Program(t, "cmd/demo-chat")
	name, store := table(t, buildtest.Program(t, "cmd/demo-bank"))
	role, endpoint := guard(t, stack(t, "chat.yaml", name).Role)
	n := start(t, chat, store(endpoint), "--token-secret", strings.Repeat("secret", 10))
	defer role.exact(t)
	defer n.stop(t)

	request(t, http.MethodGet, n.management+"/ready", "", "200")
	var login struct{ Token string }
	if err := json.Unmarshal([]byte(request(t, http.MethodPost, n.api+"/join", `{"name": "anna"}`, "200")), &login); err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()
	ws, _, err := websocket.Dial(ctx, strings.Replace(n.api, "http", "ws", 1)+"/ws", nil) //nolint:bodyclose // the library closes it
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ws.CloseNow() }()

	for _, step := range []struct {
		say  map[string]any
		want string
	}{
		{map[string]any{"type": "hello", "token": login.Token, "protocol": 1}, "welcome"},
		{map[string]any{"type": "join", "room": "lobby"}, "joined"},
		{map[string]any{"type": "say", "room": "lobby", "id": "1", "text": "hello"}, "said"},
		{map[string]any{"type": "history", "room": "lobby", "before": 100}, "history"},
	} {
		if err := wsjson.Write(ctx, ws, step.say); err != nil {
			t.Fatal(err)
		}
		for got := ""; got != step.want; {
			var answer struct{ Type, Code string }
			if err := wsjson.Read(ctx, ws, &answer); err != nil || answer.Type == "error" {
				t.Fatalf("%v: got %+v, %v, want %s", step.say, answer, err, step.want)
			}
			got = answer.Type
		}
	}
	request(t, http.MethodGet, n.management+"/cluster/entities?type=room&limit=1000", "", "lobby")
}

type person struct{ Email string }

// A program of one's own, deployed as the bank is, erases an entity.
func TestErasingNeedsNoMoreThanTheRoleAllows(t *testing.T) {
	name, store := table(t, buildtest.Program(t, "cmd/demo-bank"))
	role, endpoint := guard(t, stack(t, "service.yaml", name).Role)
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	cfg, err := dynamodb.ParseURL(store(endpoint))
	if err != nil {
		t.Fatal(err)
	}

	journal, err := dynamodb.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	people := persistence.NewType("person", func(_, now person) person { return now })
	move := persistence.Handle(people, "move", func(_ person, to string) ([]person, error) { return []person{{to}}, nil }, func(p person) string { return p.Email })
	erase := persistence.Erase(people, "erase", func(person, struct{}) ([]person, error) { return []person{{}}, nil }, func(person) struct{} { return struct{}{} })
	n, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "people", Journal: journal, Entities: []sharding.Entity{people}, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := move.Ask(sharding.CommandID(t.Context(), "1"), n, "17", "anna@example.com"); err != nil {
		t.Error(err)
	}
	if _, err := erase.Ask(sharding.CommandID(t.Context(), "2"), n, "17", struct{}{}); err != nil {
		t.Error(err)
	}
	if gone, err := people.Erased(t.Context(), journal, "17"); err != nil || !gone {
		t.Errorf("got erased %v, %v", gone, err)
	}
	if err := n.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
	if err := journal.Close(); err != nil {
		t.Error(err)
	}
	role.enough(t)
}

// The policy that dynamodb.yaml makes for other programs is that of the demos.
func TestTemplatesShareJournalPolicy(t *testing.T) {
	want := stack(t, "service.yaml", "bank").Role.Actions("dynamodb")
	text, err := os.ReadFile("dynamodb.yaml")
	if err != nil {
		t.Fatal(err)
	}
	got := regexp.MustCompile(`dynamodb:[A-Z]\w+`).FindAllString(string(text), -1)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("dynamodb.yaml allows %v, service.yaml %v", got, want)
	}
}
