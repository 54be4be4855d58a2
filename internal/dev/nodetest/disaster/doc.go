// Package disaster tests nodes whose journal goes back in time or exists twice, in virtual time. The tests with
// PostgreSQL servers are in package postgres.
package disaster
