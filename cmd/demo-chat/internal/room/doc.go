// Package room implements chat rooms, each of which is an ordered history of lines.
//
// [Room] contains the rules, and performs no I/O. A line's ID is the sequence number of its event, so IDs
// start at 1 and have no gaps. A client can therefore resume from its last ID, and detect missing lines.
//
//	journal:  1 2 3 … 880 881 … 979 980     all lines, read in pages
//	memory:               881 … 979 980     the window: at most 100 lines and 64 KiB
//
// [Rooms] declares the entity type. A room runs on one node at a time, so all clients see its lines in the
// same order. After a crash, it recovers from the journal. The client chooses an idempotency key for each
// line, so a retry never posts it twice.
package room
