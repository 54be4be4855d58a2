package main

import (
	"context"
	"fmt"
	"go/scanner"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// changedFiles returns the files that differ from the common ancestor of base and HEAD by more than Go comments. A
// moved file appears under both names.
func changedFiles(ctx context.Context, root, base string) ([]string, error) {
	git := func(args ...string) (string, error) {
		out, err := runGit(ctx, root, args...)
		if err != nil {
			return "", fmt.Errorf("list the changes since %q: %w", base, err)
		}
		return out, nil
	}
	ancestor, err := git("merge-base", "--end-of-options", base, "HEAD")
	if err != nil {
		return nil, err
	}

	ancestor = strings.TrimSpace(ancestor)
	var files []string
	for _, args := range [][]string{
		{"diff", "-z", "--name-only", "--no-renames", ancestor, "--"},
		{"ls-files", "-z", "--others", "--exclude-standard"},
	} {
		out, err := git(args...)
		if err != nil {
			return nil, err
		}
		files = append(files, strings.FieldsFunc(out, func(r rune) bool { return r == 0 })...)
	}

	return slices.DeleteFunc(files, func(file string) bool {
		now, err := os.ReadFile(filepath.Join(root, file))
		if err != nil || filepath.Ext(file) != ".go" {
			return false
		}
		before, err := git("show", ancestor+":"+file)
		return err == nil && slices.Equal(tokens([]byte(before)), tokens(now))
	}), nil
}

// tokens returns the tokens and compiler directives of a Go file.
func tokens(source []byte) (all []string) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), source, nil, scanner.ScanComments)
	for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
		if kind != token.COMMENT || strings.HasPrefix(text, "//go:") {
			all = append(all, kind.String()+text)
		}
	}
	return all
}

func runGit(ctx context.Context, root string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir, cmd.Stderr = root, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%w: %s", err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}
