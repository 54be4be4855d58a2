// Package constraints validates requests against the tags of their types, such as required and minimum. Package api
// documents the tags, and applies them to routes. The management API applies them to the calls of operators.
package constraints
