package privacy_test

import (
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	gotoken "go/token"
	"go/types"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/coder/websocket"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/logtest"
	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/seal"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
	"github.com/holdfast-go/holdfast/workflow"
)

const (
	secret = "marked-secret@example.com"
	// bounce precedes the secret in the errors of the program. Holdfast may log those errors.
	bounce = "cannot reach "
	eve    = "acme/eve"
)

type person struct {
	Email  string      `json:"email"`
	Sealed seal.Sealed `json:"sealed,omitzero"`
}

// reference is a request that identifies a person by the full ID.
type reference struct {
	Person string `json:"person"`
}

// service passes a person's address through every feature.
type service struct {
	entities []sharding.Entity
	keys     *seal.Keys
	letters  *workflow.Type[person, string]
	speeches *workflow.Type[reference, bool]
	erase    sharding.Method[struct{}, struct{}]
	routes   func(m *api.Mux)
}

func newService() *service {
	s := &service{keys: seal.New(seal.InJournal(memory.New()), seal.Config{})}
	whole := func(p person) person { return p }
	people := persistence.NewType("person", func(_, p person) person { return p })
	people.Shards, people.SnapshotEvery = 1, 2
	register := persistence.Handle(people, "register", func(_, p person) ([]person, error) { return []person{p}, nil }, whole)
	read := persistence.Query(people, "read", func(p person, _ struct{}) (person, error) { return p, nil })
	taken := sharding.Reject("taken")
	reject := persistence.Handle(people, "reject", func(p person, _ struct{}) ([]person, error) { return nil, fmt.Errorf("%w: %s", taken, p.Email) }, whole)
	fail := persistence.Handle(people, "fail", func(p person, _ struct{}) ([]person, error) { return nil, errors.New(bounce + p.Email) }, whole)
	s.erase = persistence.Erase(people, "erase", func(person, struct{}) ([]person, error) { return []person{{}}, nil }, func(person) struct{} { return struct{}{} })
	persistence.Remind(people, func(p person) []persistence.Reminder {
		if p.Email == "" {
			return nil
		}
		return []persistence.Reminder{{Name: "greet", Key: p.Email, Due: time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)}}
	}, func(context.Context, persistence.Result[person], persistence.Reminder) ([]person, error) {
		return nil, nil
	})

	// An outbox is not erasable. It receives the address, but does not store it.
	outboxes := persistence.NewType("outbox", func(n, _ int) int { return n + 1 })
	post := persistence.Handle(outboxes, "post", func(int, string) ([]int, error) { return []int{1}, nil }, func(n int) int { return n })
	visits := sharding.NewType[int]("visit")
	visits.Remember = true
	visit := sharding.Handle(visits, "visit", func(n *int, _ struct{}) (int, error) { return *n, nil })
	// notify makes its caller store an intent after a query.
	notify := func(ctx context.Context, r sharding.Router, id string) (person, error) {
		p, err := read.Ask(ctx, r, id, struct{}{})
		if err == nil {
			_, err = post.Ask(ctx, r, id, p.Email)
		}
		return p, err
	}
	desks := persistence.NewType("desk", func(n, _ int) int { return n + 1 })
	forward := persistence.HandleResult(desks, "forward", func(ctx context.Context, _ persistence.Result[int], q reference) ([]int, error) {
		_, err := notify(ctx, sharding.RouterOf(ctx), q.Person)
		return []int{1}, err
	}, func(r persistence.Result[int]) int { return r.State })
	relay := persistence.QueryResult(desks, "relay", func(ctx context.Context, _ persistence.Result[int], q reference) (person, error) {
		return read.Ask(ctx, sharding.RouterOf(ctx), q.Person, struct{}{})
	})

	// notifyThroughDesk makes its caller store an intent after a query to an entity that is not erasable.
	notifyThroughDesk := func(ctx context.Context, r sharding.Router, q reference) (person, error) {
		p, err := relay.Ask(ctx, r, q.Person, q)
		if err == nil {
			_, err = post.Ask(ctx, r, q.Person, "")
		}
		return p, err
	}

	reply := workflow.Signal[person]("reply")
	drafts, printers := workflow.Stream[string]("drafts"), workflow.NewLimit("printers", func(string) int { return 1 })
	// A speech streams the address until it is erased.
	s.speeches = workflow.New("speech", func(ctx context.Context, w *workflow.Run, q reference) (bool, error) {
		return workflow.Step(ctx, w, "speak", func(ctx context.Context) (bool, error) {
			p, err := read.Ask(ctx, sharding.RouterOf(ctx), q.Person, struct{}{})
			if err = errors.Join(err, drafts.Write(ctx, p.Email)); err == nil {
				<-ctx.Done()
			}
			return false, errors.Join(err, ctx.Err())
		}, printers.For(q.Person))
	})
	s.letters = workflow.New("letter", func(ctx context.Context, w *workflow.Run, p person) (string, error) {
		if _, err := read.Ask(ctx, w, w.ID(), struct{}{}); err != nil {
			return "", err
		}
		return workflow.Step(ctx, w, "mail", func(ctx context.Context) (string, error) {
			_, err := notify(ctx, sharding.RouterOf(ctx), w.ID())
			return "", errors.Join(err, errors.New(bounce+p.Email))
		})
	})
	mailing := projection.React("mailing", people, projection.From(time.Time{}), func(ctx context.Context, r sharding.Router, e projection.Envelope[person]) error {
		if e.Entity != eve || e.Event.Email == "" {
			return nil
		}
		_, _ = notify(ctx, r, e.Entity)
		_, _ = notifyThroughDesk(ctx, r, reference{e.Entity})
		return errors.New(bounce + e.Event.Email)
	})
	view := projection.New(projection.Config[person, projection.NoTx]{
		Name: "count", Source: people, View: projection.Idempotent(nil),
		Handle: func(context.Context, projection.NoTx, projection.Envelope[person]) error { return nil },
	})
	yearly := schedule.New("yearly", "0 0 1 1 *", "UTC", func(ctx context.Context, r sharding.Router, _ time.Time) error {
		p, err := read.Ask(ctx, r, eve, struct{}{})
		if err == nil && p.Email != "" {
			err = errors.New(bounce + p.Email)
		}
		return err
	})
	// A clerk is a Proto.Actor actor. It reads a person directly, or asks the clerk that has the person's ID.
	var clerks *protoactor.Type
	clerks = protoactor.NewType("clerk", actor.PropsFromFunc(func(ctx actor.Context) {
		switch m := ctx.Message().(type) {
		case *wrapperspb.StringValue:
			p, _ := read.Ask(context.Background(), protoactor.Router(ctx), m.GetValue(), struct{}{})
			ctx.Respond(wrapperspb.String(p.Email))
		case *wrapperspb.BytesValue:
			id := string(m.GetValue())
			reply, _ := ctx.RequestFuture(clerks.PID(id), wrapperspb.String(id), sharding.DefaultTimeout).Result()
			email, _ := reply.(*wrapperspb.StringValue)
			ctx.Respond(wrapperspb.String(email.GetValue()))
		}
	}))
	askClerk := func(ctx context.Context, r sharding.Router, message proto.Message) (person, error) {
		reply, err := clerks.Request(ctx, r, api.CallerOf(ctx).Scope("front"), message)
		email, _ := reply.(*wrapperspb.StringValue)
		return person{Email: email.GetValue()}, err
	}
	s.entities = []sharding.Entity{people, outboxes, visits, desks, clerks, s.letters, s.speeches, printers, mailing, view, yearly}

	s.routes = func(m *api.Mux) {
		api.Handle(m, "PUT /people/{id}", register)
		api.Handle(m, "GET /people/{id}", read)
		api.Handle(m, "POST /people/{id}/reject", reject)
		api.Handle(m, "POST /people/{id}/fail", fail)
		api.Handle(m, "POST /visits/{id}", visit)
		api.Handle(m, "POST /desks/{id}", forward)
		api.Handle(m, "GET /desks/{id}", relay)
		api.Follow(m, "GET /people/{id}/events", api.Events(people, func(p person) any { return p }, func(e persistence.Recorded[person]) any { return e.Event }))
		api.Workflow(m, "/letters/{id}", s.letters)
		api.Workflow(m, "/speeches/{id}", s.speeches)
		api.Output(m, "GET /speeches/{id}/drafts", s.speeches, drafts)
		api.Socket(m, "GET /people/{id}/socket", api.SocketConfig[struct{}, string, person]{
			MessageID: func(in string) string { return in },
			Receive: func(ctx context.Context, r sharding.Router, _ string, _ struct{}, id string) (*person, error) {
				p, err := read.Ask(ctx, r, id, struct{}{})
				return &p, err
			},
		})
		api.Webhook(m, "POST /letters/{id}/replies", s.letters, reply)
		api.HandleFunc(m, "POST /notices", func(ctx context.Context, r sharding.Router, _ string, q reference) (person, error) {
			return notify(ctx, r, q.Person)
		})
		api.HandleFunc(m, "POST /relayed-notices", func(ctx context.Context, r sharding.Router, _ string, q reference) (person, error) {
			return notifyThroughDesk(ctx, r, q)
		})
		api.HandleFunc(m, "POST /inquiries", func(ctx context.Context, r sharding.Router, _ string, q reference) (person, error) {
			return askClerk(ctx, r, wrapperspb.String(q.Person))
		})
		api.HandleFunc(m, "POST /relayed-inquiries", func(ctx context.Context, r sharding.Router, _ string, q reference) (person, error) {
			return askClerk(ctx, r, wrapperspb.Bytes([]byte(q.Person)))
		})
		api.HandleFunc(m, "POST /failing-notices", func(ctx context.Context, r sharding.Router, _ string, q reference) (person, error) {
			p, _ := notify(ctx, r, q.Person)
			return p, fmt.Errorf("%w: %s", taken, p.Email)
		})
		api.HandleFunc(m, "POST /people/{id}/seal", func(ctx context.Context, r sharding.Router, id string, _ struct{}) (p person, err error) {
			if p, err = read.Ask(ctx, r, id, struct{}{}); err == nil {
				p.Sealed, err = seal.Seal(ctx, s.keys, id, p.Email)
			}
			if err == nil {
				err = persistence.Transact(ctx, r, post.On(id, p.Email, nil), register.On(id, p, &p))
			}
			return p, err
		})
	}
	return s
}

