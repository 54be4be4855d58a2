package deployfiles_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// Fargate takes a volume's owner from the image, but only if the image declares the path as a VOLUME.
func TestImageOwnsTmp(t *testing.T) {
	_, text := render(t, shop())
	_, image, _ := strings.Cut(text["../../Dockerfile"], "\nFROM scratch\n")
	m := regexp.MustCompile(`(?m)^COPY --chown=(\S+) .* /tmp\nVOLUME \["/tmp"\]$`).FindStringSubmatch(image)
	if m == nil || !strings.Contains(image, "\nUSER "+m[1]+"\n") || !strings.Contains(text["ecs/service.yaml"], `User: "`+m[1]+`"`) {
		t.Errorf("got the image\n%s\nwant a volume /tmp that belongs to the user of the image and the task", image)
	}
}

// The root file systems are read-only, so /tmp must be a volume.
func TestTmpIsMounted(t *testing.T) {
	_, text := render(t, shop())
	chat, err := os.ReadFile("../../../deploy/ecs/chat.yaml")
	if err != nil {
		t.Fatal(err)
	}

	for name, source := range map[string]string{"service": text["ecs/service.yaml"], "chat": string(chat)} {
		mount := entry(t, source, "MountPoints", "ContainerPath", "/tmp")
		if mount == nil || mount["ReadOnly"] != nil || entry(t, source, "Volumes", "Name", mount["SourceVolume"]) == nil {
			t.Errorf("%s: got the mount %v, want a writable volume of the task", name, mount)
		}
	}

	pod := text["kubernetes/shop.yaml"]
	mount := entry(t, pod, "volumeMounts", "mountPath", "/tmp")
	if mount == nil || mount["readOnly"] != nil || entry(t, pod, "volumes", "name", mount["name"])["emptyDir"] == nil {
		t.Errorf("pod: got the mount %v, want a writable emptyDir", mount)
	}
}

// entry searches YAML documents for the named list, and returns its element with the given key and value, or nil.
func entry(t *testing.T, source, list, key string, value any) (found map[string]any) {
	t.Helper()
	var visit func(n *yaml.Node)
	visit = func(n *yaml.Node) {
		for i, child := range n.Content {
			var entries []map[string]any
			if i > 0 && n.Content[i-1].Value == list && child.Decode(&entries) == nil {
				if at := slices.IndexFunc(entries, func(e map[string]any) bool { return e[key] == value }); at >= 0 {
					found = entries[at]
				}
			}
			visit(child)
		}
	}
	for document := range strings.SplitSeq(source, "\n---\n") {
		var root yaml.Node
		if err := yaml.Unmarshal([]byte(document), &root); err != nil {
			t.Fatal(err)
		}
		visit(&root)
	}
	return found
}

// A fixed GOMEMLIMIT would override the limit that package app derives from the container's.
func TestMemoryLimitIsNotFixed(t *testing.T) {
	files, _ := render(t, shop())
	for _, f := range files {
		if strings.Contains(f.Text, "ame: GOMEMLIMIT") {
			t.Errorf("%s sets GOMEMLIMIT", f.Path)
		}
	}
}
