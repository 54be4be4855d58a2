// Package protoactorv1 is the wire format of calls to Proto.Actor actors, generated from
// envelope.proto by proto/generate.sh.
//
// Internal to Holdfast: it can change in any release.
package protoactorv1
