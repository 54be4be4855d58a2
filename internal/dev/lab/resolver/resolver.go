package resolver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

const (
	// MaxAnswers is how many addresses an answer of Route 53 has at most.
	MaxAnswers = 8
	// maxMessage bounds a question.
	maxMessage = 4096
	// maxClients bounds how many connections are served at a time.
	maxClients = 256
	// idle is how long a connection may say nothing.
	idle = 10 * time.Second
)

// Names looks a name up: lowercase, without the last dot. ok is false for a name
// that does not exist.
type Names func(name string) (addrs []netip.Addr, ttl time.Duration, ok bool)

// answer to one name.
type answer struct {
	addrs []netip.Addr
	ttl   time.Duration
	ok    bool
}

// Server answers questions. Make it with [New].
type Server struct {
	names Names

	mu     sync.Mutex
	held   bool
	silent bool
	memory map[string]answer // while held
}

// New makes a server.
func New(names Names) *Server { return &Server{names: names} }

// Hold makes the server go on with what it would answer now. known are the names
// to remember; others do not exist while it holds.
func (s *Server) Hold(known ...string) {
	memory := map[string]answer{}
	for _, name := range known {
		addrs, ttl, ok := s.names(name)
		memory[name] = answer{slices.Clone(addrs), ttl, ok}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.held {
		s.held, s.memory = true, memory
	}
}

// Silence makes the server answer nothing.
func (s *Server) Silence() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.silent = true
}

// Release ends what Hold and Silence began.
func (s *Server) Release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held, s.silent, s.memory = false, false, nil
}

func (s *Server) lookUpName(name string) (a answer, silent bool) {
	s.mu.Lock()
	held, silent := s.held, s.silent
	a, known := s.memory[name]
	s.mu.Unlock()
	if (held && known) || silent {
		return a, silent
	}
	addrs, ttl, ok := s.names(name)
	return answer{addrs, ttl, ok}, false
}

// Respond answers one question; nil for what deserves no answer.
func (s *Server) Respond(question []byte) []byte {
	var p dnsmessage.Parser
	h, err := p.Start(question)
	if err != nil || h.Response {
		return nil
	}

	q, err := p.Question()
	if err != nil {
		return nil
	}
	head := dnsmessage.Header{ID: h.ID, Response: true, OpCode: h.OpCode, RecursionDesired: h.RecursionDesired, RecursionAvailable: true}
	a, silent := s.lookUpName(strings.ToLower(strings.TrimSuffix(q.Name.String(), ".")))
	if silent {
		return nil
	}
	if !a.ok {
		head.RCode = dnsmessage.RCodeNameError
	}

	raw, err := buildResponse(head, q, a)
	if err != nil {
		return nil
	}
	return raw
}

func buildResponse(head dnsmessage.Header, q dnsmessage.Question, a answer) ([]byte, error) {
	b := dnsmessage.NewBuilder(nil, head)
	b.EnableCompression()
	if err := errors.Join(b.StartQuestions(), b.Question(q), b.StartAnswers()); err != nil {
		return nil, err
	}

	addrs := slices.Clone(a.addrs)
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	if q.Type != dnsmessage.TypeA {
		addrs = nil
	}

	for _, addr := range addrs[:min(len(addrs), MaxAnswers)] {
		r := dnsmessage.ResourceHeader{Name: q.Name, Class: dnsmessage.ClassINET, TTL: uint32(a.ttl / time.Second)}
		if err := b.AResource(r, dnsmessage.AResource{A: addr.As4()}); err != nil {
			return nil, err
		}
	}
	return b.Finish()
}

// Run serves at an address until ctx ends, by UDP and TCP.
func (s *Server) Run(ctx context.Context, at netip.AddrPort) error {
	var cfg net.ListenConfig
	packets, err := cfg.ListenPacket(ctx, "udp", at.String())
	if err != nil {
		return fmt.Errorf("resolver: %w", err)
	}

	streams, err := cfg.Listen(ctx, "tcp", at.String())
	if err != nil {
		return errors.Join(fmt.Errorf("resolver: %w", err), packets.Close())
	}
	var wg sync.WaitGroup
	defer wg.Wait()

	stop := context.AfterFunc(ctx, func() {
		_ = packets.Close()
		_ = streams.Close()
	})
	defer stop()

	wg.Go(func() { s.serveStreams(ctx, streams) })
	buf := make([]byte, maxMessage)
	for {
		n, from, err := packets.ReadFrom(buf)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return errors.Join(fmt.Errorf("resolver: %w", err), streams.Close())
		}
		if out := s.Respond(buf[:n]); out != nil {
			_, _ = packets.WriteTo(out, from) // it asks again
		}
	}
}

func (s *Server) serveStreams(ctx context.Context, l net.Listener) {
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := make(chan struct{}, maxClients)
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		select {
		case slots <- struct{}{}:
		default:
			_ = conn.Close()
			continue
		}

		wg.Go(func() {
			defer func() { <-slots }()
			stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
			defer stop()
			defer conn.Close() //nolint:errcheck // nothing depends on it
			s.serveStream(conn)
		})
	}
}

func (s *Server) serveStream(conn net.Conn) {
	var size [2]byte
	for {
		_ = conn.SetDeadline(time.Now().Add(idle))
		if _, err := io.ReadFull(conn, size[:]); err != nil {
			return
		}
		question := make([]byte, int(size[0])<<8|int(size[1]))
		if _, err := io.ReadFull(conn, question); err != nil {
			return
		}
		out := s.Respond(question)
		if out == nil {
			return
		}
		if _, err := conn.Write(append([]byte{byte(len(out) >> 8), byte(len(out))}, out...)); err != nil {
			return
		}
	}
}
