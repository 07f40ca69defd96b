// Package slowtest keeps "go test -short" fast. A short run starts no process and no broker that
// listens on a socket: the helpers that start one call [SkipIfShort].
//
// The size of a sweep over seeds or crash points does not depend on -short: see package sweep.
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

// Overlap lets at least six parallel tests run at once, unless -parallel is given. It is for TestMain in a package whose tests
// mostly wait for brokers or sockets.
func Overlap() {
	_ = flag.Set("test.parallel", strconv.Itoa(max(6, runtime.GOMAXPROCS(0)))) // every test binary has this flag
}
