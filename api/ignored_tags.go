package api

import (
	"cmp"
	"fmt"
	"log/slog"
	"strings"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
	"github.com/holdfast-go/holdfast/internal/input/constraints"
)

// warnIgnoredTags logs one warning if a route's request has tags that other frameworks enforce. They are not an error,
// because the program may evaluate them itself.
func (rt *route) warnIgnoredTags() {
	var found, remedies []string
	if tags := rt.findTags("validate", "binding"); tags != nil {
		found = tags
		remedies = append(remedies, "to validate a field, use tags such as required, minimum, maxLength and enum")
	}
	if tags := rt.findTags("default"); tags != nil {
		found = append(found, tags...)
		remedies = append(remedies, "for a default, use a pointer field and replace nil in the handler")
	}
	if found == nil {
		return
	}

	logger := cmp.Or(rt.mux.current().Logger, slog.Default())
	logger.Warn("request has struct tags that package api ignores", slog.String("route", rt.String()),
		slog.String("error", strings.Join(found, ", ")), slog.String("remedy", strings.Join(remedies, "; ")))
}

// findTags describes each use of the given tags in a route's request, at any depth.
func (rt *route) findTags(tags ...string) (found []string) {
	for t := range jsontype.Structs(rt.in) {
		if constraints.HidesFields(t) {
			continue
		}
		for _, f := range jsontype.Fields(t) {
			for _, tag := range tags {
				if value := f.Tag.Get(tag); value != "" && value != "-" {
					found = append(found, fmt.Sprintf("%s on %s", tag, strings.TrimPrefix(t.Name()+"."+f.Name, ".")))
				}
			}
		}
	}
	return found
}
