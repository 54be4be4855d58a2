//go:build unix

package features

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net/http"
	"strconv"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// clientFeatures send the changes of an entity to clients.
func clientFeatures() []feature {
	return []feature{
		{"10 changes to streams", 100, func(w *world, n int) { follow(w, n, 1, openStream("/whole/a")) }},
		{"10 changes to sockets", 100, func(w *world, n int) { follow(w, n, 1, openSocket) }},
		{"10 changes of a map with keys, whole", 2000, func(w *world, n int) { follow(w, 1, n, openStream("/whole/a")) }},
		{"10 changes of a map with keys, patches", 2000, func(w *world, n int) { follow(w, 1, n, openStream("/patches/a")) }},
	}
}

// A client connects to a node, and returns a function that reads its next line or message.
type client func(w *world, addr string) (read func() ([]byte, error))

// follow adds keys to a map, and waits until all clients have seen each one.
func follow(w *world, clients, keys int, connect client) {
	t, take := newSeats()
	list := persistence.Query(t, "list", func(seats map[string]bool, _ struct{}) (map[string]bool, error) { return seats, nil })
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Handle(m, "GET /whole/{id}", list)
		api.Handle(m.With(api.Patches), "GET /patches/{id}", list)
		send := api.Latest(list, func(seats map[string]bool) map[string]bool { return seats })
		api.Socket(m, "GET /socket/{id}", api.SocketConfig[struct{}, struct{}, map[string]bool]{Send: send})
		return m
	}
	node := w.startCluster(holdfast.Config{Entities: []sharding.Entity{t}, HTTP: &holdfast.HTTP{Addr: "127.0.0.1:0", Handler: routes}})

	var all []func() ([]byte, error)
	add := func(n int) {
		total, err := take.Ask(w.Context(), node, "a", n)
		w.check(err)
		for len(all) < clients {
			all = append(all, connect(w, node.APIAddr()))
		}

		last := []byte("seat-" + strconv.Itoa(total-1) + `"`)
		for _, read := range all {
			for text := []byte(nil); !bytes.Contains(text, last); {
				text, err = read()
				w.check(err)
			}
		}
	}

	add(keys)
	w.measure(func() {
		for range 10 {
			add(1)
		}
	})
}

func openStream(path string) client {
	return func(w *world, addr string) func() ([]byte, error) {
		lines := bufio.NewReader(w.get(addr, path, "text/event-stream"))
		return func() ([]byte, error) { return lines.ReadBytes('\n') }
	}
}

func openSocket(w *world, addr string) func() ([]byte, error) {
	conn, _, err := websocket.Dial(w.Context(), "ws://"+addr+"/socket/a", nil) //nolint:bodyclose // the connection owns it
	w.check(err)
	w.Cleanup(func() { _ = conn.CloseNow() })
	return func() ([]byte, error) {
		_, text, err := conn.Read(context.Background())
		return text, err
	}
}

// get returns the body of a successful response. It is closed at the end of the measurement.
func (w *world) get(addr, path, accept string) io.Reader {
	r, err := http.NewRequestWithContext(w.Context(), http.MethodGet, "http://"+addr+path, http.NoBody)
	w.check(err)
	r.Header.Set("Accept", accept)
	r.Header.Set("Authorization", "Bearer "+token)
	resp, err := http.DefaultClient.Do(r)
	w.check(err)
	w.Cleanup(func() { _ = resp.Body.Close() })

	if resp.StatusCode != http.StatusOK {
		w.Fatalf("%s: got %s", path, resp.Status)
	}
	return resp.Body
}

func drain(r io.Reader) error { return errOf(io.Copy(io.Discard, r)) }
