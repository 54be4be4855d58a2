// Package protobuf tests services whose values are protobuf messages: changes of their schema in updates and
// rollbacks, and the JSON that clients and operators see.
package protobuf
