// Package pekko compares Holdfast with Apache Pekko: remote calls through cluster sharding, and durable commands
// on PostgreSQL. It needs Java 17 and Maven. Run it with ".ci/run pekko".
package pekko
