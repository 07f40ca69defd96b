// Package slowtest keeps "go test -short" fast. A short run starts no process and no broker that
// listens on a socket: the helpers that start one call [SkipIfShort].
//
// Tests that sweep over seeds or crash points do not use this package. They read [testing.Short] and
// run a small share. CI relies on the difference: under the race detector, it runs the packages
// that import slowtest in full, and all others with -short.
package slowtest

import "testing"

// SkipIfShort skips the test in a short run. It must be called on the goroutine of the test.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("-short starts no process and no broker")
	}
}
