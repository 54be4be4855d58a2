package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

const tableFile = ".ci/long-steps.yaml"

// table is the contents of tableFile, whose comments describe the fields.
type table struct {
	Required []step
	Steps    []step
	Rules    []rule
}

type step struct {
	Name, Day, Covers string
	Release, Weekly   bool
	Budget            time.Duration
	Includes          []string
}

type rule struct {
	Paths        []string
	IfPackageHas *regexp.Regexp `yaml:"ifPackageHas"`
	Steps        []string
	Exempt       string
}

func loadTable(tree fs.FS) (*table, error) {
	text, err := fs.ReadFile(tree, tableFile)
	if err != nil {
		return nil, err
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	var t table
	if err := decoder.Decode(&t); err != nil {
		return nil, fmt.Errorf("%s: %w", tableFile, err)
	}

	for _, s := range slices.Concat(t.Required, t.Steps) {
		if s.Budget <= 0 {
			return nil, fmt.Errorf("%s: the step %s must have a budget", tableFile, s.Name)
		}
	}

	for _, r := range t.Rules {
		if (len(r.Steps) == 0) == (r.Exempt == "") {
			return nil, fmt.Errorf("%s: the rule for %v must have either steps or exempt", tableFile, r.Paths)
		}
		for _, name := range r.Steps {
			if !slices.ContainsFunc(t.Steps, func(s step) bool { return s.Name == name && !s.Weekly }) {
				return nil, fmt.Errorf("%s: the rule for %v has the unknown or weekly step %q", tableFile, r.Paths, name)
			}
		}
	}
	return &t, nil
}

// find returns the required or long step that has or includes a name.
func (t *table) find(name string) (step, error) {
	for _, s := range slices.Concat(t.Required, t.Steps) {
		if s.Name == name || slices.Contains(s.Includes, name) {
			return s, nil
		}
	}
	return step{}, fmt.Errorf("%s has no step %q", tableFile, name)
}

// stepsOn returns the steps that are scheduled for a day.
func (t *table) stepsOn(day time.Weekday) []step {
	return slices.DeleteFunc(slices.Clone(t.Steps), func(s step) bool { return s.Day != day.String() })
}

// affectedSteps returns the steps that a change to the files needs.
func (t *table) affectedSteps(tree fs.FS, files []string) ([]step, error) {
	needed := map[string]bool{}
	for _, r := range t.Rules {
		for _, file := range files {
			applies, err := r.applies(tree, file)
			if err != nil {
				return nil, err
			}
			if applies {
				for _, name := range r.Steps {
					needed[name] = true
				}
				break
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(t.Steps), func(s step) bool { return !needed[s.Name] }), nil
}

func (r rule) applies(tree fs.FS, file string) (bool, error) {
	if !slices.ContainsFunc(r.Paths, func(pattern string) bool { return matches(pattern, file) }) {
		return false, nil
	}
	if r.IfPackageHas == nil {
		return true, nil
	}
	if path.Ext(file) != ".go" {
		return false, nil
	}

	sources, err := fs.Glob(tree, path.Join(path.Dir(file), "*.go"))
	if err != nil {
		return false, err
	}
	for _, source := range sources {
		if text, err := fs.ReadFile(tree, source); err != nil || r.IfPackageHas.Match(text) {
			return err == nil, err
		}
	}
	return false, nil
}

// matches reports whether a path of a rule includes a file. The root directory stands for the
// root package only, not for files such as README.md.
func matches(pattern, file string) bool {
	if prefix, ok := strings.CutSuffix(pattern, "**"); ok {
		return strings.HasPrefix(file, prefix)
	}
	return pattern == file || (pattern == path.Dir(file) && (pattern != "." || path.Ext(file) == ".go"))
}
