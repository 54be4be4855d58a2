package main

import (
	"io"
	"os"
)

// progressWriter returns w if it is a terminal, and otherwise nil.
func progressWriter(w io.Writer) io.Writer {
	if f, ok := w.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode()&os.ModeCharDevice != 0 {
			return w
		}
	}
	return nil
}

// showProgress replaces the terminal's current line. The text is not escaped, so it must not come from a node.
func (e *environment) showProgress(text string) {
	if e.progress != nil {
		_, _ = io.WriteString(e.progress, "\r\x1b[K"+text) // the command's result does not depend on it
	}
}
