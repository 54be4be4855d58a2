// Package open opens any of the built-in stores from a URL.
//
//	store, err := open.Open(ctx, "sqlite:///var/lib/bank/journal.db", open.Config{Create: true})
//
// The following URLs are supported:
//
//	sqlite:///var/lib/bank/journal.db          a file; sqlite://journal.db is relative,
//	                                           see [File]
//	postgres://bank@db.internal/bank           postgresql:// too; ?schema=name for another schema,
//	                                           ?auth=iam for IAM authentication of RDS
//	dynamodb://table?region=eu-central-1       see dynamodb.ParseURL
//
// In every URL, a parameter such as ?retention=720h or ?retention=30d sets [Config].Retention.
//
// Errors and the result of [Name] never contain passwords.
//
// # Where to start
//
//   - [Open] opens a store.
//   - [Wait] is like Open, but waits for the store to become available.
//   - [Check] validates a URL without opening the store.
//   - [Name] returns a form of the URL that is safe to log.
//   - [View] opens a PostgreSQL database for your own tables.
//
// # Build tags
//
// By default, this package imports all stores and their dependencies. To leave a store out,
// use the build tag holdfast_nosqlite, holdfast_nopostgres or holdfast_noaws (which removes
// DynamoDB and auth=iam). URLs for a removed store are rejected.
package open
