// Package codec implements the default encoding of a user's values: protobuf for a proto.Message,
// and JSON for every other type. It also compares the messages of programs with different schemas, and converts
// messages to JSON for clients and operators.
package codec
