// Package roles tests partitions, updates and rollbacks of simulated clusters whose nodes differ in role or version.
package roles
