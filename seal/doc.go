// Package seal encrypts personal data with a separate key for each person.
// Deleting the key makes every copy of that person's data unreadable, including
// copies in exports and backups.
//
//	store, err := sqlite.Open(ctx, sqlite.Config{Path: "/keys/keys.db"}) // never the journal of the entities
//	keys := seal.New(seal.InJournal(store), seal.Config{})
//
//	mail, err := seal.Seal(ctx, keys, "customer-17", "eve@example.com")
//	_, err = register.Ask(ctx, node, "customer-17", Customer{Mail: mail})
//	…
//	address, err := seal.Open[string](ctx, keys, customer.Mail)
//	…
//	err = keys.Erase(ctx, "customer-17") // no copy can be opened any more
//
// # Where to start
//
//   - [New] and [InJournal] create the [Keys].
//   - [Seal] encrypts a value, and [Open] decrypts it.
//   - [Keys.Erase] deletes a person's keys.
//
// # Model
//
// A [Sealed] is an ordinary field. It passes unchanged through requests, events,
// states, replies, workflow histories, views and exports:
//
//	value ──Seal──> Sealed ──> entities, workflows, views, exports, backups ──> Sealed ──Open──> value
//	          │                                                                            │
//	          └───────────────────────────── key of the person ────────────────────────────┘
//
// Call Open where the value is needed: in a handler, a workflow Step, or an entity
// function that takes a context. If that code stores the plaintext, Erase does not
// affect the copy. A response that package api has recorded is erased with the key, if the
// route's function has called Seal or Open with its own context.
//
// # Limits
//
// The key store needs backups, because all sealed values become unreadable if it is lost.
// However, restoring a backup also restores deleted keys, so keep these backups for only a few
// days. Backups of other stores can be kept indefinitely. Anyone who can read both the key store
// and a store with sealed values can read all of those values.
//
// A sealed value has no version, so [Open] fails for a renamed field. Keep the JSON
// names of the fields in sealed types.
//
// Entities cannot search, sort or validate sealed values, and views store them
// sealed. A sealed value reveals its owner's id, its length, and whether it equals
// another value of the same person. A 15-byte value takes about 100 bytes when
// sealed.
//
// # Concurrency
//
// Keys is safe for concurrent use and starts no goroutines.
//
// # Guarantees
//
//  1. After Erase, no value can be opened or sealed for that person. This takes effect
//     immediately on the calling node, and within Config.CacheFor on others.
//  2. Open returns ErrUnreadable if a value was modified or was sealed for a different
//     person.
//  3. Sealing the same value with the same key produces the same bytes, so a retried
//     command is recognized.
//  4. If two nodes create a person's first key concurrently, both use the same key.
//  5. After [Keys.Rotate], new values use a new key and older values can still be opened.
package seal

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestOpenFailsAfterKeyErasure
//   - Guarantee 2: TestModifiedSealedValueDoesNotOpen
//   - Guarantee 3: TestRepeatedCommandWithSealedValueRunsOnce
//   - Guarantee 4: TestConcurrentCallersShareOneKey
//   - Guarantee 5: TestOldValuesOpenAfterTheKeyWasRotated
