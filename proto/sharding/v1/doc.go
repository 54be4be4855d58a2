// Package shardingv1 is the wire format of calls to entities, generated from
// sharding.proto by proto/generate.sh.
//
// Internal to Holdfast: it can change in any release.
package shardingv1
