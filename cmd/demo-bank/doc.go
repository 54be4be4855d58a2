// Command demo-bank runs a bank on Holdfast. Its accounts are distributed over a cluster, and survive the loss
// of any node.
//
//	demo-bank dev          three nodes on this machine, behind one address
//	demo-bank serve        one node
//	demo-bank healthcheck  for a container: is the node alive?
//
// The bank has additional code to keep its HTTP contract and stored data compatible. To learn how to
// write a service, start with examples/shop instead.
//
// Package app describes all commands and the exit codes.
package main