// apiRequests has a request for each route of the service, in the order in which they are first sent.
var apiRequests = []struct {
	operation, body string
	// status and reveals describe the first response to the owner: its status, and whether it has the secret.
	status  int
	reveals bool
}{
	{"PUT /people/{id}", `{"email":"` + secret + `"}`, 200, true},
	{"GET /people/{id}", "", 200, true},
	{"GET /people/{id}/events", "", 200, true},
	{"POST /people/{id}/reject", "", 409, true},
	{"POST /people/{id}/fail", "", 500, false},
	{"POST /people/{id}/seal", "", 200, true},
	{"POST /visits/{id}", "", 200, false},
	{"POST /desks/{id}", `{"person":"acme/eve"}`, 200, false},
	{"GET /desks/{id}?person=acme/eve", "", 200, true},
	{"POST /notices", `{"person":"acme/eve"}`, 200, true},
	{"POST /relayed-notices", `{"person":"acme/eve"}`, 200, true},
	{"POST /inquiries", `{"person":"acme/eve"}`, 200, true},
	{"POST /relayed-inquiries", `{"person":"acme/eve"}`, 200, true},
	{"POST /failing-notices", `{"person":"acme/eve"}`, 409, true},
	{"PUT /letters/{id}", `{"email":"` + secret + `"}`, 202, false},
	{"GET /letters/{id}", "", 202, false},
	{"POST /letters/{id}/replies", `{"email":"` + secret + `"}`, 204, false},
	{"PUT /speeches/{id}", `{"person":"acme/eve"}`, 202, false},
	{"GET /speeches/{id}", "", 202, false},
	{"GET /speeches/{id}/drafts", "", 200, true},
}

