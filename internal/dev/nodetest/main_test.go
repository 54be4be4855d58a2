package nodetest_test

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"
)

// TestMain collects less often what nodes leave behind that come and go, and lets more tests
// run at a time than there are processors, because one of them waits for the clock.
func TestMain(m *testing.M) {
	debug.SetGCPercent(200)
	if err := flag.Set("test.parallel", "4"); err != nil { // -parallel replaces it
		panic(err)
	}
	os.Exit(m.Run())
}
