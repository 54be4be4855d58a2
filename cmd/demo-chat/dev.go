package main

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-go/holdfast/app"
)

type devFlags struct {
	Unclustered bool `arg:"--unclustered" help:"Run the nodes without a cluster, for comparison. Users on different nodes cannot see each other."`
}

// customize gives the nodes of dev a secret for tokens and each other's addresses.
func (c *devFlags) customize(dev *app.Dev) error {
	secret := filepath.Join(dev.Data, "token-secret")
	dev.Title, dev.Separate = "Chat", c.Unclustered
	dev.Args = []string{"--token-secret-file=" + secret, "--drain-spread=2s"}
	hint := "open two tabs: each node is a chat of its own; without --unclustered they are one"
	if !c.Unclustered {
		dev.Args = append(dev.Args, "--api-peers="+strings.Join(dev.URLs, ","))
		hint = "open two tabs, which are on different nodes, and talk"
	}
	dev.Hints = [][2]string{{"Try", hint}}
	return makeSecret(secret)
}

// makeSecret creates the token secret unless it exists, so that tokens survive a restart of dev.
func makeSecret(file string) error {
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	b := make([]byte, 32)
	_, _ = rand.Read(b) // never fails
	if err := os.WriteFile(file, []byte(hex.EncodeToString(b)+"\n"), 0o600); err != nil {
		return fmt.Errorf("cannot write the secret for tokens: %w: choose another directory with --data", err)
	}
	return nil
}
