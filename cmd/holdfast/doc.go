// Command holdfast operates a cluster through the management API of its nodes, and works on its
// stores:
//
//	holdfast status                    show problems and their remedies
//	holdfast members                   list members and voters
//	holdfast shards [TYPE]             list shards and their owners
//	holdfast why TYPE/SHARD            explain the state of a shard
//	holdfast hot                       list a node's busiest entities
//	holdfast events                    stream cluster events
//
//	holdfast cordon | uncordon NODE    stop or resume placing shards on a node
//	holdfast drain | leave | down NODE empty a node, remove it, or declare it dead
//	holdfast move | pin TYPE/SHARD NODE
//	holdfast rebalance                 every admin operation accepts --dry-run
//
//	holdfast sbr simulate '1a|1b,1c'   predict what each side of a partition would do
//
//	holdfast journal inspect STORE     summarize a store, or show one entity's history
//	holdfast journal verify STORE      check a store for inconsistencies
//	holdfast journal copy FROM TO      copy a store and compare the result
//	holdfast journal export STORE      copy in two steps, through a file
//	holdfast journal import FILE STORE
//
// # Exit codes
//
//	0   success
//	1   any other failure, such as a node that does not respond
//	2   invalid command line, or an invalid file, store or partition in it
//	3   verify found problems, or --require-survivor is set and no side would survive
package main
