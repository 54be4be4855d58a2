package file

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/discoverytest"
)

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func at(t *testing.T, path string) *Discovery {
	t.Helper()
	d, err := New(path)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestConformance(t *testing.T) {
	discoverytest.Run(t, discoverytest.Suite{New: func(t *testing.T, want []discovery.Target) discovery.Discovery {
		t.Helper()
		path := filepath.Join(t.TempDir(), "nodes")
		text := "# the nodes\n\n"
		for _, w := range want {
			text += w.Host + " # a node\n"
		}
		write(t, path, text)
		return at(t, path)
	}})
}

func TestFileRereadOnEachDiscovery(t *testing.T) {
	path := filepath.Join(t.TempDir(), "nodes")
	d := at(t, path)
	if got, err := d.Discover(t.Context()); err == nil || got != nil || !strings.Contains(err.Error(), path) {
		t.Errorf("no file: got %v, %v, want an error that names it", got, err)
	}
	for _, text := range []string{"10.0.0.1:9002", "10.0.0.2\r\n10.0.0.2\r\n", "\xef\xbb\xbf# nodes of the bank\r\n10.0.0.3:9002\r\n"} {
		write(t, path, text)
		got, err := d.Discover(t.Context())
		if err != nil || len(got) != 1 || !strings.Contains(text, got[0].Host) || strings.HasPrefix(got[0].Host, "\ufeff") {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
}

func TestContactPointsMayShareALine(t *testing.T) {
	path := filepath.Join(t.TempDir(), "nodes")
	write(t, path, "10.0.0.1:9002, 10.0.0.2:9002,\nnode-3,node-4 # new\n")
	if got, err := at(t, path).Discover(t.Context()); err != nil || len(got) != 4 || got[1].Host != "10.0.0.2" || got[3].Host != "node-4" {
		t.Errorf("got %v, %v, want four", got, err)
	}
}

func TestErrorIdentifiesInvalidLines(t *testing.T) {
	path := filepath.Join(t.TempDir(), "nodes")
	write(t, path, "ok:1\nhost:0\n\na b\n")
	_, err := at(t, path).Discover(t.Context())
	for _, want := range []string{path, "line 2", "line 4"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
}

func TestMixedEncodingsAreRejected(t *testing.T) {
	path := filepath.Join(t.TempDir(), "nodes")
	for _, appended := range []string{"\n", "10.0.0.2"} {
		write(t, path, "\xff\xfea\x00\n\x00"+appended)
		if got, err := at(t, path).Discover(t.Context()); err == nil || !strings.Contains(err.Error(), "save the file as UTF-8") {
			t.Errorf("%q: got %v, %v, want an error about the encoding", appended, got, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("10.0.0.1:9002\n# no\n[::1]:1\nhost"))
	f.Add([]byte("a b\n:\n\x00"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		targets, err := parse(raw)
		if err != nil && targets != nil {
			t.Fatalf("got %v and %v", targets, err)
		}
		for _, target := range targets {
			if err := target.Validate(); err != nil {
				t.Errorf("got a target that is not valid: %v", err)
			}
		}
	})
}
