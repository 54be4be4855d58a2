//go:build !linux || !amd64

package clock

import (
	"context"
	"errors"
	"time"
)

// Missing returns an error: this package works on Linux on amd64.
func Missing() error {
	return errors.New("clock: clocks of processes can be set on Linux on amd64 only")
}

// Set returns an error, as Missing does.
func Set(context.Context, int, time.Duration) error { return Missing() }
