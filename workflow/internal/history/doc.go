// Package history defines the stored format of a workflow.
//
// A workflow's entity stores each write of a run as one [Event], and [History.Apply] computes the state from them.
// The JSON names, and the places and names in markers.go, are in users' journals and must not change. Nodes of the
// previous release must be able to read every new kind of record; see docs/internals/formats.md.
package history
