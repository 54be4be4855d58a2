package yeartest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// settleTime is how long a node runs before the test checks that everything due has happened.
const settleTime = 5 * time.Minute

// life runs a bank on a store, and compares it with the model.
type life struct {
	t     *testing.T
	s     Store
	rng   *rand.Rand
	bank  *bank
	model *model

	// store is nil while no process runs.
	store journal.Journal
	ticks chan struct{} // ends the clock of the server
	// ahead is how far the true time is ahead of the time in the bubble.
	ahead time.Duration
	// latest is the latest time on the clock of any node. sure is the latest time of a node that has run long
	// enough to do everything due.
	latest, sure time.Time

	processes, repeated, late, interest int
}

// trueTime is the true time, which callers and the store's server use.
func (l *life) trueTime() time.Time { return time.Now().Add(l.ahead) }

// randomDuration returns a random duration.
func (l *life) randomDuration(from, to time.Duration) time.Duration {
	return from + time.Duration(l.rng.Int64N(int64(to-from)))
}

// unattended is the longest time without a node. After 29 days the store no longer knows whether an
// interrupted call has run, and its workflow waits for an operator.
const unattended = 15 * day

// run simulates the years.
func (l *life) run() {
	began := l.trueTime()
	last := began // time at which a node last ended
	end, next := began.Add(time.Duration(l.s.Days)*day), began.Add(3*month)
	for l.trueTime().Before(end) && !l.t.Failed() {
		if l.trueTime().After(next) {
			l.t.Logf("after %d days: %d processes, %d commands", l.trueTime().Sub(began)/day, l.processes, len(l.model.commands))
			next = next.Add(3 * month)
		}
		if l.s.Move != nil && l.trueTime().Sub(began) > end.Sub(l.trueTime()) {
			l.close()
			l.s.Move(l.t)
			l.s.Move = nil
		}

		switch n := l.rng.IntN(100); {
		case n >= 68 || l.trueTime().Sub(last) > unattended:
			l.runBusyHour()
			last = l.trueTime()
			sleep(l.randomDuration(0, time.Hour))
		case n < 60: // no process runs
			l.close()
			sleep(l.randomDuration(day/4, 5*day))
		default: // a process runs without calls
			l.open()
			sleep(l.randomDuration(Retention+time.Hour, Retention+12*time.Hour))
		}

		if l.rng.IntN(2) == 0 {
			l.close()
		}
	}

	l.open()
	n := l.startNode()
	n.runView()
	sleep(settleTime)
	n.recordTime()
	l.checkAll(n)
	n.stop(false)
	l.close()
}

// sleep waits for the given time in the bubble.
func sleep(d time.Duration) { <-time.After(d) }

func (l *life) open() {
	if l.store != nil {
		return
	}
	l.processes++
	if l.s.SetClock != nil {
		if l.rng.IntN(4) == 0 { // the server's clock jumps
			l.ahead += l.randomDuration(0, 3*day)
		}
		l.s.SetClock(l.t, l.trueTime())
		l.ticks = make(chan struct{})
		go l.tick(l.ticks)
	}
	l.store = l.s.Open(l.t)
}

// tick keeps the server's clock at the true time.
func (l *life) tick(done <-chan struct{}) {
	for {
		select {
		case <-time.After(15 * time.Minute):
			l.s.SetClock(l.t, l.trueTime())
		case <-done:
			return
		}
	}
}

func (l *life) close() {
	if l.store == nil {
		return
	}
	if err := l.store.Close(); err != nil {
		l.t.Errorf("close: %v", err)
	}
	l.store = nil
	if l.ticks != nil {
		l.ticks <- struct{}{} // waits for a call of SetClock
		l.ticks = nil
	}
}

// runBusyHour is an hour with many calls, in which a process may end.
func (l *life) runBusyHour() {
	l.open()
	n := l.startNode()
	for range 1 + l.rng.IntN(40) {
		l.deposit(n)
	}
	if l.rng.IntN(3) == 0 {
		l.startTransfer(n)
	}

	if killed := l.rng.IntN(3); killed < 2 {
		n.stop(killed == 1)
		l.close()
		l.open()
		n = l.startNode()
	}

	if l.rng.IntN(4) == 0 {
		n.runView()
	}
	sleep(settleTime)
	n.recordTime()
	for range 10 {
		l.repeatCommand(n)
	}

	sleep(polls + settleTime/10) // time for the view to follow
	for range 3 {
		l.checkAccount(n, l.model.names[l.rng.IntN(len(l.model.names))])
	}
	n.stop(l.rng.IntN(4) == 0)
}

// callContext returns the ctx for one call.
func callContext(d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), d)
}

// ask posts an amount with a command id.
func (l *life) ask(n *node, c *command) (int, error) {
	ctx, cancel := callContext(time.Minute)
	defer cancel()
	return l.bank.post.Ask(sharding.CommandID(ctx, c.id), n, c.account, c.amount)
}

