package dashboard

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"path"
	"strings"
)

//go:embed page
var page embed.FS

// Policy is the content security policy of the page. It allows only the page's own files
// and the API of its own node.
const Policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// Index is the name of the page itself.
const Index = "index.html"

// File is a file of the page.
type File struct {
	Content []byte
	// Type is the media type.
	Type string
	// Tag is the quoted ETag of the content.
	Tag string
}

// Lookup returns a file by name; ok is false when there is none.
func Lookup(name string) (f File, ok bool) {
	kind, ok := map[string]string{
		".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8", ".svg": "image/svg+xml",
	}[path.Ext(name)]
	if !ok || strings.Contains(name, "/") {
		return File{}, false
	}
	content, err := page.ReadFile("page/" + name)
	if err != nil {
		return File{}, false
	}
	sum := sha256.Sum256(content)
	const short = 12
	return File{content, kind, `"` + hex.EncodeToString(sum[:short]) + `"`}, true
}
