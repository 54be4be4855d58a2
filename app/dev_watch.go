package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/app/internal/devproxy"
	"github.com/holdfast-go/holdfast/app/internal/supervisor"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// watchEvery is how often the source files are checked. Polling a few directories is cheap, and also
	// works on the shared folders of containers, which send no notifications.
	watchEvery = 300 * time.Millisecond
	// readyWithin is how long a replaced node may take to become ready.
	readyWithin = 2 * time.Minute
)

// devSource is the source code of the running program.
type devSource struct {
	build

	// builds is the directory for the executables.
	builds string
	// paths are the files and package directories outside the module cache.
	paths []string
	// built is the result of fingerprint when the last build started.
	built string
}

func newDevSource(ctx context.Context, data string) (*devSource, error) {
	b, err := currentBuild()
	if err != nil {
		return nil, err
	}
	builds, err := filepath.Abs(filepath.Join(data, "builds"))
	if err != nil {
		return nil, err
	}
	s := &devSource{build: b, builds: builds}
	return s, s.refreshFiles(ctx)
}

// goCommand runs the go command on the main package. Its error is the command's output, if there is any.
func (s *devSource) goCommand(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", append(args, "-tags="+strings.Join(s.tags, ","), s.pkg)...)
	cmd.Dir = s.root
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && len(exit.Stderr) > 0 {
		err = errors.New(strings.TrimSpace(string(exit.Stderr)))
	}
	return string(out), err
}

// refreshFiles finds the source files again, because a change may add imports, and marks them as built.
func (s *devSource) refreshFiles(ctx context.Context) error {
	out, err := s.goCommand(ctx, "list", "-e", "-deps", "-json=ImportPath,Dir,EmbedFiles,Module")
	var paths []string
	if err == nil {
		paths, err = sourcePaths(out)
	}
	if err == nil {
		s.paths = append(paths, filepath.Join(s.root, "go.mod"), filepath.Join(s.root, "go.sum"))
	}
	s.built = s.fingerprint()
	return err
}

// sourcePaths returns the package directories and embedded files of the local modules in the JSON
// output of go list. It includes the directories of imported packages that do not exist yet.
func sourcePaths(list string) ([]string, error) {
	var paths, missing []string
	modules := map[string]string{} // directories by module path
	for decoder := json.NewDecoder(strings.NewReader(list)); decoder.More(); {
		var p struct {
			ImportPath, Dir string
			EmbedFiles      []string
			Module          struct {
				Path, Dir string
				Main      bool
				Replace   *struct{ Version string }
			}
		}
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("reading the output of go list: %w", err)
		}

		switch m := p.Module; {
		case p.Dir == "":
			missing = append(missing, p.ImportPath)
		case m.Main || (m.Replace != nil && m.Replace.Version == ""):
			modules[m.Path] = m.Dir
			paths = append(paths, p.Dir)
			for _, name := range p.EmbedFiles {
				paths = append(paths, filepath.Join(p.Dir, name))
			}
		}
	}

	for _, pkg := range missing {
		for module, dir := range modules {
			if rest, ok := strings.CutPrefix(pkg+"/", module+"/"); ok {
				paths = append(paths, filepath.Join(dir, rest))
			}
		}
	}
	return paths, nil
}

// fingerprint returns a string that changes whenever a source file is added, modified or removed.
func (s *devSource) fingerprint() string {
	var b strings.Builder
	add := func(name string) {
		if info, err := os.Stat(name); err == nil {
			fmt.Fprintln(&b, name, info.Size(), info.ModTime().UnixNano())
		}
	}
	for _, path := range s.paths {
		entries, err := os.ReadDir(path)
		if err != nil { // it is a file
			add(path)
		}
		for _, e := range entries {
			if name := e.Name(); filepath.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go") && name[0] != '.' {
				add(filepath.Join(path, name))
			}
		}
	}
	return b.String()
}

