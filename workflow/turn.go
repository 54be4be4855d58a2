package workflow

// turn is a goroutine that waits to continue; see order.go.
type turn struct {
	w       *Run
	granted chan struct{}
	// woken is set once a goroutine that waits for branches is ready.
	woken bool
	// Old stored data: rank orders the branches that release 7 has recorded, and is otherwise 0.
	rank int
}

func (w *Run) newTurn() *turn { return &turn{w: w, granted: make(chan struct{})} }

// hasTurn reports whether the goroutine of w executes the function's code. The workflow must have branches.
func (w *Run) hasTurn() bool {
	w.x.mu.Lock()
	defer w.x.mu.Unlock()
	return w.x.order.holder == w
}

// pause finishes the turn of w, if it has one.
func (w *Run) pause() {
	x, o := w.x, w.x.order
	if o == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()

	if o.holder == w {
		if len(o.woken) == 0 && len(o.conditions) > 0 && x.steps.Err() == nil {
			o.checkConditions(w)
		}
		o.holder, o.now = nil, max(o.now, w.now)
		<-o.code
	}
	if o.current == w {
		o.current = nil
	}
	o.dispatch()
}

// resume must be called before w executes the function's code, even if only to run deferred calls.
func (w *Run) resume() {
	x, o := w.x, w.x.order
	if o == nil {
		return
	}
	if !w.hasTurn() {
		o.code <- struct{}{}
	}

	x.mu.Lock()
	defer x.mu.Unlock()
	o.holder, o.nextPlace = w, w.place()
	o.watch()
}

// pauseForStep finishes the turn of w, which has entered a step. Unless the step has finished in an earlier run, it blocks
// until the replay is complete. It does not return if the run stops first.
func (w *Run) pauseForStep(finished bool) {
	x, o := w.x, w.x.order
	w.pause()
	if finished || o == nil || isClosed(o.replayed) {
		return
	}

	x.mu.Lock()
	o.waiting++
	o.watch()
	x.mu.Unlock()

	w.awaitClosed(o.replayed)
	x.mu.Lock()
	o.waiting--
	o.watch()
	x.mu.Unlock()

	if x.steps.Err() != nil {
		w.awaitOtherSteps()
		w.resume()
		unwind()
	}
}

// awaitClosed blocks until c is closed, or until no more steps can start. It releases the permit if it has to wait.
func (w *Run) awaitClosed(c <-chan struct{}) {
	if isClosed(c) {
		return
	}
	w.releasePermit()
	select {
	case <-c:
	case <-w.x.steps.Done():
	}
}

// takeTurn blocks until the step at place may return, or until no more steps can start. It returns false if place is
// not in the queue.
func (w *Run) takeTurn(place string) bool {
	x, o := w.x, w.x.order
	if o == nil {
		return false
	}
	x.mu.Lock()
	_, queued := o.turns[place]
	x.mu.Unlock()
	if !queued {
		return false
	}

	w.pause() // first, or it could finish the turn that is requested below
	t := w.newTurn()
	x.mu.Lock()
	o.turns[place] = t
	o.waiting++
	o.dispatch()
	x.mu.Unlock()

	w.awaitClosed(t.granted)
	return true
}

// awaitQuiet blocks until all outcomes so far have been returned, and the function has reacted to them. It is
// called inside a step, and does not return if the run stops.
func (w *Run) awaitQuiet() {
	x, place := w.x, w.place()+"#quiet"
	x.mu.Lock()
	x.order.add(place)
	x.mu.Unlock()

	w.takeTurn(place)
	w.pause()
	if x.steps.Err() != nil {
		unwind()
	}
}

// awaitBranches blocks until another goroutine has woken t, and it is its turn. It does not return if the run stops.
func (w *Run) awaitBranches(t *turn) {
	x := w.x
	defer w.resume()
	defer w.awaitOtherSteps()

	w.pause()
	x.mu.Lock()
	if !t.woken {
		x.parkForBranches(w)
	}
	x.mu.Unlock()

	w.releasePermit()
	x.endIfIdle()
	w.awaitClosed(t.granted)
	if x.steps.Err() != nil {
		unwind()
	}
	w.acquirePermit()
}
