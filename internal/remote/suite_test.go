package remote_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
)

// A network creates the endpoints of one test.
type network interface {
	// open returns an endpoint that is not running yet. An empty addr selects a free address.
	open(t *testing.T, id member.NodeID, addr string, b remote.Bounds) *remote.Endpoint
	// kill stops an endpoint as if its process was killed.
	kill(e *remote.Endpoint)
}

// runSuite runs the tests that the transport must pass on every network. It calls newNetwork once for each test.
func runSuite(t *testing.T, newNetwork func() network) {
	t.Helper()
	for name, test := range map[string]func(*testing.T, *rig){
		"an ask gets its reply":                                       testAsk,
		"messages of a class arrive in order":                         testOrder,
		"small messages pass large ones only as their order allows":   testPassing,
		"a sender that flushes never waits, and keeps the order":      testFlush,
		"an ask of an unknown service fails":                          testNoService,
		"an error of a handler reaches the asker":                     testHandlerError,
		"a panic in a handler is answered":                            testPanic,
		"only the first reply counts":                                 testReplyOnce,
		"an ask without a reply fails at its deadline":                testDeadline,
		"an ask needs a deadline":                                     testNoDeadline,
		"a message over the bound is refused":                         testTooLarge,
		"a reply over the bound fails the ask":                        testReplyTooLarge,
		"a megabyte arrives":                                          testMegabyte,
		"20000 messages of 8 KiB arrive":                              testBulk,
		"a full queue refuses, and signals when there is room":        testQueueFull,
		"a replaced incarnation closes the lane":                      testWrongIncarnation,
		"an address that refuses closes the lane":                     testRefusedLane,
		"a killed node is reported and its asks fail":                 testKill,
		"the acceptor of a lane learns that the dialer was killed":    testKillDialer,
		"forgetting a node closes its lanes":                          testForget,
		"a probe tells alive, replaced, refused and unknown apart":    testProbe,
		"an address can be identified and asked":                      testAddr,
		"clusters with the same name but other ids refuse each other": testClusterIDs,
		"nodes of different generations refuse each other":            testGenerations,
		"a stream carries bytes both ways and obeys deadlines":        testStream,
		"a stream breaks when its node is killed":                     testStreamKill,
		"a stream reaches only the incarnation and purpose it names":  testStreamRefused,
		"stopping fails what is open and closes the lanes":            testStop,
		"two lanes between the same nodes do not block each other":    testClasses,
	} {
		t.Run(name, func(t *testing.T) { test(t, &rig{t: t, net: newNetwork()}) })
	}
}

// rig starts and stops the nodes of one test.
type rig struct {
	t   *testing.T
	net network
}

type node struct {
	*remote.Endpoint

	stop func()
	lost chan member.Node
}

// start creates a node, calls prepare to set it up, and runs it until the test ends.
func (r *rig) start(id member.NodeID, addr string, b remote.Bounds, prepare func(*remote.Endpoint)) *node {
	r.t.Helper()
	n := &node{Endpoint: r.net.open(r.t, id, addr, b), lost: make(chan member.Node, 1024)}
	n.OnLost(func(m member.Node) { n.lost <- m })
	if prepare != nil {
		prepare(n.Endpoint)
	}

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	n.stop = sync.OnceFunc(func() {
		cancel()
		select {
		case err := <-ended:
			if err != nil {
				r.t.Errorf("Run of %s: got %v, want nil", id, err)
			}
		case <-time.After(patience):
			r.t.Errorf("Run of %s did not return after its context ended", id)
		}
	})
	r.t.Cleanup(n.stop)
	return n
}

// answer is the result of an ask.
type answer struct {
	payload []byte
	err     error
}

// post posts an ask without payload and returns the channel for its answer. A second
// answer fails the test.
func (r *rig) post(l remote.Lane, s remote.Service, wait time.Duration) <-chan answer {
	r.t.Helper()
	answers := make(chan answer, 1)
	err := l.Post(remote.Post{Service: s, Deadline: time.Now().Add(wait), Done: func(p []byte, err error) {
		select {
		case answers <- answer{p, err}:
		default:
			r.t.Errorf("Done of an ask of %q was called twice", s)
		}
	}})
	if err != nil {
		r.t.Fatalf("Post to %s: got %v, want nil", l.To(), err)
	}
	return answers
}

// wantCode fails the test unless err is a remote error with the code.
func wantCode(t *testing.T, err error, want remote.Code) {
	t.Helper()
	var e *remote.Error
	if !errors.As(err, &e) || e.Code != want {
		t.Fatalf("got error %v, want one of code %q", err, want)
	}
}

// postAll posts messages as fast as the queue allows.
func postAll(ctx context.Context, l remote.Lane, count int, post func(i int) remote.Post) error {
	for i := range count {
		for {
			err := l.Post(post(i))
			if err == nil {
				break
			}
			if !errors.Is(err, remote.ErrQueueFull) {
				return fmt.Errorf("message %d: %w", i, err)
			}
			if err := l.WaitRoom(ctx); err != nil {
				return fmt.Errorf("message %d: %w", i, err)
			}
		}
	}
	return nil
}

// eventually repeats check until it returns true. Each check must make a network round
// trip, which sets the pace.
func (r *rig) eventually(what string, check func(ctx context.Context) bool) {
	r.t.Helper()
	ctx := within(r.t)
	for !check(ctx) {
		if ctx.Err() != nil {
			r.t.Fatalf("%s: not within %s", what, patience)
		}
	}
}
