package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// scripts are the completions by shell. They call "holdfast complete" for the next words.
var scripts = map[string]string{ //nolint:gochecknoglobals // a constant
	"bash": `_holdfast() {
	local IFS=$'\n'
	COMPREPLY=($(compgen -W "$(holdfast complete -- "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)" -- "${COMP_WORDS[COMP_CWORD]}"))
}
complete -o default -F _holdfast holdfast
`,
	"zsh": `#compdef holdfast
_holdfast() { compadd -- ${(f)"$(holdfast complete -- "${(@)words[2,CURRENT]}" 2>/dev/null)"} }
compdef _holdfast holdfast
`,
	"fish": `complete -c holdfast -a '(holdfast complete -- (commandline -opc)[2..] (commandline -ct) 2>/dev/null)'
`,
}

type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

// Help implements kong.HelpProvider.
func (*completionCmd) Help() string {
	return examples("source <(holdfast completion bash)", "holdfast completion zsh > ~/.zfunc/_holdfast", "holdfast completion fish > ~/.config/fish/completions/holdfast.fish")
}

// Run implements the command.
func (c *completionCmd) Run(e *environment) error {
	_, err := io.WriteString(e.stdout, scripts[c.Shell])
	return err
}

type completeCmd struct {
	Words []string `arg:"" optional:"" help:"The command line so far, including the word being typed."`
}

// Run implements the command.
func (c *completeCmd) Run(e *environment) error {
	parser, err := newParser(&commandTree{}, e, func(int) {})
	if err != nil {
		return err
	}
	for _, word := range completions(parser.Model.Node, c.Words) {
		if _, err := fmt.Fprintln(e.stdout, word); err != nil {
			return err
		}
	}
	return nil
}

// completions returns the possible completions of the last word.
func completions(at *kong.Node, words []string) []string {
	last := ""
	if n := len(words); n > 0 {
		words, last = words[:n-1], words[n-1]
	}
	for _, word := range words {
		for _, child := range at.Children {
			if child.Name == word {
				at = child
				break
			}
		}
	}

	var out []string
	if strings.HasPrefix(last, "-") {
		for _, flags := range at.AllFlags(true) {
			for _, flag := range flags {
				out = append(out, "--"+flag.Name)
			}
		}
	} else {
		for _, child := range at.Children {
			if !child.Hidden {
				out = append(out, child.Name)
			}
		}
		if len(at.Children) == 0 && len(at.Positional) > 0 && at.Positional[0].Enum != "" {
			out = strings.Split(at.Positional[0].Enum, ",")
		}
	}

	out = slices.DeleteFunc(out, func(word string) bool { return !strings.HasPrefix(word, last) })
	slices.Sort(out)
	return out
}

// examples returns command lines as a part of the help of a command.
func examples(lines ...string) string { return "Examples:\n\n    " + strings.Join(lines, "\n    ") }
