package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
)

// This file stands in for the firmware of real chargers. Only the dev command and the tests use it.

const maxWatts = 11_000

// client has the address of the backend and the credentials for it.
type client struct {
	web        *http.Client
	url, token string
}

func (c client) header() http.Header { return http.Header{"Authorization": {"Bearer " + c.token}} }

// call sends a request and decodes the response. It ignores conflicts, because an earlier run may have
// registered the chargers.
func (c client) call(ctx context.Context, method, path, body string, reply any) error {
	r, err := http.NewRequestWithContext(ctx, method, c.url+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Header = c.header()
	resp, err := c.web.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusConflict {
		return fmt.Errorf("%s %s: %s", method, path, resp.Status)
	}
	return json.NewDecoder(resp.Body).Decode(reply)
}

// simulateFleet registers four chargers at one site, and runs them until ctx is done.
func simulateFleet(ctx context.Context, backend client) error {
	if err := backend.call(ctx, http.MethodPut, "/sites/depot/budget", "24000", &none{}); err != nil {
		return err
	}
	var devices []*device
	for i := range 4 {
		name, c := fmt.Sprint("simulated-", i+1), Charger{}
		if err := backend.call(ctx, http.MethodPut, "/chargers/"+name, `{"site":"depot"}`, &none{}); err != nil {
			return err
		}
		if err := backend.call(ctx, http.MethodGet, "/chargers/"+name, "", &c); err != nil {
			return err
		}
		devices = append(devices, &device{client: backend, name: name, session: c.Session.N, charging: c.Charging, sessionSeconds: 30 + 7*i})
	}

	var running sync.WaitGroup
	for _, d := range devices {
		running.Go(func() { d.run(ctx) })
	}
	running.Wait()
	return nil
}

// device is a simulated charger.
type device struct {
	client

	name string
	// sessionSeconds is the duration of a charging session. If it is zero, no car arrives.
	sessionSeconds int
	// observe is called when a command starts and when it is done. Optional.
	observe func(c Command, done bool)

	unconfirmed              []Report
	command                  Command // the latest one
	limit, download          int
	charging                 bool
	session, seconds, joules int
}

// run keeps the device connected until ctx is done.
func (d *device) run(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		d.connect(ctx, tick.C)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// connect returns when the connection has failed.
func (d *device) connect(ctx context.Context, tick <-chan time.Time) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watchdog := time.AfterFunc(40*time.Second, cancel) // the backend pings every 25 s
	defer watchdog.Stop()
	conn, _, err := websocket.Dial(ctx, d.url+"/chargers/"+d.name+"/socket", &websocket.DialOptions{ //nolint:bodyclose // Dial does
		HTTPClient: d.web, HTTPHeader: d.header(), Subprotocols: []string{subprotocol},
		OnPingReceived: func(context.Context, []byte) bool { return watchdog.Reset(40 * time.Second) },
	})
	if err != nil {
		return
	}
	defer conn.CloseNow() //nolint:errcheck // the connection has already failed

	notices := make(chan Notice)
	go func() {
		defer cancel()
		for n := (Notice{}); wsjson.Read(ctx, conn, &n) == nil; n = (Notice{}) {
			select {
			case notices <- n:
			case <-ctx.Done():
			}
		}
	}()
	for ctx.Err() == nil {
		var reports []Report
		select {
		case n := <-notices:
			reports = d.handle(n)
		case <-tick:
			reports = d.advance()
		case <-ctx.Done():
		}
		for _, r := range reports {
			if wsjson.Write(ctx, conn, r) != nil {
				return
			}
		}
	}
}

func (d *device) handle(n Notice) []Report {
	if n.Command == nil {
		if len(d.unconfirmed) > 0 && d.unconfirmed[0].ID == n.ID {
			d.unconfirmed = d.unconfirmed[1:]
		}
		return nil
	}

	if n.Command.N > d.command.N { // a repeated command is only acknowledged
		d.command = *n.Command
		switch d.command.Kind {
		case "limit":
			d.limit = d.command.Watts
		case "firmware":
			d.download = 10
		}
		d.notify()
	}

	if d.download > 0 {
		return nil
	}
	return []Report{{Ack: n.Command.N}}
}

func (d *device) notify() {
	if d.observe != nil {
		d.observe(d.command, d.download == 0)
	}
}

// advance simulates one second.
func (d *device) advance() (reports []Report) {
	if d.download > 0 {
		d.download = (d.download + 10) % 100
		if d.download == 0 {
			d.notify()
			reports = append(reports, Report{Ack: d.command.N})
		}
	}

	reading := Reading{Download: d.download}
	if d.charging {
		reading.Watts = min(d.limit, maxWatts)
	}
	d.seconds, d.joules = d.seconds+1, d.joules+reading.Watts
	switch {
	case d.sessionSeconds == 0 || len(d.unconfirmed) > 0:
	case d.charging && d.seconds >= d.sessionSeconds:
		d.unconfirmed = []Report{{ID: rand.Text(), Stop: &Stopped{d.session, d.joules / 3600}}}
		d.charging, d.seconds, d.joules = false, 0, 0
	case !d.charging && d.seconds >= d.sessionSeconds/8:
		d.charging, d.seconds, d.session = true, 0, d.session+1
		d.unconfirmed = []Report{{ID: rand.Text(), Start: &Started{d.session, "simulated-card"}}}
	}

	if len(d.unconfirmed) > 0 {
		reports = append(reports, d.unconfirmed[0])
	}
	return append(reports, Report{Reading: &reading})
}
