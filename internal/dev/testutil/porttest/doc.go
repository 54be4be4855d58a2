// Package porttest reserves local ports for the duration of a test. Neither outgoing connections nor
// other tests, even in other processes, can take them.
//
// A port found by listening on port 0 can be reassigned to an outgoing connection as soon as the
// listener closes. This package therefore uses ports below the ephemeral range. It allocates them in
// blocks, and a test reserves a block by listening on a dedicated port.
package porttest
