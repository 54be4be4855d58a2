package shapes

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/holdfast-go/holdfast/internal/encoding/jsondiff"
	"github.com/holdfast-go/holdfast/internal/encoding/shape"
)

// An entity whose events have been deleted can only be loaded from its snapshot. All entities of a type therefore
// delete events under compatible snapshots, so that there is always a release that can load all of them.

// The values in the confirmation of a SnapshotConflict.
const (
	snapshotVersion = "SnapshotVersion"
	snapshotFields  = "snapshot"
)

// A SnapshotConflict describes a release that cannot read the snapshots whose events have been deleted.
type SnapshotConflict struct {
	// Change confirms the conflict.
	Change shape.Change
	// Rejects is set if the version is higher than any that has run, so that the release is neither a restart nor a rollback.
	Rejects bool
}

// Describe returns the problem and its remedies. The text ends with the confirmation.
func (c *SnapshotConflict) Describe() string {
	what := "SnapshotVersion"
	if c.Change.Value == snapshotFields {
		what = "the fields"
	}
	return fmt.Sprintf("KeepEvents has deleted events of type %q, whose snapshots have %s %s instead of %s, so this release cannot load those entities. "+
		"Restore %[2]s. If they no longer exist or may stay unreadable, confirm the change with the environment variable %[5]s=%s",
		c.Change.Type, what, jsondiff.Names(c.Change.Lost), jsondiff.Names(c.Change.Gained), shape.Variable, c.Change)
}

// CompareSnapshot returns the conflict between a release's snapshots and the required ones. It returns nil if s is nil,
// if there is no conflict, or if the change has been confirmed in either direction.
func (r *Record) CompareSnapshot(entityType string, s *shape.Snapshot) *SnapshotConflict {
	if s == nil || r.Required == nil {
		return nil
	}

	c := shape.Change{Type: entityType, Value: snapshotFields, Lost: shape.Missing(r.Required.Paths, s.Paths), Gained: shape.Missing(s.Paths, r.Required.Paths)}
	if s.Version != r.Required.Version {
		c = shape.Change{Type: entityType, Value: snapshotVersion, Lost: []string{strconv.Itoa(r.Required.Version)}, Gained: []string{strconv.Itoa(s.Version)}}
	}

	reverse := shape.Change{Value: c.Value, Lost: c.Gained, Gained: c.Lost}
	if len(c.Lost) == 0 || len(c.Gained) == 0 || r.Confirmed.Includes(c) || r.Confirmed.Includes(reverse) {
		return nil
	}
	return &SnapshotConflict{Change: c, Rejects: s.Version > max(r.Required.Version, r.MaxSnapshotVersion)}
}

// RequireSnapshot records that a release is about to delete events, and reports whether the record has changed. If the
// release must keep the events, obstacle has the reason.
func (r *Record) RequireSnapshot(entityType string, s *shape.Snapshot) (changed bool, obstacle string) {
	if c := r.CompareSnapshot(entityType, s); c != nil {
		return false, c.Describe()
	}

	isRequired := r.Required != nil && r.Required.Version == s.Version
	if !isRequired && s.Version < r.SnapshotVersion {
		return false, fmt.Sprintf("a release with SnapshotVersion %d is being deployed", r.SnapshotVersion)
	}

	changed = !isRequired || !slices.Equal(r.Required.Paths, s.Paths)
	r.Required = s
	return changed, ""
}
