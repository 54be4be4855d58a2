package protobuf_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	pb "github.com/holdfast-go/holdfast/internal/dev/testutil/testpb"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

func newEcho[M any](t *persistence.Type[*pb.Opaque, *pb.Opaque], name string) sharding.Method[M, M] {
	return persistence.Query(t, name, func(_ *pb.Opaque, m M) (M, error) { return m, nil })
}

func newHTTPService() holdfasttest.Config {
	rides, store, get := newRides("ride", returnState[*pb.Opaque])
	opaque, hybrid, open := newEcho[*pb.Opaque](rides, "opaque"), newEcho[*pb.Hybrid](rides, "hybrid"), newEcho[*pb.Order](rides, "open")

	type wrapped = sharding.Binary[*pb.Opaque]
	list := persistence.Query(rides, "list", func(m *pb.Opaque, _ struct{}) ([]api.Numbered[wrapped], error) {
		return []api.Numbered[wrapped]{{N: 1, Message: wrapped{M: m}}}, nil
	})

	paid := workflow.Signal[*pb.Opaque]("paid")
	trips := workflow.New("trip", func(ctx context.Context, w *workflow.Run, _ *pb.Opaque) (*pb.Opaque, error) {
		if _, err := paid.Receive(ctx, w, time.Hour); err != nil {
			return nil, err
		}
		return paid.Receive(ctx, w, time.Hour)
	})

	return holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{rides, trips}, Handler: func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Handle(m, "POST /rides/{id}", store)
		api.Handle(m, "POST /rides/{id}/{rider_name}", store)
		api.Handle(m, "GET /rides/{id}", get)
		api.Handle(m, "GET /opaque/{id}", opaque)
		api.Handle(m, "POST /hybrid/{id}", hybrid)
		api.Handle(m, "POST /open/{id}", open)
		api.Workflow(m, "/trips/{riderName}/{id}", trips)
		api.Webhook(m, "POST /paid/{id}", trips, paid)
		api.Socket(m, "GET /list/{id}", api.SocketConfig[struct{}, struct{}, wrapped]{Send: list})
		api.Socket(m, "GET /socket/{id}", api.SocketConfig[struct{}, *pb.Opaque, *pb.Opaque]{
			Send: api.Latest(get, returnState),
			Receive: func(_ context.Context, _ sharding.Router, _ string, _ struct{}, in *pb.Opaque) (**pb.Opaque, error) {
				return &in, nil
			},
		})
		return m
	}}
}

func sendRequest(c *holdfasttest.Cluster, route, body string) (status int, text string) {
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(c.Context(), method, "http://service"+path, strings.NewReader(body))
	if err != nil {
		c.Fatal(err)
	}

	req.Header.Set("Content-Type", "application/x-www-form-urlencoded") // as curl does

	resp, err := c.Client().Do(req)
	if err != nil {
		c.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()

	all, err := io.ReadAll(resp.Body)
	if err != nil {
		c.Fatal(err)
	}
	return resp.StatusCode, string(all)
}

func TestMessagesOverHTTP(t *testing.T) {
	holdfasttest.Run(t, newHTTPService(), func(c *holdfasttest.Cluster) {
		for _, tt := range []struct {
			route, body string
			status      int
			want        string
		}{
			{"POST /rides/a", `{"riderName":"r","cents":0,"next":{"seats":2}}`, 200, `{"riderName":"r","cents":"0","next":{"seats":2}}`},
			{"POST /rides/a", `{"rider_name":"r"}`, 200, `{"riderName":"r"}`},
			{"POST /rides/a", `seats=2&cents=5`, 200, `{"cents":"5","seats":2}`},
			{"POST /rides/a", ``, 200, `{}`},
			{"POST /rides/a", `cents=&seats=&due=`, 200, `{}`},
			{"POST /rides/a", `cents=+9007199254740993`, 200, `{"cents":"9007199254740993"}`},
			{"POST /rides/a", `{"XXX_raceDetectHookData":{},"XXX_presence":[0]}`, 200, `{}`},
			{"POST /rides/a", `{"XXX_presence":[0],"Sets":2}`, 422, `field-unknown`},
			{"POST /rides/a", `{"sets":2}`, 422, `field-unknown`},
			{"POST /rides/a", `{"cents":"many"}`, 422, `"field":"cents"`},
			{"POST /rides/a", `{"cents"`, 400, `JSON`},
			{"POST /rides/a/r", `{"seats":2}`, 200, `{"riderName":"r","seats":2}`},
			{"POST /rides/a/r", `{"riderName":"other"}`, 422, `field-twice`},
			{"POST /rides/a/r", `riderName=other`, 422, `duplicate`},
			{"GET /opaque/a?rider_name=r&tags=x&tags=y&due=2030-01-02T03:04:05Z", ``, 200, `{"riderName":"r","tags":["x","y"],"due":"2030-01-02T03:04:05Z"}`},
			{"POST /hybrid/a", `{"rider_name":"r","cents":5}`, 200, `{"rider_name":"r","cents":5}`},
			{"POST /open/a", `{"cents":5,"level":1}`, 200, `{"cents":5,"level":1,"Payment":null}`},
			{"PUT /trips/r/a", `{"seats":2}`, 202, `waiting`},
			{"POST /paid/a", `cents=1`, 204, ``},
			{"POST /paid/a", `{"cents":1}`, 204, ``}, // a repeat
			{"POST /paid/a", `cents=2`, 204, ``},
			{"GET /trips/r/a", ``, 200, `{"cents":"2"}`},
			{"GET /trips/other/a", ``, 404, ``},
			{"GET /openapi.json", ``, 200, `"riderName":{`},
		} {
			if status, got := sendRequest(c, tt.route, tt.body); status != tt.status || !strings.Contains(got, tt.want) || strings.Contains(got, "XXX") {
				c.Errorf("%s %s: got %d %s, want %d %s", tt.route, tt.body, status, got, tt.status, tt.want)
			}
		}
	})
}

func TestOpaqueStreamsAndSockets(t *testing.T) {
	const stored, sent = `{"cents":"5"}`, `{"riderName":"r"}`
	holdfasttest.Run(t, newHTTPService(), func(c *holdfasttest.Cluster) {
		sendRequest(c, "POST /rides/a", stored)
		follower := c.Follow("/rides/a")
		defer follower.Close()
		follower.Await(func(e holdfasttest.Event) bool { return e.Data == stored })

		for path, wanted := range map[string][]string{"/list/a": {stored}, "/socket/a": {stored, sent}} {
			conn, _, err := websocket.Dial(c.Context(), "ws://service"+path, &websocket.DialOptions{HTTPClient: c.Client()}) //nolint:bodyclose // conn owns it
			if err != nil {
				c.Fatal(err)
			}

			for _, want := range wanted {
				if want == sent {
					_ = conn.Write(c.Context(), websocket.MessageText, []byte(sent)) // Read reports a failure
				}
				if _, got, err := conn.Read(c.Context()); string(got) != want {
					c.Errorf("%s: got %s and %v, want %s", path, got, err, want)
				}
			}
			_ = conn.CloseNow()
		}
	})
}
