package deployfiles_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/holdfast-go/holdfast/app/internal/deployfiles"
	"github.com/holdfast-go/holdfast/deploy"
	"github.com/holdfast-go/holdfast/ecslab/template"
)

func shop() deployfiles.Config {
	return deployfiles.Config{Name: "shop", Package: "example.com/shop", Dir: "ops/files", Module: "../.."}
}

func render(t *testing.T, c deployfiles.Config) (files []deployfiles.File, text map[string]string) {
	t.Helper()
	files, err := deployfiles.Render(c)
	if err != nil {
		t.Fatal(err)
	}
	text = map[string]string{}
	for _, f := range files {
		text[f.Path] = f.Text
	}
	return files, text
}

func TestFilesDoNotReferToCheckout(t *testing.T) {
	files, _ := render(t, shop())
	leftover := regexp.MustCompile(`(?im)^.*(bank|demo|chat|deploy/|accounts|\./cmd/|\.bin|make image|[^/]docs/).*$`)
	for _, f := range files {
		if line := leftover.FindString(f.Path + "\n" + f.Text); line != "" && !f.Keep {
			t.Errorf("%s: %s", f.Path, line)
		}
	}
}

// Each substitution still finds its place in the sources, and values are not substituted again.
func TestValuesAreInserted(t *testing.T) {
	c := deployfiles.Config{
		Name: "bank-docs", Image: "localhost:5000/bank/docs:10", Package: "example.com/bank/docs/cmd", Tags: []string{"bank"}, Dir: "deploy/bank", Module: "../..",
	}
	_, text := render(t, c)
	for _, want := range [][2]string{
		{"kubernetes/kustomization.yaml", `newName: "localhost:5000/bank/docs"`},
		{"kubernetes/kustomization.yaml", `newTag: "10"`},
		{"kubernetes/kustomization.yaml", "- bank-docs.yaml\n"},
		{"kubernetes/bank-docs.yaml", "image: bank-docs\n"},
		{"ecs/image", "package=example.com/bank/docs/cmd\n"},
		{"ecs/image", "tags=timetzdata,grpcnotrace,bank\n"},
		{"ecs/image", "containerfile=Dockerfile\n"},
		{"../../Dockerfile", "-tags=timetzdata,grpcnotrace,bank "},
		{"../../Dockerfile", "-o /out/bank-docs example.com/bank/docs/cmd\n"},
		{"../../Dockerfile", "docker build -t bank-docs:latest .\n"},
		{"ecs/image", `)/../../.."`},
		{"ecs/account.sh", `)/../../.."`},
		{"ecs/account.sh", "template=deploy/bank/ecs/service.yaml"},
	} {
		if !strings.Contains(text[want[0]], want[1]) {
			t.Errorf("%s lacks %q", want[0], want[1])
		}
	}

	_, err := template.Load([]byte(text["ecs/service.yaml"]), template.Input{Parameters: map[string]string{"Image": "i", "Vpc": "vpc-1", "Subnets": "subnet-1"}})
	if err != nil || !strings.Contains(text["ecs/service.yaml"], "[CMD, /bank-docs, healthcheck]") {
		t.Errorf("got %v, want a valid template with the program's health check", err)
	}
}

func TestUnsafeValuesAreRejected(t *testing.T) {
	for field, values := range map[string][]string{
		"name":    {"", "ab", "Shop", "my_shop", "my shop", "1shop", "shop-", "a--b", "shop\n", "$(id)", "a: b", "läden", "null", "yes", "postgres", "holdfast", "kube-x", "aws-shop", strings.Repeat("a", 41)},
		"image":   {`a"b`, "a b", "shop:", ":1", "shop:1\n", "shop@sha256:00", "Shop"},
		"dir":     {"", `my\ files`, "$HOME", "-rf", "a;b", "a\nb"},
		"package": {"", "a b", "-toolexec=x"},
		"tag":     {"a b", "a;b"},
	} {
		for _, value := range values {
			c := shop()
			c.Tags = []string{"own"}
			*map[string]*string{"name": &c.Name, "image": &c.Image, "dir": &c.Dir, "package": &c.Package, "tag": &c.Tags[0]}[field] = value
			if _, err := deployfiles.Render(c); err == nil {
				t.Errorf("%s %q was accepted", field, value)
			}
		}
	}
}

func TestWithoutAWSThereAreNoTemplates(t *testing.T) {
	c := shop()
	c.Tags = []string{"holdfast_noaws"}
	if _, text := render(t, c); text["ecs/up"]+text["ecs/service.yaml"] != "" || text["ecs/image"] == "" || text["kubernetes/shop.yaml"] == "" {
		t.Error("want only the image and the Kubernetes manifests")
	}
}

