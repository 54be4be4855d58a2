// Package discoverytest tests an implementation of discovery.Discovery:
//
//	discoverytest.Run(t, discoverytest.Suite{New: func(t *testing.T, want []discovery.Target) discovery.Discovery { … }})
package discoverytest
