package rig

import (
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

// Place is an address at which processes run, one after the other.
type Place struct {
	// Index of the place, from 0.
	Index int

	rig        *Rig
	host, zone string
	starts     int

	mu     sync.Mutex
	wanted bool
	now    *Process
	// restartAfter is how long the next start waits.
	restartAfter time.Duration
	poke         wait.Signal
}

// restartPause is the least time between two processes at a place.
const restartPause = 300 * time.Millisecond

// Want says whether a process is to run here, and how long its start waits.
func (at *Place) Want(wanted bool, restartAfter time.Duration) {
	at.mu.Lock()
	at.wanted, at.restartAfter = wanted, restartAfter
	at.mu.Unlock()
	at.poke.Notify()
}

// Now returns the process that runs here, nil for none.
func (at *Place) Now() *Process {
	at.mu.Lock()
	defer at.mu.Unlock()
	return at.now
}

func (at *Place) state() (wanted bool, restartAfter time.Duration) {
	at.mu.Lock()
	defer at.mu.Unlock()
	return at.wanted, at.restartAfter
}

// addr is where other nodes reach the one at this place.
func (at *Place) addr() string { return at.host + ":25520" }

// supervise keeps a process here for as long as one is wanted.
func (at *Place) supervise() {
	r := at.rig
	for {
		wanted, after := at.state()
		if !wanted {
			select {
			case <-at.poke:
				continue
			case <-r.stop:
				return
			}
		}

		select {
		case <-time.After(after):
		case <-r.stop:
			return
		}

		p := r.newProcess(at)
		at.mu.Lock()
		at.now = p
		at.mu.Unlock()
		p.run()
		at.mu.Lock()
		at.now = nil
		at.restartAfter = max(at.restartAfter, restartPause)
		at.mu.Unlock()

		select {
		case <-r.stop:
			return
		default:
		}
	}
}

// Host is the IP address of the place.
func (at *Place) Host() string { return at.host }
