package main

import (
	"context"
	"errors"
	"net/http"
	"os"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/onvpc"
)

// beRelease does not return in a process that is to be a node of a release with a flaw. It joins
// the bank, takes requests, and has no accounts.
func beRelease() {
	flaw := chaos.Flaw(os.Getenv(onvpc.ReleaseFlaw))
	if flaw == "" {
		return
	}
	release := &releaseFlags{flaw: flaw}
	app.Program{Config: holdfast.Config{Cluster: "demo-bank", HTTP: &holdfast.HTTP{Handler: release.handler}}, JournalFile: "bank.sqlite", Flags: release}.Main()
}

// releaseFlags has the flags that the target gives to all nodes.
type releaseFlags struct {
	RequestTimeout time.Duration `arg:"--request-timeout"`
	Owners         string        `arg:"--owners"`

	flaw chaos.Flaw
}

// crashAfter is how long a node works that crashes.
const crashAfter = 3 * time.Second

// handler injects the flaw, and fails every request.
func (c *releaseFlags) handler(n *holdfast.Node) http.Handler {
	switch c.flaw { //nolint:exhaustive // of a release
	case chaos.CrashingRelease:
		go crash(n)
	case chaos.UnreadyRelease:
		if err := n.CheckHealth(httpapi.Ready, "warm-up", func(context.Context) error { return errors.New("the cache is empty") }); err != nil {
			panic(err)
		}
	}
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
		_, _ = w.Write([]byte(`{"code":"internal"}`)) // the client has gone when this fails
	})
}

// crash ends the process some time after the node is ready.
func crash(n *holdfast.Node) {
	tick := time.NewTicker(crashAfter)
	defer tick.Stop()
	for range tick.C {
		if ready, _ := n.Ready(context.Background()); ready {
			panic("the new release divides by zero")
		}
	}
}
