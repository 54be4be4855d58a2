package reload

import (
	"context"
	"crypto/sha256"
	"log/slog"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/input/textfile"
)

const (
	// Pause is how often files are looked at, at most.
	Pause = time.Second
	// MaxSize bounds the size of a file.
	MaxSize = 1 << 20
)

// Files is a value read from files that may be replaced while the process
// runs. They are compared by what is in them, because a replacement may have
// the size and the time of what it replaces.
type Files[T any] struct {
	names []string
	parse func(contents [][]byte) (T, error)
	log   *slog.Logger

	mu     sync.Mutex
	value  T
	sum    [sha256.Size]byte
	looked time.Time
	failed bool // the last look, which has been logged
}

// Watch reads the files for the first time. parse gets their text as [textfile.Text]
// returns it.
func Watch[T any](log *slog.Logger, parse func([][]byte) (T, error), names ...string) (*Files[T], error) {
	f := &Files[T]{names: names, parse: parse, log: log, looked: time.Now()}
	contents, sum, err := readAll(names)
	if err != nil {
		return nil, err
	}
	if f.value, err = parse(contents); err != nil {
		return nil, err
	}
	f.sum = sum
	return f, nil
}

// Current returns what is in the files, or the last good value when they cannot
// be read. It looks at them at most once each Pause.
func (f *Files[T]) Current(ctx context.Context) T {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.looked) < Pause {
		return f.value
	}

	f.looked = time.Now()
	contents, sum, err := readAll(f.names)
	if err == nil && sum == f.sum {
		f.failed = false
		return f.value
	}

	var value T
	if err == nil {
		value, err = f.parse(contents)
	}
	if err != nil {
		if !f.failed {
			f.log.WarnContext(ctx, "file cannot be used, keeping its previous content", slog.Any("files", f.names), slog.Any("error", err))
		}
		f.failed = true
		return f.value
	}

	f.value, f.sum, f.failed = value, sum, false
	f.log.InfoContext(ctx, "file was replaced", slog.Any("files", f.names))
	return f.value
}

func readAll(names []string) (contents [][]byte, sum [sha256.Size]byte, err error) {
	all := sha256.New()
	for _, name := range names {
		data, err := textfile.File(name, MaxSize)
		if err != nil {
			return nil, sum, err
		}
		one := sha256.Sum256(data)
		all.Write(one[:])
		contents = append(contents, data)
	}
	return contents, [sha256.Size]byte(all.Sum(nil)), nil
}
