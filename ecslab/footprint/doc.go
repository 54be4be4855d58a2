// Command footprint measures the demo bank's memory use in the smallest Fargate task. It uses cgroups
// to limit the node to a quarter of a CPU and 512 MB.
//
//	idle      a node alone in its cluster, with no account in memory
//	accounts  the same with 100,000 accounts in memory, each of which has a posting
//
// For both cases, it reports the current and peak resident memory. All accounts must be created within
// two minutes, before idle ones are passivated, so the node may use a whole CPU during that phase. The
// journal is a file in the -logs directory.
package main
