// Package testpb has protobuf messages for tests: successive versions of one schema, and each API of generated code.
package testpb
