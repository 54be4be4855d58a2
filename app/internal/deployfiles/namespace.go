package deployfiles

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/internal/input/textfile"
)

const kustomization = "kubernetes/kustomization.yaml"

// listsNamespace matches namespace.yaml in a YAML list, outside comments.
var listsNamespace = regexp.MustCompile(`(?m)^[^#\n]*\bnamespace\.yaml`)

// KeepNamespace adds namespace.yaml to the kustomization among files if the one in dir lists it, and reports whether
// it did. A tool that prunes would otherwise delete the namespace, and with it the database's disk.
func KeepNamespace(dir string, files []File) (bool, error) {
	i := slices.IndexFunc(files, func(f File) bool { return f.Path == kustomization })
	if i < 0 {
		return false, nil
	}
	old, err := os.ReadFile(filepath.Join(dir, kustomization))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err == nil {
		old, err = textfile.Text(old)
	}
	if err != nil || !listsNamespace.Match(old) {
		return false, err
	}

	const entry = "  - namespace.yaml # apply its annotations, and then remove this line, so that \"kubectl delete -k\" keeps the database\n"
	files[i].Text = strings.Replace(files[i].Text, "\nresources:\n", "\nresources:\n"+entry, 1)
	return true, nil
}
