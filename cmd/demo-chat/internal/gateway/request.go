package gateway

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/protocol"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/room"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/token"
	"github.com/holdfast-go/holdfast/sharding"
)

// dispatch dispatches a request on the reader goroutine. It handles quick requests immediately, and queues the
// others for the worker.
func (s *socket) dispatch(r protocol.Request, now time.Time) {
	if s.name == "" {
		s.handleHello(r, now)
		return
	}
	if !s.allowRequest(now) {
		s.g.counters.refused.Add(1)
		s.refused++
		if s.refused >= flood {
			s.closeAfterQueue(protocol.CloseFlood, "far more requests than the rate allows")
			return
		}
		if r.Type != protocol.Typing { // typing hints get no reply
			s.sendError(r, protocol.CodeRate, "more requests than the rate allows: wait a second, and send it again", true)
		}
		return
	}

	s.refused = 0
	switch r.Type {
	case protocol.Hello:
		s.closeAfterQueue(protocol.ClosePolicy, "hello was said already")
	case protocol.Renew:
		s.renewToken(r, now)
	default:
		s.queueWork(r)
	}
}

// allowRequest charges a request to the rate limits of the socket and the name, and reports whether both permit it.
func (s *socket) allowRequest(now time.Time) bool {
	if !s.limiter.AllowN(now, 1) {
		return false
	}
	s.g.mu.Lock()
	defer s.g.mu.Unlock()
	p := s.g.people[s.name]
	return p == nil || p.limiter.AllowN(now, 1)
}

// handleHello handles the first request, which authenticates the client.
func (s *socket) handleHello(r protocol.Request, now time.Time) {
	g := s.g
	switch {
	case r.Type != protocol.Hello:
		s.closeAfterQueue(protocol.ClosePolicy, "say hello first")
		return
	case r.Protocol != protocol.Version:
		s.closeAfterQueue(protocol.CloseOtherProto, "this node speaks protocol 1")
		return
	}

	claims, err := g.cfg.Tokens.Verify(r.Token, now)
	if err != nil {
		s.closeAfterQueue(protocol.CloseToken, err.Error())
		return
	}

	g.mu.Lock()
	p := g.people[claims.Name]
	if p == nil {
		p = &person{limiter: s.g.cfg.NameRate.newLimiter()}
		g.people[claims.Name] = p
	}
	full := p.sockets >= socketsPerName
	if !full {
		p.sockets++
		s.name = claims.Name
	}
	g.mu.Unlock()
	if full {
		s.closeAfterQueue(protocol.CloseTryLater, "as many connections of this name as this node allows")
		return
	}

	s.mu.Lock()
	s.claims = claims
	s.mu.Unlock()
	s.send(protocol.Encode(protocol.WelcomeAnswer{
		Type: "welcome", Name: claims.Name, Node: g.cfg.NodeName, Protocol: protocol.Version, Expires: claims.Exp,
		Limits: protocol.Limits{Text: room.MaxText, Name: room.MaxName, Rooms: roomsPerSocket, Page: room.MaxPage},
	}))
	s.scheduleCheck()
}

// renewToken replaces the socket's token to extend the session.
func (s *socket) renewToken(r protocol.Request, now time.Time) {
	claims, err := s.g.cfg.Tokens.Verify(r.Token, now)
	if err == nil && claims.Name != s.name {
		err = token.ErrForged
	}
	if err != nil {
		s.closeAfterQueue(protocol.CloseToken, err.Error())
		return
	}
	s.mu.Lock()
	if claims.Exp > s.claims.Exp {
		s.claims = claims
	}
	exp := s.claims.Exp
	s.mu.Unlock()
	s.send(protocol.Encode(protocol.RenewedAnswer{Type: "renewed", Expires: exp}))
}

func (s *socket) sendError(r protocol.Request, code, text string, retry bool) {
	a := protocol.ErrorAnswer{Type: "error", Re: r.Type, Code: code, Text: text, Retry: retry}
	if room.CheckRoom(r.Room) == nil {
		a.Room = r.Room
	}
	if room.CheckKey(r.ID) == nil {
		a.ID = r.ID
	}
	s.send(protocol.Encode(a))
}

// queueWork appends a request to the worker's queue.
func (s *socket) queueWork(r protocol.Request) {
	s.mu.Lock()
	if len(s.work) >= s.g.cfg.Work {
		s.mu.Unlock()
		s.sendError(r, protocol.CodeBusy, "too many requests wait for their answers: wait, and send it again", true)
		return
	}
	s.work = append(s.work, r)
	if !s.working {
		s.working = true
		s.g.wg.Go(s.workAll)
	}
	s.mu.Unlock()
}

