// Package reports tests which calls Config.AfterCall receives, and with which outcome. Its clusters run in virtual
// time.
package reports
