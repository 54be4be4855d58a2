// Package ownservice runs 'chaos test' against the README's program in the lab, as the guide "Test your service with real
// faults" describes. Its test needs the build tag ecslab, and runs in the long step ecs-chaos.
package ownservice
