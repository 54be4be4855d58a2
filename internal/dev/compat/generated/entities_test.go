//go:build system

package generated_test

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
	"github.com/holdfast-go/holdfast/workflow"
)

var topic = pubsub.NewTopic[int]("news")

type state struct {
	// Log lists the messages that have changed the state.
	Log []int
	// Due holds the deadlines of timers or reminders, by message.
	Due map[int]time.Time
}

type event struct {
	N   int
	Due map[int]time.Time
}

func (s state) apply(e event) state {
	next := state{Log: append(slices.Clone(s.Log), e.N), Due: map[int]time.Time{}}
	maps.Copy(next.Due, s.Due)
	maps.Copy(next.Due, e.Due)
	delete(next.Due, e.N)
	return next
}

type entityType struct {
	sharding.Entity
	// quick handles the messages that need no context, and may be batched.
	work, quick sharding.Method[int, int]
	read        sharding.Method[struct{}, []int]
}

func typeName(typ int) string { return fmt.Sprint("t", typ) }

func readLog(s state, _ struct{}) ([]int, error) { return s.Log, nil }

func (w *world) declare(typ int) entityType {
	kind, settings := w.kinds[typ], sharding.Settings{Shards: w.shards, PassivateAfter: -1}
	switch {
	case kind == "transfer", isDurable(kind) && w.seed%4 == 0:
		settings.Handoff = sharding.HandoffTransfer
	case kind == "drop":
		settings.Handoff = sharding.HandoffDrop
	}
	if w.has["passivation"] && (isDurable(kind) || kind == "saved") {
		settings.PassivateAfter = 2 * time.Second
	}
	if w.has["roles"] {
		settings.Role = fmt.Sprint("role", typ)
	}
	settings.Remember = w.has["remember"]

	switch kind {
	case "events":
		return declareDurable(w, persistence.NewType(typeName(typ), state.apply), settings, func(_ state, e event) event { return e })
	case "state":
		return declareDurable(w, persistence.NewState[state](typeName(typ)), settings, state.apply)
	}
	return w.declareInMemory(typ, settings)
}

func declareDurable[E any](w *world, t *persistence.Type[state, E], settings sharding.Settings, toEvent func(state, event) E) entityType {
	t.Settings.Settings = settings
	decide := func(ctx context.Context, r persistence.Result[state], n int) ([]E, error) {
		e, err := w.handle(ctx, w.messages[n])
		if err != nil {
			return nil, err
		}
		return []E{toEvent(r.State, e)}, nil
	}

	if w.has["effects"] {
		persistence.Effect(t, func(ctx context.Context, r persistence.Result[state], _ []E) {
			w.runEffect(ctx, w.messages[r.State.Log[len(r.State.Log)-1]])
		})
	}
	if w.has["reminders"] {
		persistence.Remind(t, func(s state) (pending []persistence.Reminder) {
			for _, n := range slices.Sorted(maps.Keys(s.Due)) {
				pending = append(pending, persistence.Reminder{Name: strconv.Itoa(n), Due: s.Due[n]})
			}
			return pending
		}, func(ctx context.Context, r persistence.Result[state], due persistence.Reminder) ([]E, error) {
			n, _ := strconv.Atoi(due.Name)
			return decide(ctx, r, n)
		})
	}

	return entityType{
		Entity: t,
		work:   persistence.HandleResult(t, "work", decide, func(persistence.Result[state]) int { return 0 }),
		quick: persistence.Handle(t, "quick", func(s state, n int) ([]E, error) {
			return decide(context.Background(), persistence.Result[state]{State: s}, n)
		}, func(state) int { return 0 }),
		read: persistence.Query(t, "read", readLog),
	}
}

func (w *world) declareInMemory(typ int, settings sharding.Settings) entityType {
	t := sharding.NewType[state](typeName(typ))
	t.Settings = settings
	if w.setsTransferTimers(typ) {
		reflect.ValueOf(t).Elem().FieldByName("TransferTimers").SetBool(true)
	}
	addressOf := func(id string) address {
		index, _ := strconv.Atoi(id[1:])
		return address{typ, index}
	}

	// The kind "saved" has the default policy, and keeps its state in a database of its own.
	saves := w.kinds[typ] == "saved"
	if saves {
		sharding.OnStop(t, func(_ context.Context, id string, s *state) { w.locked(func() { w.saved[addressOf(id)] = *s }) })
	}
	if w.hasOnStart(typ) {
		sharding.OnStart(t, func(ctx context.Context, id string, s *state) error {
			a, life := addressOf(id), sharding.Lifetime(ctx)
			w.locked(func() {
				if saves {
					*s = w.saved[a]
				}
				if settings.Remember && settings.PassivateAfter < 0 {
					w.remembered[a] = life //nolint:fatcontext // it is recorded, not extended
				}
			})
			for n, due := range s.Due {
				if err := startTimer(ctx, n, max(time.Until(due), 1)); err != nil {
					return err
				}
			}
			return nil
		})
	}

	work := func(ctx context.Context, _ string, s *state, n int) (int, error) { //nolint:unparam // the signature of a handler
		m := w.messages[n]
		if m.later {
			return 0, sharding.Later(func(answer func(any, error)) { time.AfterFunc(m.before+m.after, func() { answer(0, nil) }) })
		}
		e, err := w.handle(ctx, m)
		if err == nil {
			*s = s.apply(e)
			w.locked(func() { w.applied[m.to] = append(w.applied[m.to], n) })
		}
		return 0, err
	}
	return entityType{
		Entity: t,
		work:   sharding.HandleContext(t, "work", work),
		quick:  sharding.Handle(t, "quick", func(s *state, n int) (int, error) { return work(context.Background(), "", s, n) }),
		read:   sharding.Query(t, "read", readLog),
	}
}

