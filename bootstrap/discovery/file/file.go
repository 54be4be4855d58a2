// Package file discovers nodes from a file that lists their addresses:
//
//	found, err := file.New("/etc/holdfast/nodes")
//
// Each line contains one or more host or host:port entries, separated by commas.
// Comments start with #. The file is reread on every discovery, so an operator or
// script can update it while nodes are starting.
package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/internal/input/textfile"
)

// Limits of a file.
const (
	MaxBytes   = 1 << 20
	MaxTargets = 4096
)

// Discovery reads a file.
type Discovery struct{ path string }

// New returns a discovery that reads the file at path. The file need not exist
// yet.
func New(path string) (*Discovery, error) {
	if path == "" {
		return nil, errors.New("discovery/file: no path: name the file")
	}
	return &Discovery{path: path}, nil
}

// Discover implements [discovery.Discovery]. An error identifies the file and
// every invalid line.
func (d *Discovery) Discover(ctx context.Context) ([]discovery.Target, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("discovery/file: %w", context.Cause(ctx))
	}
	f, err := os.Open(d.path)
	if err != nil {
		return nil, fmt.Errorf("discovery/file: %w", err)
	}

	raw, err := io.ReadAll(io.LimitReader(f, MaxBytes+1))
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, fmt.Errorf("discovery/file: %s: %w", d.path, err)
	}
	targets, err := parse(raw)
	if err != nil {
		return nil, fmt.Errorf("discovery/file: %s: %w", d.path, err)
	}
	return targets, nil
}

func parse(raw []byte) ([]discovery.Target, error) {
	if len(raw) > MaxBytes {
		return nil, fmt.Errorf("more than %d bytes: list contact points, one per line", MaxBytes)
	}
	raw, err := textfile.Text(raw)
	if err != nil {
		return nil, err
	}

	var targets []discovery.Target
	var errs []error
	for n, line := range textfile.Lines(raw) {
		text, _, _ := strings.Cut(line, "#")
		for item := range strings.SplitSeq(strings.Trim(text, ", \t"), ",") {
			t, err := parseTarget(strings.TrimSpace(item))
			if err != nil {
				if len(errs) < 10 {
					errs = append(errs, fmt.Errorf("line %d: %w", n, err))
				}
				continue
			}
			if !slices.Contains(targets, t) {
				targets = append(targets, t)
			}
		}

		if len(targets) > MaxTargets {
			return nil, fmt.Errorf("more than %d contact points", MaxTargets)
		}
	}

	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return targets, nil
}

// parseTarget rejects the characters that result if text is appended to a file in another encoding.
func parseTarget(text string) (discovery.Target, error) {
	if strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII }) {
		return discovery.Target{}, fmt.Errorf("%+.40q is not ASCII: correct the line, and save the file as UTF-8", text)
	}
	return discovery.ParseTarget(text)
}
