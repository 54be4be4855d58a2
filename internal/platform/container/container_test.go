package container

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestCgroupMemory(t *testing.T) {
	tests := []struct {
		name, cgroup, mount string
		files               map[string]string
		want                int64
	}{
		{"v2 in a container", "0::/\n", "30 1 0:26 / %s rw - cgroup2 cgroup2 rw\n", map[string]string{"memory.max": "536870912\n"}, 512 << 20},
		{"v2 without a limit", "0::/\n", "30 1 0:26 / %s rw - cgroup2 cgroup2 rw\n", map[string]string{"memory.max": "max\n"}, 0},
		{"v2 from outside, the parent has less", "0::/a/b\n", "30 1 0:26 / %s rw - cgroup2 cgroup2 rw\n", map[string]string{"a/memory.max": "1000000\n", "a/b/memory.max": "2000000\n"}, 1000000},
		{"v1 in a container", "5:memory:/docker/x\n", "30 1 0:26 /docker/x %s rw - cgroup cgroup rw,memory\n", map[string]string{"memory.limit_in_bytes": "268435456\n"}, 256 << 20},
		{"v1 from outside", "5:memory:/x\n4:cpu:/y\n", "30 1 0:26 / %s rw - cgroup cgroup rw,memory\n", map[string]string{"x/memory.limit_in_bytes": "268435456\n", "memory.limit_in_bytes": "9223372036854771712\n"}, 256 << 20},
		{"no cgroups", "", "30 1 0:26 / %s rw - tmpfs tmpfs rw\n", nil, 0},
		{"nonsense", "x\n", "x - y\n%s\n", nil, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			proc, mount := t.TempDir(), t.TempDir()
			for name, text := range tt.files {
				write(t, filepath.Join(mount, name), text)
			}
			write(t, filepath.Join(proc, "cgroup"), tt.cgroup)
			write(t, filepath.Join(proc, "mountinfo"), fmt.Sprintf(tt.mount, mount))
			if got := cgroupMemory(proc); got != tt.want {
				t.Errorf("got %d, want %d", got, tt.want)
			}
		})
	}

	if got := cgroupMemory(t.TempDir()); got != 0 {
		t.Errorf("without files: got %d, want 0", got)
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
