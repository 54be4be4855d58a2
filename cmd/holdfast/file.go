package main

import "github.com/holdfast-go/holdfast/internal/input/textfile"

// readText reads the text file passed to a flag, up to limit bytes. If e is not nil, - means
// standard input.
func readText(e *environment, flag, name string, limit int64) (text []byte, err error) {
	if name == "-" && e != nil {
		text, err = textfile.Read(e.stdin, limit)
	} else {
		text, err = textfile.File(name, limit)
	}
	if err != nil {
		return nil, usagef("%s: %v", flag, err)
	}
	return text, nil
}
