// Package killtasks tests the commands of the guide "Kill tasks on ECS" against a bank in the ECS lab. It contains only
// tests, which need root, the aws command and the build tag ecslab.
package killtasks
