package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
)

// printInputs prints the hash of a step's inputs in a checkout. Uncommitted and untracked files count, but the
// commit does not.
func printInputs(ctx context.Context, root string, s step, out io.Writer) error {
	list, err := runGit(ctx, root, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	if err != nil {
		return err
	}
	files := strings.FieldsFunc(list, func(r rune) bool { return r == 0 })
	slices.Sort(files)
	hash, err := hashInputs(os.DirFS(root), slices.Compact(files), s)
	if err == nil {
		_, err = fmt.Fprintln(out, hash)
	}
	return err
}

// hashInputs returns a hash of the shell functions of a step, and of the files on which its result depends.
func hashInputs(tree fs.FS, files []string, s step) (string, error) {
	all, err := loadScript(tree)
	if err != nil {
		return "", err
	}
	own, err := all.functionsOf(s.Name)
	if err != nil {
		return "", err
	}

	hash := sha256.New()
	for _, f := range slices.Sorted(maps.Keys(own)) {
		_, _ = fmt.Fprintln(hash, own[f])
	}

	// A test file is an input only if the step runs tests in its directory, so those directories are found first.
	runs := own.testRuns()
	everything := s.AllTests || slices.ContainsFunc(runs, func(r testRun) bool {
		return r.computesPackages() || slices.Contains(r.packages, "...")
	})
	texts := map[string][]byte{}
	var tested []string // directories
	for _, file := range files {
		text, err := fs.ReadFile(tree, file)
		if errors.Is(err, fs.ErrNotExist) {
			continue // deleted, but not yet committed
		}
		if err != nil {
			return "", err
		}

		texts[file] = text
		if !isTest(file) {
			continue
		}
		f, err := parseTestFile(file, text)
		if err != nil {
			return "", fmt.Errorf("%s: %w", file, err)
		}
		if slices.ContainsFunc(runs, func(r testRun) bool { return r.selects(f) }) {
			tested = append(tested, f.dir)
		}
	}

	for _, file := range slices.Sorted(maps.Keys(texts)) {
		needed := true
		switch {
		case isTest(file):
			// A test may run the tests in its subdirectories, as in internal/compat.
			needed = everything || slices.ContainsFunc(tested, func(dir string) bool { return dir == path.Dir(file) || strings.HasPrefix(file, dir+"/") })
		case file == tableFile, path.Dir(file) == ".ci" && path.Ext(file) == ".sh":
			needed = everything // other steps depend only on their own functions
		case path.Ext(file) == ".md":
			needed = !s.CodeOnly
		}
		if needed {
			_, _ = fmt.Fprintf(hash, "%q %x\n", file, sha256.Sum256(texts[file]))
		}
	}
	return fmt.Sprintf("%x", hash.Sum(nil)), nil
}

// isTest reports whether a file is part of a package's tests. A file in testdata is an input of other tests.
func isTest(file string) bool {
	return strings.HasSuffix(file, "_test.go") && !strings.Contains(file, "/testdata/")
}