func TestOnePlatform(t *testing.T) {
	for _, platform := range []string{deployfiles.Kubernetes, deployfiles.ECS} {
		c := shop()
		c.Platform = platform
		files, text := render(t, c)
		for _, f := range files {
			if dir, _, _ := strings.Cut(f.Path, "/"); dir != platform && dir != ".." && f.Path != "ecs/image" {
				t.Errorf("%s: got the file %s", platform, f.Path)
			}
		}
		if text["../../Dockerfile"] == "" || text["ecs/image"] == "" || text["kubernetes/shop.yaml"]+text["ecs/service.yaml"] == "" {
			t.Errorf("%s: want the Dockerfile, the script that builds it, and the platform's files", platform)
		}
	}
}

func TestAlertRulesAreIncluded(t *testing.T) {
	source, err := deploy.Files.ReadFile("observability/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	_, text := render(t, shop())
	type rule struct{ Alert, Expr string }
	type rules struct {
		Groups []struct{ Rules []rule }
	}
	var want rules
	var got struct {
		Kind string
		Spec rules
	}
	if err := errors.Join(yaml.Unmarshal(source, &want), yaml.Unmarshal([]byte(text["kubernetes/monitoring/alerts.yaml"]), &got)); err != nil {
		t.Fatal(err)
	}
	if got.Kind != "PrometheusRule" || len(want.Groups) == 0 || !reflect.DeepEqual(got.Spec, want) {
		t.Errorf("got %+v, want a PrometheusRule with %+v", got, want)
	}
	if !strings.HasSuffix(text["kubernetes/monitoring/kustomization.yaml"], "  - monitoring.yaml\n  - alerts.yaml\n") {
		t.Error("the kustomization does not list the rules")
	}
}

// The user's own Dockerfile is never replaced, but a generated one is recognized.
func TestExistingDockerfile(t *testing.T) {
	c, other := shop(), shop()
	other.Dir = "ops"
	if _, text := render(t, c); !c.Owns([]byte(text["../../Dockerfile"])) || other.Owns([]byte(text["../../Dockerfile"])) || c.Owns([]byte("FROM alpine\n")) {
		t.Error("a deployment must own only the file that was generated for it")
	}
	c.HasDockerfile = true
	_, text := render(t, c)
	if text["../../Dockerfile"] != "" || !strings.Contains(text["shop.Dockerfile"], "docker build -f ops/files/shop.Dockerfile ") || !strings.Contains(text["ecs/image"], "containerfile=ops/files/shop.Dockerfile\n") {
		t.Error("want the Dockerfile among the other files, and the script to use it")
	}
}

func TestWriteKeepsEditsAndSecrets(t *testing.T) {
	dir := filepath.Join(t.TempDir(), shop().Dir)
	write := func(force bool) ([]string, error) {
		files, _ := render(t, shop())
		return deployfiles.Write(dir, files, force)
	}
	if _, err := write(false); err != nil {
		t.Fatal(err)
	}
	if written, err := write(false); len(written) > 0 || err != nil {
		t.Errorf("unchanged: got %v, %v, want nothing written", written, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "kubernetes/shop.yaml"), []byte("edited"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, "ecs/up")); err != nil {
		t.Fatal(err)
	}
	if written, err := write(false); len(written) > 0 || err == nil || !strings.Contains(err.Error(), "kubernetes/shop.yaml") {
		t.Errorf("edited: got %v, %v, want nothing written and an error with the file", written, err)
	}
	if written, err := write(true); strings.Join(written, " ") != "ecs/up kubernetes/shop.yaml" || err != nil {
		t.Errorf("forced: got %v, %v, want the missing and the edited file", written, err)
	}
}

func TestScriptsRunFromAnyDirectory(t *testing.T) {
	c := shop()
	c.Dir, c.Module = "../ops files", "../my module"
	module := filepath.Join(t.TempDir(), "my module")
	if err := os.Mkdir(module, 0o750); err != nil {
		t.Fatal(err)
	}

	dir := filepath.Join(module, c.Dir)
	files, _ := render(t, c)
	if _, err := deployfiles.Write(dir, files, false); err != nil {
		t.Fatal(err)
	}

	for _, script := range []string{"up", "down", "look", "image"} {
		// Without extglob, bash 3.2 of macOS rejects patterns that later versions accept.
		check := exec.CommandContext(t.Context(), "bash", "-O", "extglob", "-n", filepath.Join(dir, "ecs", script))
		if out, err := check.CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", script, err, out)
		}
	}

	// up reads the parameters from the template before it contacts AWS.
	args := []string{filepath.ToSlash(filepath.Join(dir, "ecs/up")), "shop", "Unknown=1"}
	if runtime.GOOS == "windows" { // it cannot execute a script
		args = append([]string{"bash"}, args...)
	}
	out, _ := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput()
	if !strings.Contains(string(out), "DesiredCount") && !strings.Contains(string(out), "bash 4 or newer is required") {
		t.Errorf("got %q, want the parameters of the template", out)
	}
}
