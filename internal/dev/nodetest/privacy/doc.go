// Package privacy contains the tests that cross tenants, erasure and management tokens with all other
// features. They discover routes and kinds of records automatically, and fail if one is not covered.
package privacy
