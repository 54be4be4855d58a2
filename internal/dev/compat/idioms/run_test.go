package idioms

import (
	"context"
	"errors"

	"github.com/holdfast-go/holdfast/sharding"
)

var errInjected = errors.New("connection reset")

// run is one run of an idiom with the context for its next call. After an error, its methods do nothing.
type run struct {
	*state

	ctx context.Context //nolint:containedctx // it keeps the idioms short
}

type state struct {
	w      *world
	cell   *cell
	r      sharding.Router
	number int
	err    error
	// recording is set inside Record, which counts as one call. crashed is set once the node has been killed.
	recording, crashed bool
}

// call makes a call, and injects the cell's fault afterwards if it is due.
func (x *run) call(f func() error) {
	if x.err != nil || x.crashed {
		return
	}
	x.err = f()
	if x.recording || int(x.cell.calls.Add(1)) != x.cell.after {
		return
	}
	x.err = errors.Join(x.err, errInjected)
	if x.cell.crashes {
		killed := make(chan struct{})
		x.w.waiting <- killed
		<-killed
		x.crashed = true
	}
}

func (x *run) send(method, id string, n int) (reply int) {
	x.call(func() (err error) {
		reply, err = x.w.commands[method].Ask(x.ctx, x.r, x.cell.box(id), request{x.cell.name, n})
		return err
	})
	return reply
}

func (x *run) get(id string) (b box) {
	x.call(func() (err error) {
		b, err = x.w.read.Ask(x.ctx, x.r, x.cell.box(id), struct{}{})
		return err
	})
	return b
}

// cleanUp sends a command even after an error.
func (x *run) cleanUp(method, id string, n int) {
	earlier := x.err
	x.err = nil
	x.send(method, id, n)
	x.err = errors.Join(earlier, x.err)
}

// interfere sends another client's command.
func (x *run) interfere(method, id string, n int) {
	_, x.err = x.w.commands[method].Ask(context.Background(), x.w.cluster, x.cell.box(id), request{x.cell.name, n})
}

// external calls a service without idempotency keys, and returns the number of its calls.
func (x *run) external(what string) (n int) {
	x.call(func() error {
		x.w.mu.Lock()
		defer x.w.mu.Unlock()
		x.cell.outside[what]++
		n = x.cell.outside[what]
		return nil
	})
	return n
}

func (x *run) live() *run {
	if !x.w.explicit {
		return x
	}
	return &run{x.state, sharding.Live(x.ctx)}
}

func (x *run) withID(id string) *run {
	if !x.w.explicit {
		return x
	}
	return &run{x.state, sharding.CommandID(x.ctx, sharding.Key(x.ctx)+id)}
}

func (x *run) record(name string, f func(*run) int) (n int) {
	if !x.w.explicit {
		return f(x)
	}
	x.call(func() (err error) {
		x.recording = true
		n, err = sharding.Record(x.ctx, name, func(ctx context.Context) (int, error) {
			n := f(&run{x.state, ctx})
			return n, x.err
		})
		x.recording = false
		return err
	})
	return n
}
