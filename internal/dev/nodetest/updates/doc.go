// Package updates tests that a deployment or a rollback of a program changes no result under default settings: requests
// keep their fields, in-memory entities keep their states, and durable entities have the state that their events produce.
package updates