// declareDaemon returns a singleton that sends its sessions in order, and continues where its predecessor has stopped.
func (w *world) declareDaemon() sharding.Entity {
	return daemon.Singleton(daemon.Config{Name: "feeder", CheckEvery: time.Second, Run: func(ctx context.Context, p daemon.Process) error {
		if w.daemons.Add(1) > 1 {
			w.overlaps.Add(1)
		}
		defer w.daemons.Add(-1)

		select {
		case <-w.started:
		case <-ctx.Done():
			return nil
		}
		for ; int(w.fed.Load()) < len(w.sessions); w.fed.Add(1) {
			if s := w.sessions[w.fed.Load()]; s.daemon {
				if sleep(ctx, s.at-w.now()) != nil {
					return nil
				}
				_ = w.send(context.WithoutCancel(ctx), p.Router, "daemon", p.Node, s.messages[0]) // send records the error
			}
		}
		<-ctx.Done()
		return nil
	}})
}

// handle does the work of a message. Like most handlers, it respects its context and returns the errors of its asks.
func (w *world) handle(ctx context.Context, m *message) (e event, err error) {
	w.update(m, func(t *trace) {
		t.starts++
		t.started = w.now()
	})
	w.running.Add(1)
	defer w.update(m, func(t *trace) {
		w.running.Add(-1)
		t.finished = w.now()
		if err != nil {
			t.handlerErr = err
		}
	})

	if err := sleep(ctx, m.before); err != nil {
		return e, err
	}

	e = event{N: m.n, Due: map[int]time.Time{}}
	for _, child := range m.children {
		node := holdfast.NodeOf(ctx)
		switch child.how {
		case "ask":
			err = w.send(ctx, sharding.RouterOf(ctx), m.to.String(), string(node.Self().ID), child)
		case "tell":
			_ = w.send(ctx, sharding.RouterOf(ctx), m.to.String(), string(node.Self().ID), child) // send records the error
		case "publish":
			w.recordSend(child, "", "")
			err = topic.Publish(ctx, node.PubSub(), child.n)
		case "timer":
			w.recordSend(child, "", "")
			err = startTimer(ctx, child.n, child.delay)
		case "reminder":
			w.recordSend(child, "", "")
		}
		if err != nil {
			return e, err
		}
		if child.how == "reminder" || (child.how == "timer" && w.rearms(m.to.typ)) {
			e.Due[child.n] = time.Now().Add(child.delay)
		}
	}
	return e, sleep(ctx, m.after)
}

func (w *world) runEffect(ctx context.Context, m *message) {
	w.running.Add(1)
	defer w.running.Add(-1)

	err := sleep(ctx, m.effect)
	w.update(m, func(t *trace) {
		t.finished = w.now()
		if err == nil {
			t.effects++
		}
	})
}

// runWorkflow performs a step, sends the children of a message, and sleeps.
func (w *world) runWorkflow(ctx context.Context, r *workflow.Run, n int) (int, error) {
	m := w.messages[n]
	if _, err := workflow.Step(ctx, r, "prepare", func(ctx context.Context) (int, error) {
		w.update(m, func(t *trace) { t.starts++ })
		return 0, sleep(ctx, m.before)
	}); err != nil {
		return 0, err
	}

	for _, child := range m.children {
		if _, err := w.types[child.to.typ].work.Ask(ctx, r, child.to.id(), child.n); err != nil {
			return 0, err
		}
	}
	return 0, r.Sleep(ctx, m.after)
}

//nolint:contextcheck // some programs deliberately drop the context of their handler
func (w *world) send(ctx context.Context, r sharding.Router, sender, node string, m *message) (err error) {
	method := w.types[m.to.typ].work
	if m.before+m.after == 0 && len(m.children) == 0 {
		method = w.types[m.to.typ].quick
	}
	if m.background {
		ctx = context.Background()
	}
	if m.withID {
		ctx = sharding.CommandID(ctx, fmt.Sprint("command-", m.n))
	}

	w.recordSend(m, sender, node)
	switch m.how {
	case "workflow":
		_, err = w.flow.Run(ctx, r, strconv.Itoa(m.n), m.n)
	case "transaction":
		var steps []sharding.Step
		for _, child := range m.children {
			steps = append(steps, w.types[child.to.typ].quick.On(child.to.id(), child.n, nil))
		}
		err = persistence.Transact(ctx, r, steps...)
	case "tell":
		err = method.Tell(ctx, r, m.to.id(), m.n)
	default:
		_, err = method.Ask(ctx, r, m.to.id(), m.n)
	}
	w.update(m, func(t *trace) {
		t.err = err
		t.returned = w.now()
	})
	return err
}

func startTimer(ctx context.Context, n int, after time.Duration) error {
	return sharding.StartTimer(ctx, sharding.Timer{Name: fmt.Sprint("timer-", n), After: after, Method: "work", Request: n})
}

func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
