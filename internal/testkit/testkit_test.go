package testkit

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
)

// failing is a test that ends with a panic when it fails.
type failing struct{ testing.TB }

func (failing) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// A wait that returned without its condition would let every test pass.
func TestPollFails(t *testing.T) {
	for want, wait := range map[string]func(testing.TB){
		"waited 1m0s for x: why":      func(t testing.TB) { Slow.Eventually(t, "x", func() error { return errors.New("why") }) },
		"waited 20s for x: timed out": func(t testing.TB) { Quick.WaitFor(t, "x", func() bool { return false }) },
	} {
		synctest.Test(t, func(t *testing.T) {
			defer func() {
				if got := recover(); got != want {
					t.Errorf("got %v, want %q", got, want)
				}
			}()
			wait(failing{t})
		})
	}
}
