package sqlite

import "testing"

// SQLite rejects a URL with a host, so neither a drive letter nor the server of a UNC path may become one.
func TestDataSourceNameHasNoHost(t *testing.T) {
	for path, want := range map[string]string{
		"/data/a.db":          "file:///data/a.db",
		"C:/Zoë #1/100%.db":   "file:///C:/Zo%C3%AB%20%231/100%25.db",
		"//server/share/a.db": "file:////server/share/a.db",
	} {
		if got := dsn(path); got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}