func sendAs(t *testing.T, base, tenant, id, operation, body string, header ...string) (int, string) {
	t.Helper()
	method, path, _ := strings.Cut(operation, " ")
	header = append(header, "Tenant", tenant, "Prefer", "wait=0", "Idempotency-Key", strings.NewReplacer(" ", "", "{id}", "").Replace(operation))
	if !strings.HasSuffix(path, "/letters/{id}") && !strings.HasSuffix(path, "/speeches/{id}") { // only workflows are not waited for
		header = append(header, "Prefer", "")
	}
	return send(t, method, base+strings.Replace(path, "{id}", id, 1), body, header...)
}

// askSocket requests the person through a socket, and returns the reply or the reason for closing.
func askSocket(t *testing.T, base, tenant string) string {
	t.Helper()
	conn, _, err := websocket.Dial(t.Context(), base+"/people/eve/socket", &websocket.DialOptions{HTTPHeader: http.Header{"Tenant": {tenant}}}) //nolint:bodyclose // Dial does
	if err != nil {
		t.Fatal(err)
	}
	defer conn.CloseNow() //nolint:errcheck // the server may have closed it
	if err := conn.Write(t.Context(), websocket.MessageText, []byte(eve)); err != nil {
		t.Fatal(err)
	}
	_, text, err := conn.Read(t.Context())
	return fmt.Sprint(string(text), err)
}

