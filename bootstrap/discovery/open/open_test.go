package open_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/bootstrap/discovery/open"
)

func TestOpenValidDescriptions(t *testing.T) {
	t.Setenv("AWS_REGION", "eu-west-1")
	for _, text := range []string{
		"static:10.0.0.1:9002,[fd00::1]:9002",
		"file:/etc/holdfast/nodes",
		"dns:svc.test.demo.local?polling-interval=5s&port=9002",
		"srv:_management._tcp.svc.local",
		"ecs:production/bank,bank-blue?tag=env=prod&tag=x=y&container=bank&ipv6=true&region=eu-west-1&polling-interval=3s&port=8558",
		"cloudmap:test.local/chat?attribute=colour=blue&ipv6=false",
	} {
		if d, err := open.Open(t.Context(), nil, text); err != nil || d == nil {
			t.Errorf("%s: got %v, %v", text, d, err)
		}
	}
}

func TestInvalidDescriptionsExplainError(t *testing.T) {
	t.Setenv("AWS_REGION", "eu-west-1")
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	for text, want := range map[string]string{
		"":                              "must have one of",
		"10.0.0.1":                      "must have one of",
		"consul:x":                      "must have one of static:",
		"static:a b":                    "a b",
		"file:":                         "no path",
		"dns:":                          "Config.Query",
		"dns:x?polling=1s":              `no parameter "polling"`,
		"dns:x?polling-interval=5":      "not a duration",
		"dns:x?port=http":               "not a number",
		"dns:x?port=1&port=2":           "given 2 times",
		"dns:x?%zz":                     "invalid URL escape",
		"srv:x?port=1":                  "carry their own",
		"ecs:production":                "write ecs:cluster/service",
		"ecs:arn:aws:ecs:r:1:cluster/a": "write ecs:cluster/service",
		"ecs:arn:aws:ecs:r:1:service/a": "write ecs:cluster/service",
		"ecs:production/":               "Config.Services",
		"ecs:production/bank?tag=x":     "tag=name=value",
		"ecs:production/bank?ipv6=yes":  "neither true nor false",
		"cloudmap:test.local":           "write cloudmap:namespace/service",
		"cloudmap:/x":                   "Config.Namespace",
		"cloudmap:n/x?attribute==value": "attribute=name=value",
		"kubernetes:":                   "Config.Selector",
		"kubernetes:app=bank?pod=x":     `no parameter "pod"`,
		"kubernetes:app=bank,colour in (blue,green)?namespace=banks&port=management&ipv6=true&polling-interval=3s": "this is not a pod of Kubernetes",
	} {
		d, err := open.Open(t.Context(), nil, text)
		if err == nil || d != nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v, want %q in the error", text, d, err, want)
		}
	}

	_, err := open.Open(t.Context(), nil, "x:1", "y:2")
	if !errors.Is(err, open.ErrText) || !strings.Contains(err.Error(), `"x:1"`) || !strings.Contains(err.Error(), `"y:2"`) {
		t.Errorf("got %v, want both named", err)
	}
}

func TestSeveralAreAskedInTurn(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "nodes")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	d, err := open.Open(t.Context(), nil, "file:"+empty, "static:10.0.0.7:9002")
	if err != nil {
		t.Fatal(err)
	}
	got, err := d.Discover(t.Context())
	if err != nil || len(got) != 1 || got[0].Addr(1) != "10.0.0.7:9002" {
		t.Errorf("got %v, %v, want the second's", got, err)
	}
}

func FuzzOpen(f *testing.F) {
	f.Add("ecs:production/bank?tag=a=b")
	f.Add("dns:x?polling-interval=5s")
	f.Add("static:a,b:1,[::1]:2")
	f.Fuzz(func(t *testing.T, text string) {
		t.Setenv("AWS_REGION", "eu-west-1")
		if d, err := open.Open(t.Context(), nil, text); err == nil && d == nil {
			t.Errorf("%q: got neither a discovery nor an error", text)
		}
	})
}
