// Package longsteps tests that slow steps of workflows survive a rolling update in the ECS lab. It is a
// separate package because a process can have only one lab.
package longsteps
