// Package services runs 'chaos test' on correct services and on services with planted mistakes. Its tests need the build
// tag chaostest, and run in the long step chaos-test.
package services
