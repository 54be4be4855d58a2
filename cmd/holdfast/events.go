package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"strings"

	"github.com/holdfast-go/holdfast/httpapi"
)

type eventsCmd struct {
	Type []string `help:"Only these types or groups, such as MemberEvent or ShardsChanged; repeatable. Default: all."`
	API  api      `embed:""`
	JSON bool     `name:"json" help:"Print one JSON object per line."`
}

// maxEvent is the maximum length of a line of the stream.
const maxEvent = 4 << 20

// Run implements the command. It prints events until it is interrupted. --timeout only limits the
// wait for the stream to start.
func (c *eventsCmd) Run(e *environment) error {
	if c.API.Timeout <= 0 {
		return usagef("--timeout is %v: it must be positive", c.API.Timeout)
	}
	ctx, cancel := context.WithCancel(e.ctx)
	defer cancel()

	path := "/cluster/domain-events"
	if len(c.Type) > 0 {
		path += "?" + url.Values{"type": c.Type}.Encode()
	}
	token, err := c.API.optionalToken(e)
	if err != nil {
		return err
	}

	resp, err := c.openStream(ctx, cancel, request{method: http.MethodGet, path: path, token: token})
	if err != nil {
		return asUsage(err)
	}
	defer resp.Body.Close() //nolint:errcheck // nothing depends on it

	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, maxEvent)
	why := "the node closed the stream"
	for lines.Scan() {
		// The node sends the reason as a comment before it closes the stream.
		if end, ok := strings.CutPrefix(lines.Text(), ": end: "); ok {
			why = end
		}
		data, ok := strings.CutPrefix(lines.Text(), "data: ")
		if !ok {
			continue
		}
		if err := c.print(e.stdout, data); err != nil {
			return err
		}
	}

	if e.ctx.Err() != nil {
		return nil // interrupted
	}
	if err := lines.Err(); err != nil {
		why = err.Error()
	}
	return fmt.Errorf("the stream was closed: %s", why)
}

// openStream requests the stream and waits for it to start.
func (c *eventsCmd) openStream(ctx context.Context, cancel context.CancelFunc, q request) (*http.Response, error) {
	head, arrived := context.WithTimeout(ctx, c.API.Timeout)
	defer arrived()
	stop := context.AfterFunc(head, cancel)
	resp, base, err := c.API.send(ctx, q)
	if err != nil {
		return nil, err
	}
	if !stop() {
		return nil, errors.Join(errors.New("the node did not respond in time"), resp.Body.Close())
	}

	kind, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	if resp.StatusCode == http.StatusOK && kind == "text/event-stream" {
		return resp, nil
	}
	answer, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	err = errors.Join(err, resp.Body.Close())
	problem := &httpapi.Problem{Status: resp.StatusCode}
	if kind == "application/problem+json" && json.Unmarshal(answer, problem) == nil {
		return nil, problem
	}
	return nil, errors.Join(notManagement(base, resp), err)
}

func (c *eventsCmd) print(w io.Writer, data string) error {
	if c.JSON {
		_, err := fmt.Fprintln(w, data)
		return err
	}
	var ev httpapi.Event
	if err := json.Unmarshal([]byte(data), &ev); err != nil {
		return fmt.Errorf("the event cannot be read: %w", err)
	}
	_, err := fmt.Fprintln(w, eventText(ev))
	return err
}

// eventText returns an event as one line.
func eventText(ev httpapi.Event) string {
	text := fmt.Sprintf("%s  %d/%d  %s", ev.At.Format("15:04:05.000"), ev.Generation, ev.Index, ev.Type)
	switch {
	case ev.Member != nil:
		text += fmt.Sprintf("  %s  %s", ev.Member.Addr, ev.Member.ID)
		if ev.Member.Zone != "" {
			text += "  " + ev.Member.Zone
		}
	case ev.Type == httpapi.LeaderChanged:
		text += "  " + orDash(string(ev.Leader))
	case len(ev.Shards) > 0:
		text += rowsText(ev.Shards)
	}

	if ev.Initial {
		text += "  (initial state)"
	}
	return text
}

// rowsText returns the first shards of an event.
func rowsText(rows []httpapi.EventShard) string {
	const most = 5
	var b strings.Builder
	for _, s := range rows[:min(len(rows), most)] {
		fmt.Fprintf(&b, "  %s/%d %s on %s", s.Type, s.Shard, s.State, orDash(string(s.Owner)))
		if s.To != "" {
			b.WriteString(" to " + string(s.To))
		}
	}
	if more := len(rows) - most; more > 0 {
		fmt.Fprintf(&b, "  … and %d more", more)
	}
	return b.String()
}
