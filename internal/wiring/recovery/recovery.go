// Package recovery holds the settings with which a node's entities stay safe if the journal goes back in time, as
// after a restore or a failover that has lost commits. Work that runs again derives its original idempotency key,
// and an operator can hold all background work.
package recovery

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/holdfast-go/holdfast/internal/encoding/unicode15"
)

// Settings are the same for all entity types of a node. With the zero value, no keys are derived and nothing is held.
type Settings struct {
	// Cluster is the name of the cluster. It separates a journal from its renamed copies.
	Cluster string
	// Salt returns the journal's random value, which separates it from other journals. It returns "" until the
	// value has been stored.
	Salt func() string
	// Held is set if workflows, reminders, reactions, schedules and daemons must not run.
	Held bool
}

// Key returns a key that depends only on the journal, the cluster and the cause. It returns "" if the journal has no
// salt. The caller must then use a random key.
func (s Settings) Key(cause ...string) string {
	if s.Salt == nil || s.Salt() == "" {
		return ""
	}
	sum := sha256.Sum256(unicode15.Appendf(nil, "%q %q %q", s.Salt(), s.Cluster, cause))
	return hex.EncodeToString(sum[:13]) // as long as rand.Text
}