// workAll executes requests until the queue is empty.
func (s *socket) workAll() {
	for {
		s.mu.Lock()
		if s.gone || len(s.work) == 0 {
			s.working = false
			gone := s.gone
			s.mu.Unlock()
			if gone {
				s.leaveRooms()
			}
			return
		}

		r := s.work[0]
		s.work = s.work[1:]
		s.mu.Unlock()
		ctx, cancel := context.WithTimeout(s.g.ctx, s.g.cfg.AskTimeout)
		err := s.execute(ctx, r)
		cancel()
		if err != nil {
			s.onRequestError(ctx, r, err)
		}
	}
}

// refusal is an error with a code of the protocol.
type refusal struct {
	code, text string
	retry      bool
}

func (e *refusal) Error() string { return e.text }

// execute executes one request.
func (s *socket) execute(ctx context.Context, r protocol.Request) error {
	if err := room.CheckRoom(r.Room); err != nil {
		return err
	}
	h := s.hubs[r.Room]
	if h == nil && r.Type != protocol.Join && r.Type != protocol.Leave {
		return &refusal{protocol.CodeNotJoined, "join the room first", false}
	}

	switch r.Type {
	case protocol.Join:
		return s.join(ctx, r)
	case protocol.Leave:
		if h != nil {
			h.leave(s)
			delete(s.hubs, r.Room)
		}
		s.send(protocol.Encode(protocol.LeftAnswer{Type: "left", Room: r.Room}))
	case protocol.Typing:
		h.onTyping(s.name)
	case protocol.Say:
		if r.Half != "" {
			return fmt.Errorf("%w: it has half of a character, %s, perhaps of an emoji that was cut in two", room.ErrText, r.Half)
		}
		receipt, err := s.g.client.Say(ctx, r.Room, room.Say{Name: s.name, Text: r.Text, Key: r.ID})
		if err != nil {
			return err
		}
		h.onLineStored(receipt.ID)
		s.send(protocol.Encode(protocol.SaidAnswer{Type: "said", Room: r.Room, ID: r.ID, Line: receipt.ID, At: receipt.At}))
	case protocol.History:
		limit := r.Limit
		if limit == 0 {
			limit = backlog
		}
		lines, err := s.g.readHistory(ctx, r.Room, r.Before, int(min(limit, room.MaxPage)))
		if err != nil {
			return err
		}
		if lines == nil {
			lines = []room.Line{}
		}
		s.send(protocol.Encode(protocol.HistoryAnswer{Type: "history", Room: r.Room, Lines: lines}))
	}
	return nil
}

func (s *socket) join(ctx context.Context, r protocol.Request) error {
	if s.hubs[r.Room] == nil && len(s.hubs) >= roomsPerSocket {
		return &refusal{protocol.CodeRooms, "this connection has reached its limit of rooms; leave another one first", false}
	}
	for {
		h, err := s.g.hub(r.Room)
		if err == nil {
			err = h.join(ctx, s, r.After, r.Resume)
		}
		switch {
		case err == nil:
			s.hubs[r.Room] = h
			return nil
		case errors.Is(err, errRetired) && ctx.Err() == nil:
			s.g.removeHub(h)
		default:
			return err
		}
	}
}

// onRequestError sends the error reply for a request.
func (s *socket) onRequestError(ctx context.Context, r protocol.Request, err error) {
	if own, ok := errors.AsType[*refusal](err); ok {
		s.sendError(r, own.code, own.text, own.retry)
		return
	}
	if no, ok := sharding.AsRefusal(err); ok {
		s.sendError(r, no.Code, no.Text, false)
		return
	}

	switch {
	case sharding.CodeOf(err) == sharding.CommandReused:
		s.sendError(r, protocol.CodeReused, "this id was used for another text: draw a new one", false)
	case errors.Is(err, errTooManyRooms):
		s.sendError(r, protocol.CodeRooms, err.Error(), true)
	default:
		s.g.cfg.Logger.InfoContext(ctx, "request failed", slog.String("request", r.Type), slog.String("room", r.Room), slog.Any("error", err))
		s.sendError(r, protocol.CodeUnavailable, "the room is not available now: send it again, with the same id", true)
	}
}
