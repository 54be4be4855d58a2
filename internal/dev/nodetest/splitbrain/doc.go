// Package splitbrain runs Akka's split-brain test cases and common partitions on simulated nodes.
// Its tests need the build tag system.
package splitbrain
