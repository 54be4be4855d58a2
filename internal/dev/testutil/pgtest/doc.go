// Package pgtest runs temporary PostgreSQL servers on Unix. Each server has its own directory and port, so
// concurrent or killed runs do not affect each other.
package pgtest