// awaitChange returns true once the source has changed and then stayed the same for a moment, because
// an editor or Git may write multiple files. It returns false if ctx is done.
func (s *devSource) awaitChange(ctx context.Context) bool {
	for last := s.built; wait.Sleep(ctx, watchEvery); {
		now := s.fingerprint()
		if now == last && now != s.built {
			return true
		}
		last = now
	}
	return false
}

// compile builds the program into a new file.
func (s *devSource) compile(ctx context.Context, number int) (exe string, err error) {
	if err := s.refreshFiles(ctx); err != nil {
		return "", err
	}
	exe = filepath.Join(s.builds, fmt.Sprintf("build-%d.exe", number)) // Windows needs the extension
	args := []string{"build", "-o", exe}
	// Omitting debug information, as go run does, links faster. The flag would replace the user's own linker flags.
	if flags, err := exec.CommandContext(ctx, "go", "env", "GOFLAGS").Output(); err == nil && !strings.Contains(string(flags), "-ldflags") {
		args = append(args, "-ldflags=-s -w")
	}
	_, err = s.goCommand(ctx, args...)
	return exe, err
}

// watchSource rebuilds the program after each change and replaces the nodes, until ctx is done.
func (d *dev) watchSource(ctx context.Context, door *devproxy.Door, nodes *supervisor.Supervisor, original string) {
	defer os.RemoveAll(d.source.builds) //nolint:errcheck // the next run overwrites what remains
	select {
	case <-door.AllReady():
	case <-ctx.Done():
		return
	}

	running := original
	for number := 1; d.source.awaitChange(ctx); number++ {
		d.printf("The source has changed. Building …")
		exe, err := d.source.compile(ctx, number)
		if err != nil {
			if ctx.Err() == nil {
				d.printf("%v\nThe nodes keep running the previous build.", err)
			}
			continue
		}

		d.notices.Reset()
		unused := exe
		if d.updateNodes(ctx, nodes, running, exe) {
			unused, running = running, exe
		}
		if unused != original {
			_ = os.Remove(unused) // the directory is removed at the end
		}
	}
}

// updateNodes replaces the nodes one at a time, and reports whether all of them run the next build. If a node
// does not become ready, it returns the replaced nodes to the previous build.
func (d *dev) updateNodes(ctx context.Context, nodes *supervisor.Supervisor, previous, next string) bool {
	for i, n := range d.nodes {
		before := len(d.readLog(n.Name))
		err := d.replaceNode(ctx, nodes, n, next)
		if ctx.Err() != nil {
			return false
		}
		if err == nil {
			d.printf("%s runs the new build", n.Name)
			continue
		}

		d.printf("%s %v; returning to the previous build", n.Name, err)
		if lines := d.readLog(n.Name); len(lines) > before {
			d.printf("  %s", strings.Join(d.findCause(lines[before:]), "\n  "))
		}
		for ; i >= 0; i-- {
			if err := d.replaceNode(ctx, nodes, d.nodes[i], previous); err != nil && ctx.Err() == nil {
				d.printf("%s %v, even with the previous build", d.nodes[i].Name, err)
			}
		}
		d.printf("All nodes run the previous build.")
		return false
	}
	d.printf("All nodes run the new build.")
	return true
}

// replaceNode restarts a node with another executable, and waits until it is ready.
func (d *dev) replaceNode(ctx context.Context, nodes *supervisor.Supervisor, n devNode, exe string) error {
	d.setReplacing(n.Name)
	defer d.setReplacing("")
	exited, err := nodes.Replace(ctx, n.Name, exe)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, readyWithin)
	defer cancel()
	return wait.Until(ctx, watchEvery/3, func(ctx context.Context) error {
		select {
		case <-exited:
			return wait.Final(errors.New("exited during startup"))
		default:
		}
		if !isReady(ctx, n) {
			return fmt.Errorf("was not ready within %v", readyWithin)
		}
		return nil
	})
}

// setReplacing suppresses the usual reports about a node that stops and starts.
func (d *dev) setReplacing(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.exits, d.replacing)
	d.replacing = name
}

func isReady(ctx context.Context, n devNode) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Management+"/ready", nil)
	if err != nil {
		return false
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}
