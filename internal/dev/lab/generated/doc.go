// Package generated (for Holdfast's own use) tests the output of the deploy-files command. Its tests
// create a module outside this repository, generate its deployment files, build its image with the
// generated script, and update it under load: in the ECS lab with the tag ecslab, and on the Kubernetes
// control plane with the tag kubernetes. A process has only one network, so they run separately.
package generated
