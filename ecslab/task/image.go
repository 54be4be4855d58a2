package task

import (
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Image is the root of a container and how to start it.
type Image struct {
	// Name that it is known by.
	Name string
	// Root is the directory that holds its files. It is not written to.
	Root string
	// Entrypoint and Command are joined; a task definition may replace either.
	Entrypoint, Command []string
	// Env as name=value.
	Env []string
	// User as "uid" or "uid:gid", "" for root.
	User string

	here bool // the root is that of this machine
}

// Here makes an image of a program of this machine: it sees all files, and has this program's
// environment and user.
func Here(program string, args ...string) Image {
	return Image{Name: program, Root: "/", Entrypoint: []string{program}, Command: args, Env: os.Environ(), here: true}
}

// FromBinary makes an image of one program, as a Containerfile that starts from
// scratch does: the program is /<its name>, its arguments are command. The image
// is made below dir. The program must be linked statically: there is no loader.
func FromBinary(dir, name, program string, command ...string) (Image, error) {
	if err := checkStatic(program); err != nil {
		return Image{}, err
	}
	root := filepath.Join(dir, strings.NewReplacer("/", "_", ":", "_").Replace(name))
	entry := "/" + filepath.Base(program)
	for _, d := range []string{"data", "etc/ssl/certs", "tmp"} {
		if err := os.MkdirAll(filepath.Join(root, d), 0o755); err != nil {
			return Image{}, err
		}
	}

	for _, writable := range []string{"data", "tmp"} {
		if err := os.Chmod(filepath.Join(root, writable), 0o777|os.ModeSticky); err != nil {
			return Image{}, err
		}
	}
	if err := copyFile(filepath.Join(root, entry), program); err != nil {
		return Image{}, fmt.Errorf("task: making the image %s: %w", name, err)
	}
	return Image{Name: name, Root: root, Entrypoint: []string{entry}, Command: command, Env: []string{"HOLDFAST_DATA=/data"}, User: "65532:65532"}, nil
}

// checkStatic reports what is wrong with a program that is to run without a loader.
func checkStatic(program string) error {
	f, err := elf.Open(program)
	if err != nil {
		return fmt.Errorf("task: %s: %w: build it with CGO_ENABLED=0 go build", program, err)
	}
	defer f.Close() //nolint:errcheck // it was only read
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			return fmt.Errorf("task: %s is linked dynamically, and its image has no loader: build it with CGO_ENABLED=0 go build", program)
		}
	}
	return nil
}

func copyFile(to, from string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // it was only read
	out, err := os.OpenFile(to, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

// parseUser splits "uid:gid".
func parseUser(s string) (uid, gid int, err error) {
	if s == "" {
		return 0, 0, nil
	}
	u, g, given := strings.Cut(s, ":")
	if uid, err = strconv.Atoi(u); err == nil && given {
		gid, err = strconv.Atoi(g)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("task: the user %q is not numeric: the lab reads no /etc/passwd", s)
	}
	return uid, gid, nil
}
