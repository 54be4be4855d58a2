// Package codec implements the default encoding of a user's values: protobuf for a proto.Message,
// and JSON for every other type.
package codec
