package management

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/problems"
)

// builtIn lists the readiness gates and checks that every node has.
var builtIn = []string{"cluster", "shutdown", "session", "drain", "store", "membership", "problems", "application port"} //nolint:gochecknoglobals // a constant

// addChecks adds the node's own health checks.
func (s *Server) addChecks() error {
	add := s.Health.AddCheck
	if s.cfg.Held && s.cfg.Application {
		closed := func(context.Context) error {
			return errors.New("closed, because the work is held for a restore or an import")
		}
		if err := add(httpapi.Ready, "application port", closed); err != nil {
			return err
		}
	}

	return errors.Join(
		add(httpapi.Ready, "session", s.checkSession),
		add(httpapi.Ready, "drain", s.checkDrain),
		add(httpapi.Ready, "store", s.checkStore),
		add(httpapi.Ready, "membership", httpapi.StatusCheck(shown{s}, s.cfg.ReadyStates...)),
		add(httpapi.Ready, "problems", s.noteProblems),
		// A node cannot rejoin after losing its membership, so it must be replaced.
		add(httpapi.Alive, "membership", func(context.Context) error { return s.cfg.Ended() }),
		add(httpapi.Alive, "main loops", s.checkLoops),
		s.Watchdog.Watch("cluster", func() {}, s.cfg.Cluster.Turns), // its loop runs without being poked
		s.Watchdog.Watch("regions", s.cfg.Regions.Poke, s.cfg.Regions.Turns),
	)
}

func (s *Server) checkSession(context.Context) error {
	if s.cfg.Cluster.SessionValid() {
		return nil
	}
	if since := s.cfg.Problems.WithoutSession(); since > 0 {
		return fmt.Errorf("no session for %v: this node cannot reach a leader with a majority, so it is rejecting commands", since.Round(time.Millisecond))
	}
	return errors.New("no session yet: " + s.cfg.Joining())
}

func (s *Server) checkDrain(context.Context) error {
	if s.cfg.Cluster.Cordon() == placement.Draining {
		return errors.New("the node was drained by an operator; uncordon it to use it again")
	}
	return nil
}

// checkStore fails while the store denies this node access. An unresponsive store only adds a note,
// because an outage would otherwise leave every node unready.
func (s *Server) checkStore(context.Context) error {
	err := s.cfg.StoreAnswer()
	if err == nil || errors.Is(err, journal.ErrRefused) {
		return err
	}
	if errors.Is(err, journal.ErrSlow) {
		return nil // noteProblems reports it
	}
	return httpapi.Note("the store is not responding: " + err.Error())
}

// noteProblems adds the problems of this node as notes, which do not make it unready. It omits
// store problems that checkStore has already reported.
func (s *Server) noteProblems(context.Context) error {
	storeReported := s.cfg.StoreAnswer() != nil
	var what []string
	for _, p := range s.cfg.Problems.Own().Problems {
		if !storeReported || (p.Kind != problems.StoreAway && p.Kind != problems.StoreRefuses) {
			what = append(what, p.ForStrangers().What)
		}
	}
	if len(what) == 0 {
		return nil
	}
	return httpapi.Note(strings.Join(what, "; "))
}

// checkLoops detects main loops that hang. It is skipped during shutdown, when the loops exit.
func (s *Server) checkLoops(ctx context.Context) error {
	if s.cfg.Stopping() {
		return nil
	}
	return s.Watchdog.Check(ctx)
}

// Ready reports whether the node is ready.
func (s *Server) Ready(ctx context.Context) bool {
	return s.Health.Ask(ctx, httpapi.Ready).Status == "ok"
}

// Objections returns the failures of the program's own readiness checks, or "" if there are none.
func (s *Server) Objections(ctx context.Context) string {
	var why []string
	for _, r := range s.Health.Ask(ctx, httpapi.Ready).Reasons {
		if !slices.Contains(builtIn, r.Check) {
			why = append(why, r.Check+": "+r.Message)
		}
	}
	return strings.Join(why, "; ")
}
