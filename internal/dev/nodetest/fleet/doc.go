// Package fleet tests the sockets of package api with hundreds of devices on simulated clusters, through crashes
// and rolling updates. The tests need the build tag system.
package fleet
