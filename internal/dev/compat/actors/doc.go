// Actors is a service of Proto.Actor entities. A test builds it with two releases, and runs both in one cluster.
package main
