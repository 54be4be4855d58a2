package sqlite

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"
)

// Defaults of Config.
const (
	DefaultRetention   = 24 * time.Hour
	DefaultBusyTimeout = 15 * time.Second
	DefaultReaders     = 4
)

// Config configures a Store. Only Path is required.
type Config struct {
	// Path is the path of the database file. Open creates the file if necessary, but its
	// directory must exist. The store creates three more files in that directory, with the
	// suffixes "-wal", "-shm" and ".gate".
	//
	// The file must be on a local disk, not on NFS or EFS, because SQLite's write-ahead log
	// needs shared memory.
	Path string
	// Retention is how long the store keeps a command's record in order to recognize
	// retries. Retention must be longer than the period during which callers retry a
	// command. Only the time during which some process has the file open counts toward
	// Retention. Defaults to 24 hours.
	Retention time.Duration
	// BusyTimeout limits how long a write waits for another process that is writing to the
	// file. A write takes two locks, the store's ".gate" file and SQLite's own lock, and
	// may wait this long for each. Defaults to 15 seconds.
	BusyTimeout time.Duration
	// Readers is the number of connections used to load entities. Defaults to 4. The store opens two
	// more for views, and one for the cluster's lease and health check.
	Readers int
	// Logger receives log records. By default they are discarded.
	Logger *slog.Logger
}

// WithDefaults returns a copy with every zero field set to its default.
func (c Config) WithDefaults() Config {
	c.Retention = cmp.Or(c.Retention, DefaultRetention)
	c.BusyTimeout = cmp.Or(c.BusyTimeout, DefaultBusyTimeout)
	c.Readers = cmp.Or(c.Readers, DefaultReaders)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return c
}

// Validate returns an error that lists all problems with the configuration, or nil.
func (c Config) Validate() error {
	var errs []error
	if c.Path == "" {
		errs = append(errs, errors.New("journal/sqlite: Path is empty: name the database file"))
	}
	if c.Retention < 0 {
		errs = append(errs, fmt.Errorf("journal/sqlite: Retention is %v: it must be positive", c.Retention))
	}
	if c.BusyTimeout != 0 && c.BusyTimeout < time.Millisecond {
		errs = append(errs, fmt.Errorf("journal/sqlite: BusyTimeout is %v: it must be at least 1ms", c.BusyTimeout))
	}
	if c.Readers < 0 || c.Readers > 64 {
		errs = append(errs, fmt.Errorf("journal/sqlite: Readers is %d: it must be 1 to 64", c.Readers))
	}
	return errors.Join(errs...)
}