func TestSecretStaysConfinedAndIsErased(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the retries of a reaction in real time")
	}
	s, store, log := newService(), memory.New(), new(logtest.Buffer)
	logger := slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	n, _ := start(t, store, logger, s.entities...)
	m := api.New(n)
	m.Logger, m.Caller = logger, func(r *http.Request) (api.Caller, error) {
		return api.Caller{Tenant: r.Header.Get("Tenant"), User: "clerk"}, nil
	}
	s.routes(m)
	site := httptest.NewServer(m)
	defer site.Close()

	checkAPICoverage(t, site.URL)
	reveals := func(text string) bool { return len(persistencetest.Find(t, secret, strings.NewReader(text))) > 0 }
	operatorSees := func(path string) bool {
		_, body := send(t, "GET", "http://"+n.ManagementAddr()+path, "", "Authorization", "Bearer "+token)
		return reveals(body)
	}

	for _, q := range apiRequests {
		if status, body := sendAs(t, site.URL, "acme", "eve", q.operation, q.body); status != q.status || reveals(body) != q.reveals {
			t.Fatalf("%s: got %d %s, want %d and the secret: %v", q.operation, status, body, q.status, q.reveals)
		}
	}

	if !reveals(askSocket(t, site.URL, "acme")) || reveals(askSocket(t, site.URL, "globex")) {
		t.Error("a socket must reveal the secret to its tenant, and to no other")
	}
	run := fmt.Sprintf(`{"operation":"run","due":%q,"reason":"test"}`, time.Now().Add(-time.Hour).Format(time.RFC3339))
	waittest.Until(t, "the schedule accepts a manual run", func() bool {
		status, _ := send(t, "POST", "http://"+n.ManagementAddr()+"/cluster/schedules/yearly", run, "Authorization", "Bearer "+token)
		return status == http.StatusOK
	})
	for _, path := range []string{"/cluster/projections", "/cluster/reactions", "/cluster/schedules", "/workflows", "/workflows/letter/acme%2Feve"} {
		waittest.Until(t, "an operator sees the error at "+path, func() bool { return operatorSees(path) })
	}

	checkRecordCoverage(t, n, store, s.entities)

	for _, q := range managementRequests(t, n) {
		status, body := send(t, q.method, q.url, q.body)
		if reveals(body) || (!q.readOnly && status != http.StatusUnauthorized) {
			t.Errorf("%s %s without a token: got %d %s", q.method, q.url, status, body)
		}
		if q.readOnly {
			q.asOperator(t)
		}
	}

	for _, q := range apiRequests {
		for _, id := range []string{"eve", "acme%2Feve", "..%2Facme%2Feve"} {
			for _, accept := range []string{"application/json", "text/event-stream"} {
				_, body := sendAs(t, site.URL, "globex", id, q.operation, strings.ReplaceAll(q.body, secret, "other"), "Accept", accept)
				if reveals(body) {
					t.Errorf("%s with the ID %s as another tenant: got %s", q.operation, id, body)
				}
			}
		}
	}

	_, err := s.erase.Ask(t.Context(), n, eve, struct{}{})
	if err = errors.Join(err, s.letters.Erase(t.Context(), n, eve, secret), s.speeches.Erase(t.Context(), n, eve, ""), s.keys.Erase(t.Context(), eve)); err != nil {
		t.Fatal(err)
	}
	// The workflow is deleted when it has returned, and the errors of the reaction and the schedule at their
	// next attempts.
	var left []string
	defer func() {
		if len(left) > 0 {
			t.Errorf("after the erasure, the secret is in %q", left)
		}
	}()

	waittest.Until(t, "the store no longer has the secret", func() bool {
		left = persistencetest.Find(t, secret, store)
		return len(left) == 0
	})
	for _, q := range apiRequests {
		if q.operation == "PUT /letters/{id}" || q.operation == "PUT /speeches/{id}" { // it has no key, and would start a new workflow
			continue
		}
		if _, body := sendAs(t, site.URL, "acme", "eve", q.operation, q.body); reveals(body) {
			t.Errorf("%s after the erasure: got %s", q.operation, body)
		}
	}

	left = persistencetest.Find(t, secret, store)
	for _, q := range managementRequests(t, n) {
		// Like the log, the list of past problems keeps the program's errors.
		if _, body := send(t, q.method, q.url, q.body, "Authorization", map[bool]string{true: "Bearer " + token}[q.readOnly]); reveals(body) && !strings.HasSuffix(q.url, "/problems") {
			t.Errorf("%s %s after the erasure: got %s", q.method, q.url, body)
		}
	}

	for line := range strings.Lines(log.String()) {
		if reveals(strings.ReplaceAll(line, bounce+secret, "")) {
			t.Errorf("the log has the secret outside an error of the program: %s", line)
		}
	}
}

