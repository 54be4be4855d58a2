//go:build !linux

package sqlite

func holdLifeLock(string) string { return "" }

func hasProcessExited(string, string) bool { return false }

func hasConnections(string) bool { return false }
