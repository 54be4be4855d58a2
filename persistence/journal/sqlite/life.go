package sqlite

import "github.com/holdfast-go/holdfast/persistence/journal"

var _ journal.Witness = (*Store)(nil)

// Attest implements journal.Witness by locking the gate file (Config.Path plus ".gate"). It works
// only on Linux and on a local disk. Tools that merely open the journal do not hold this lock.
func (s *Store) Attest() (lock string) { return holdLifeLock(s.cfg.Path + ".gate") }

// Ended implements journal.Witness.
func (s *Store) Ended(lock string) bool { return hasProcessExited(s.cfg.Path+".gate", lock) }
