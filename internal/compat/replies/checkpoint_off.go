//go:build !checkpoints

package main

import "context"

func checkpoint(context.Context) error { return nil }
