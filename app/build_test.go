package app

import (
	"os"
	"regexp"
	"testing"

	"github.com/holdfast-go/holdfast/app/internal/deployfiles"
)

// The official Go images refuse a module that requires a later release.
func TestDockerfileHasGoOfModule(t *testing.T) {
	for _, tt := range []struct{ module, workspace, want string }{
		{"go 1.26.8\n", "", "golang:1.26"},
		{"go 1.27.3\n", "", "golang:1.27"},
		{"// go 1.30\r\ngo\t1.27 // current\r\n", "", "golang:1.27"},
		{"go 1.28rc1\n", "", "golang:1.28rc1"},
		{"go 1.26\ntoolchain go1.27.3\n", "", "golang:1.26"},
		{"go 1.26\n", "go 1.27.3\nuse .\n", "golang:1.27"},
		{"", "", "golang:1.26"},
	} {
		dir := t.TempDir()
		t.Chdir(dir)
		for name, text := range map[string]string{"go.mod": "module github.com/holdfast-go/holdfast\n" + tt.module, "go.work": tt.workspace} {
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}

		cfg := deployfiles.Config{Name: "shop"}
		if err := describeBuild(&cfg, dir+"/deploy"); err != nil {
			t.Fatal(err)
		}
		files, err := deployfiles.Render(cfg)
		var got []byte
		for _, f := range files {
			got = append(got, regexp.MustCompile(`golang:\S+`).FindString(f.Text)...)
		}
		if string(got) != tt.want || err != nil {
			t.Errorf("%q: got %s, %v, want %s", tt.module+tt.workspace, got, err, tt.want)
		}
	}
}
