package testkit

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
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

// A restarted node keeps the log of its earlier processes, but a test that waits for a line must not find an old one.
func TestOutputOmitsEarlierProcesses(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	for _, word := range []string{"first", "second"} {
		p, err := StartLogged(exec.Command("echo", word), log)
		if err != nil {
			t.Fatal(err)
		}
		p.Wait()
		if got, err := p.Output(); got != word+"\n" || p.Running() {
			t.Errorf("output %q, %v, running %t", got, err, p.Running())
		}
	}
	if all, err := os.ReadFile(log); string(all) != "first\nsecond\n" {
		t.Errorf("the log has %q, %v", all, err)
	}
}