// checkAPICoverage fails if package api has a kind of route that the service lacks, or the service has a
// route without a request.
func checkAPICoverage(t *testing.T, base string) {
	t.Helper()
	files, _ := filepath.Glob("../../../../api/*.go")
	var kinds []string
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(gotoken.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.IsExported() && f.Type.Params.NumFields() > 0 && types.ExprString(f.Type.Params.List[0].Type) == "*Mux" {
				kinds = append(kinds, f.Name.Name)
			}
		}
	}

	slices.Sort(kinds)
	if covered := []string{"Follow", "Handle", "HandleFunc", "Output", "Socket", "Webhook", "Workflow"}; !slices.Equal(kinds, covered) {
		t.Errorf("package api adds routes with %q, but the service uses %q", kinds, covered)
	}
	requested := map[string]bool{}
	for _, q := range apiRequests {
		operation, _, _ := strings.Cut(q.operation, "?")
		requested[operation] = true
	}

	for _, operation := range operations(t, base) {
		if !requested[operation] {
			t.Errorf("there is no request for %s", operation)
		}
	}
}

// checkRecordCoverage compares the store with the declarations of package record. The service must have
// written each kind of stream that can contain more than bookkeeping, and the secret must be in exactly the
// kinds that can contain user data.
func checkRecordCoverage(t *testing.T, n *holdfast.Node, store *memory.Store, entities []sharding.Entity) {
	t.Helper()
	var written, hasSecret [record.Kinds]bool
	waittest.Until(t, "the service has written each kind of record", func() bool {
		for next, more := journal.Cursor(""), true; more; {
			page, err := store.ListStreams(t.Context(), next, 0)
			if err != nil {
				t.Fatal(err)
			}
			for _, st := range page.Streams {
				kind, _ := record.Of(st.Type)
				if kind == record.Entity && !slices.ContainsFunc(entities, func(e sharding.Entity) bool { return e.Definition().Name == st.Type }) {
					t.Fatalf("package record does not declare the streams of type %q", st.Type)
				}
				written[kind] = true
			}
			next, more = page.Next, page.More
		}

		for kind := range record.Kinds {
			if !written[kind] && kind.Describe().Content != record.Bookkeeping {
				return false
			}
		}
		return true
	})
	for _, place := range persistencetest.Find(t, secret, n.Journal()) {
		entityType, _, _ := strings.Cut(place, "/")
		kind, _ := record.Of(entityType)
		hasSecret[kind] = true
	}

	for kind := range record.Kinds {
		if d := kind.Describe(); hasSecret[kind] != (d.Content == record.UserData) {
			t.Errorf("the secret is in a stream of the kind %q: got %v, want the opposite", d.Name, hasSecret[kind])
		}
	}
}
