package browsertest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
)

const (
	// maxProblems bounds what is kept of one tab.
	maxProblems = 100
	badStatus   = 400
)

// problems are what went wrong in a tab.
type problems struct {
	mu       sync.Mutex
	found    []string
	allowed  []*regexp.Regexp
	requests map[network.RequestID]string
}

func newProblems() *problems { return &problems{requests: map[network.RequestID]string{}} }

// Allow names problems that the test expects, before or after they come, by a
// regular expression. A problem reads as one of
//
//	console: <text>
//	exception: <text and stack>
//	request: GET http://127.0.0.1:9002/x: 404
//	request: GET http://127.0.0.1:9002/x: net::ERR_CONNECTION_REFUSED
//	browser: <a violation of a policy, and the like>
//
// What a page does when a server goes is allowed by `net::ERR_`.
func (p *problems) Allow(pattern string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.allowed = append(p.allowed, regexp.MustCompile(pattern))
}

// Problems returns those that are not allowed, at most the first hundred.
func (p *problems) Problems() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.found), func(problem string) bool {
		return slices.ContainsFunc(p.allowed, func(r *regexp.Regexp) bool { return r.MatchString(problem) })
	})
}

func (p *problems) add(format string, args ...any) {
	problem := fmt.Sprintf(format, args...)
	known := slices.ContainsFunc(p.allowed, func(r *regexp.Regexp) bool { return r.MatchString(problem) })
	if !known && len(p.found) < maxProblems {
		p.found = append(p.found, problem)
	}
}

// onEvent is called for each event of the tab, in order.
func (p *problems) onEvent(event any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventConsoleAPICalled:
		if e.Type != runtime.ConsoleAPICalledTypeError && e.Type != runtime.ConsoleAPICalledTypeAssert {
			return
		}
		var words []string
		for _, arg := range e.Args {
			word := arg.Description
			if word == "" {
				word = strings.Trim(string(arg.Value), `"`)
			}
			words = append(words, word)
		}
		p.add("console: %s", strings.Join(words, " "))
	case *runtime.EventExceptionThrown:
		d := e.ExceptionDetails
		text := d.Text
		if d.Exception != nil {
			text += " " + d.Exception.Description + string(d.Exception.Value)
		}
		p.add("exception: %s (%s:%d)", text, d.URL, d.LineNumber+1)
	case *log.EventEntryAdded:
		if e.Entry.Level == log.EntryLevelError && e.Entry.Source != log.EntrySourceNetwork { // requests are seen below
			p.add("browser: %s (%s:%d)", e.Entry.Text, e.Entry.URL, e.Entry.LineNumber+1)
		}
	case *network.EventRequestWillBeSent:
		p.requests[e.RequestID] = e.Request.Method + " " + e.Request.URL
	case *network.EventResponseReceived:
		if e.Response.Status >= badStatus {
			p.add("request: %s: %d", p.requests[e.RequestID], e.Response.Status)
		}
	case *network.EventLoadingFinished:
		delete(p.requests, e.RequestID)
	case *network.EventLoadingFailed:
		request := p.requests[e.RequestID]
		delete(p.requests, e.RequestID)
		if !e.Canceled { // the page gave it up, or went
			p.add("request: %s: %s", request, e.ErrorText)
		}
	case *network.EventWebSocketFrameError:
		p.add("websocket: %s", e.ErrorMessage)
	}
}
