// Package jsontype describes how encoding/json maps Go types to JSON, which that package does not
// export. Request decoding, the OpenAPI document and the checks of stored values all use it, so they
// cannot disagree.
//
// [Fields] lists the members of a struct, and [Check] finds the parts of a JSON text that
// encoding/json would silently drop or change. All functions are safe for concurrent use.
package jsontype
