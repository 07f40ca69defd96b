// Package slowtest keeps "go test -short" fast. A short run starts no process and no broker that
// listens on a socket: the helpers that start one call [SkipIfShort].
//
// Tests that sweep over seeds or crash points do not use this package. They read [testing.Short] and
// run a small share. CI relies on the difference: under the race detector, it runs the packages
// that import slowtest in full, and all others with -short.
package slowtest

import (
	"flag"
	"runtime"
	"strconv"
	"testing"
)

// SkipIfShort skips the test in a short run. It must be called on the goroutine of the test.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("-short starts no process and no broker")
	}
}

// Overlap lets at least four parallel tests run at once, unless -parallel is given. It is for TestMain in a package whose tests
// mostly wait for brokers.
func Overlap() {
	_ = flag.Set("test.parallel", strconv.Itoa(max(4, runtime.GOMAXPROCS(0)))) // every test binary has this flag
}
