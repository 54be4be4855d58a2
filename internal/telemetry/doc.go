// Package telemetry implements package observe: the metrics of a node, and the spans of its calls.
package telemetry
