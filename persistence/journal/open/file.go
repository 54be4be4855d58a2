package open

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
)

const schemeSQLite = "sqlite://"

// trimLine removes characters that editors and shells add to a line of text: a byte-order mark, spaces and line
// ends.
func trimLine(text string) string { return strings.TrimSpace(strings.TrimPrefix(text, "\ufeff")) }

// FileURL returns the URL of a SQLite file for [Open]. The path may have any characters.
func FileURL(path string) string {
	return schemeSQLite + strings.NewReplacer("%", "%25", "?", "%3F").Replace(filepath.ToSlash(path))
}

// File returns the path of the file that a sqlite:// URL refers to. For example, it returns
// "/a b.db" for sqlite:///a%20b.db. ok is false for the URLs of other stores.
//
// On Windows, sqlite:///C:/data/a.db, sqlite://C:/data/a.db and sqlite://C:\data\a.db refer to
// the same file, and sqlite:////server/share/a.db refers to a UNC path.
//
// Escaping special characters in the URL is optional. If a file exists at the path exactly
// as written, File returns that path without decoding it. This rule keeps URLs from early
// releases working, because those releases did not decode paths.
func File(text string) (path string, ok bool) {
	text, _ = cutRetention(text)
	return decodePath(text)
}

// decodePath is like File, but treats parameters as part of the path.
func decodePath(text string) (path string, ok bool) {
	if literal, ok := strings.CutPrefix(text, schemeSQLite); ok && exists(literal) {
		return localPath(literal), true
	}
	literal, ok := strings.CutPrefix(trimLine(text), schemeSQLite)
	if !ok {
		return "", false
	}
	path, err := url.PathUnescape(literal)
	literal, path = localPath(literal), localPath(path)
	if err != nil || exists(literal) || (exists(filepath.Dir(literal)) && !exists(filepath.Dir(path))) {
		path = literal // the URL may have an unescaped path of a folder
	}
	return path, true
}

// localPath converts the path of a URL to a path of this system. On Windows, it removes the slash
// before a drive letter.
func localPath(path string) string {
	if rest, ok := strings.CutPrefix(path, "/"); ok && len(filepath.VolumeName(rest)) == len("C:") {
		path = rest
	}
	return filepath.FromSlash(path)
}

func exists(path string) bool {
	_, err := os.Stat(localPath(path))
	return path != "" && err == nil
}

// checkFile returns an error if the URL of a file is not valid.
func checkFile(text string) error {
	text, _ = cutRetention(text)
	path, _ := decodePath(text)
	_, parameters, found := strings.Cut(trimLine(text), "?")
	switch {
	case path == "":
		return fmt.Errorf("%w: it names no file: write sqlite:///path/to/file", ErrURL)
	case strings.Contains(path, "\x00"):
		return fmt.Errorf("%w: the name of a file cannot have %%00", ErrURL)
	case found && !exists(path):
		if strings.Contains(parameters, "=") {
			parameters = publicQuery(parameters)
		}
		return fmt.Errorf("%w: sqlite:// takes only the parameter retention: leave out ?%s, or write %%3F if the name of the file has a question mark", ErrURL, parameters)
	}
	return nil
}
