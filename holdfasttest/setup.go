package holdfasttest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// Env is passed to [Config.Setup]. It corresponds to app.Env in a real program. To use the same entities in
// both, list them in a function that receives the view from [Env.OpenView], and call it from each Setup.
type Env struct {
	// Config is a copy of the configuration for the current run. Setup may modify it, for example to add a
	// projection to Entities or to set Handler. Changes to Runs, Seed, Start and Setup have no effect.
	Config *Config

	deferred []func() error
	viewFile string
	services *services
	serveErr error
}

// Defer registers a function that is called after the run's nodes have stopped. The functions run in reverse
// order of registration. An error fails the run.
func (e *Env) Defer(f func() error) { e.deferred = append(e.deferred, f) }

// OpenView opens the run's SQLite database, which starts empty and is deleted after the run. Use db for queries,
// and pass view to projection.New. Injected faults do not affect the database.
func (e *Env) OpenView(ctx context.Context) (db *sql.DB, view *projection.SQL, err error) {
	if e.viewFile == "" {
		dir, err := os.MkdirTemp("", "holdfasttest-")
		if err != nil {
			return nil, nil, err
		}
		e.Defer(func() error { return os.RemoveAll(dir) })
		e.viewFile = filepath.Join(dir, "views")
	}
	if db, err = sqlite.OpenView(ctx, e.viewFile); err != nil {
		return nil, nil, err
	}
	e.Defer(db.Close)
	return db, projection.SQLite(db), nil
}

// setUp calls Config.Setup. After an error, it has already called the deferred functions.
func (e *Env) setUp(ctx context.Context) error {
	if e.Config.Setup == nil {
		return nil
	}
	e.Config.Entities = slices.Clone(e.Config.Entities)
	err := e.Config.Setup(ctx, e)
	if err == nil {
		err = errors.Join(e.serveErr, e.Config.Validate())
	}
	if err != nil {
		return fmt.Errorf("holdfasttest: Config.Setup: %w", errors.Join(err, e.close()))
	}
	return nil
}

func (e *Env) close() error {
	var errs []error
	for _, f := range slices.Backward(e.deferred) {
		errs = append(errs, f())
	}
	return errors.Join(errs...)
}

// describeSharedViews describes the SQL views that keep their data between runs. It returns "" if there are none.
func (c Config) describeSharedViews() string {
	var text strings.Builder
	for _, e := range c.Entities {
		// The event type is unknown here, so no type assertion can match a Projection[E, *sql.Tx].
		if view, ok := e.(interface{ Name() string }); ok && strings.HasSuffix(fmt.Sprintf("%T", e), ",*database/sql.Tx]") {
			fmt.Fprintf(&text, "The view %q still has the data of earlier runs, but each run has a new journal. Create the view in Config.Setup, with Env.OpenView.\n\n", view.Name())
		}
	}
	return text.String()
}
