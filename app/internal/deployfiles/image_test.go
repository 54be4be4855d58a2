package deployfiles_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/app/internal/deployfiles"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// The script runs on a small stand-in for Holdfast, with an engine that only saves the build context.
func TestImageScript(t *testing.T) {
	sample := slowtest.Every(3)
	if testing.Short() {
		t.Skip("builds programs")
	}
	const (
		library     = "github.com/holdfast-go/holdfast"
		certificate = "-----BEGIN CERTIFICATE-----\npublic\n-----END CERTIFICATE-----\n"
		key         = "-----BEGIN PRIVATE KEY-----\nsecret\n-----END PRIVATE KEY-----\n"
		goMod       = "module example.com/shop\ngo 1.26\nrequire " + library + " v0.0.0\nreplace " + library + " => ../holdfast\nrequire example.com/money v0.0.0\n"
		money       = "replace example.com/money v0.0.0 => ../money\n"
	)
	for name, tt := range slowtest.Sorted(map[string]struct {
		goMod, goWork string
		vendor        bool
	}{
		"module":    {goMod: goMod + money},
		"vendored":  {goMod: goMod + money, vendor: true},
		"workspace": {goMod: goMod, goWork: "go 1.26\nuse ./shop\nuse ./money\nreplace example.com/money v0.0.0 => ./money\n"},
	}) {
		t.Run(name, func(t *testing.T) {
			sample.Select(t)
			root := t.TempDir()
			c := shop()
			files, _ := render(t, c)
			if _, err := deployfiles.Write(filepath.Join(root, "shop", c.Dir), files, false); err != nil {
				t.Fatal(err)
			}

			files = nil
			for name, text := range map[string]string{
				"engine":                        "#!/bin/bash\ncp -r \"${!#}\" \"$(dirname \"$0\")/context\"\n",
				"go.work":                       tt.goWork,
				"holdfast/go.mod":               "module " + library + "\ngo 1.26\n",
				"holdfast/holdfast.go":          "package holdfast\n",
				"holdfast/cmd/holdfast/main.go": "package main\nfunc main() {}\n",
				"money/go.mod":                  "module example.com/money\ngo 1.26\n",
				"money/money.go":                "package money\n",
				"shop/go.mod":                   tt.goMod,
				"shop/main.go":                  "package main\nimport (_ \"time\"; _ \"example.com/money\"; _ \"" + library + "\")\nfunc main() {}\n",
				"shop/ops/files/ecs/both.pem":   key + certificate + key,
				"shop/ops/files/ecs/key.pem":    key,
			} {
				if text != "" {
					files = append(files, deployfiles.File{Path: name, Text: text, Mode: 0o700})
				}
			}

			if _, err := deployfiles.Write(root, files, false); err != nil {
				t.Fatal(err)
			}
			run := func(args ...string) string {
				cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
				cmd.Dir = filepath.Join(root, "shop")
				cmd.Env = append(cmd.Environ(), "GOPROXY=off", "GOFLAGS=", "GOWORK=", "CONTAINER_ENGINE="+filepath.Join(root, "engine"))
				out, err := cmd.CombinedOutput()
				if err != nil {
					t.Fatalf("%v: %v\n%s", args, err, out)
				}
				return string(out)
			}
			if tt.vendor {
				run("go", "mod", "vendor")
			}
			if out := run("bash", "ops/files/ecs/image", "shop:1"); !strings.Contains(out, "key.pem adds no certificate") || strings.Contains(out, "both.pem") {
				t.Errorf("got %q, want a warning about key.pem only", out)
			}

			read := func(name string) string {
				text, err := os.ReadFile(filepath.Join(root, "context", name))
				if err != nil {
					t.Fatal(err)
				}
				return string(text)
			}
			if got := read("own.crt"); got != certificate {
				t.Errorf("got the certificates %q, want only %q", got, certificate)
			}
			if !strings.Contains(read("shop"), "Europe/Berlin") || read("holdfast") == "" {
				t.Error("want a program with time zones, and the holdfast command")
			}
			if got := read("Containerfile"); strings.Contains(got, "go build") || strings.Contains(got, "--from=build") || !strings.Contains(got, "\nCOPY shop /shop\n") {
				t.Errorf("got a Containerfile that does not use the built files:\n%s", got)
			}
		})
	}
}
