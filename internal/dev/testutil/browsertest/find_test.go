package browsertest

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestMissingBrowserErrorHasRemedy(t *testing.T) {
	for _, c := range []struct{ name, env, has, want string }{
		{"on the path", "", "google-chrome", "/bin/google-chrome"},
		{"the first of them", "", "chromium google-chrome", "/bin/chromium"},
		{"as the environment says", "mine", "mine chromium", "/bin/mine"},
		{"not what the environment says", "mine", "chromium", "CHROME_PATH"},
		{"none", "", "firefox", "apt|install Debian's package chromium"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path, err := findChromium(func(string) string { return c.env }, func(name string) (string, error) {
				if slices.Contains(strings.Fields(c.has), name) {
					return "/bin/" + name, nil
				}
				return "", exec.ErrNotFound
			})
			if err != nil {
				_, words, ok := strings.Cut(c.want, "|")
				if !ok {
					words = c.want
				}
				if !strings.Contains(err.Error(), words) || !strings.Contains(err.Error(), "chromium") {
					t.Errorf("got %v, want an error with %q", err, words)
				}
				return
			}

			if path != c.want {
				t.Errorf("got %s, want %s", path, c.want)
			}
		})
	}
}
