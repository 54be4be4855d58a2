// Package moves tests how planned moves of shards affect handlers, backlogs, timers and remembered entities. Its
// clusters run in virtual time.
package moves