func (l *life) deposit(n *node) {
	c := &command{
		id: fmt.Sprint("deposit-", len(l.model.commands)), account: fmt.Sprint("saver-", l.rng.IntN(20)),
		amount: 1 + l.rng.IntN(100), at: l.trueTime(),
	}
	var err error
	if c.reply, err = l.ask(n, c); err != nil {
		l.t.Fatalf("%s: %v", c.id, err)
	}
	if want := l.model.post(c.account, c.amount, n.now()); c.reply != want {
		l.t.Errorf("%s: got sum %d, want %d", c.id, c.reply, want)
	}
	l.model.commands = append(l.model.commands, c)
}

// repeatCommand sends an earlier command again. Usually the store must still have its first reply.
func (l *life) repeatCommand(n *node) {
	all := l.model.commands
	c := all[len(all)-1-l.rng.IntN(min(len(all), 60))]
	age := l.trueTime().Sub(c.at)
	got, err := l.ask(n, c)
	switch {
	case err != nil:
		l.t.Errorf("%s, repeated after %v: %v", c.id, age, err)
	case got == c.reply:
		l.repeated++
	case age < Retention-time.Hour: // the server's clock is set only four times an hour
		l.t.Errorf("%s, repeated after %v: got %d, want the first answer, %d", c.id, age, got, c.reply)
	default: // the command was forgotten, so it ran as another deposit
		l.late++
		c.at, c.reply = l.trueTime(), got
		if want := l.model.post(c.account, c.amount, n.now()); got != want {
			l.t.Errorf("%s, after %v: got sum %d, want %d", c.id, age, got, want)
		}
	}
}

// startTransfer starts a transfer, or starts an earlier one again that was not deleted.
func (l *life) startTransfer(n *node) {
	ctx, cancel := callContext(time.Minute)
	defer cancel()
	m := l.model
	if last := len(m.transfers) - 1; last >= 0 && l.rng.IntN(2) == 0 && l.latest.Sub(m.transfers[last].at) < month {
		tr := m.transfers[last]
		if err := l.bank.transfers.Start(ctx, n, tr.id, tr.transfer); err != nil {
			l.t.Errorf("transfer %s, begun again: %v", tr.id, err)
		}
		return
	}

	id := fmt.Sprint(len(m.transfers))
	tr := &begun{id, transfer{"from-" + id, "to-" + id, 1 + l.rng.IntN(100)}, n.now()}
	if err := l.bank.transfers.Start(ctx, n, id, tr.transfer); err != nil {
		l.t.Fatalf("transfer %s: %v", id, err)
	}
	m.transfers = append(m.transfers, tr)
}

// checkAccount compares an account and its row in the view with the model.
func (l *life) checkAccount(n *node, id string) {
	ctx, cancel := callContext(time.Minute)
	defer cancel()
	got, err := l.bank.read.Ask(ctx, n, id, struct{}{})
	if err != nil {
		l.t.Errorf("account %s: %v", id, err)
		return
	}

	n.recordTime() // interest may have become due just before the read
	want := l.model.accounts[id]
	if got.Sum != want.sum {
		l.t.Errorf("account %s: got %d, want %d", id, got.Sum, want.sum)
	}
	if least, most := want.months(l.sure, l.latest); got.Interest < least || got.Interest > most {
		l.t.Errorf("account %s: got interest for %d months, want %d to %d", id, got.Interest, least, most)
	}
	if n.end == nil {
		return
	}

	l.bank.mu.Lock()
	defer l.bank.mu.Unlock()
	if seen := l.bank.seen[id].sum; seen != want.sum {
		l.t.Errorf("account %s: got %d in the view, want %d", id, seen, want.sum)
	}
}

// checkAll checks all accounts and transfers. After a node was killed, the sleep of a transfer may begin only
// when the next node runs, which may be days later.
func (l *life) checkAll(n *node) {
	for _, id := range l.model.names {
		l.checkAccount(n, id)
		least, _ := l.model.accounts[id].months(l.sure, l.latest)
		l.interest += least
	}

	ctx, cancel := callContext(time.Hour)
	defer cancel()
	for _, tr := range l.model.transfers {
		from, fromErr := l.bank.read.Ask(ctx, n, tr.From, struct{}{})
		to, toErr := l.bank.read.Ask(ctx, n, tr.To, struct{}{})
		early, ended := l.latest.Sub(tr.at) < asleep, l.sure.Sub(tr.at) > asleep+month/2
		given := (to.Sum == tr.Amount && !early) || (to.Sum == 0 && !ended)
		if err := errors.Join(fromErr, toErr); err != nil || from.Sum != -tr.Amount || !given {
			l.t.Errorf("transfer %s of %d, %v ago: got %d and %d, %v", tr.id, tr.Amount, l.latest.Sub(tr.at), from.Sum, to.Sum, err)
		}
		_, err := l.bank.transfers.Status(ctx, n, tr.id)
		gone := errors.Is(err, workflow.ErrNotFound)
		if (gone && l.latest.Sub(tr.at) < asleep+month) || (!gone && l.sure.Sub(tr.at) > asleep+2*month) {
			l.t.Errorf("transfer %s of %v: got status %v, want one until about a month after its end", tr.id, l.latest.Sub(tr.at), err)
		}
	}
}
