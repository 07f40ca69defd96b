package lifetime

import (
	"fmt"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/internal/clock"
)

// exitTimeout is how long Check waits for goroutines that only have to exit.
const exitTimeout = 20 * time.Second

// Check panics if a goroutine of the Scope has outlived its owner. The owner calls it when it has stopped without an error. It does
// nothing outside of tests.
//
// A goroutine that is still at work fails the check at once. One that has reported its end needs a moment to exit, and so does that
// of a library whose connection was closed. These fail the check only if they stay.
func (s *Scope) Check() {
	if !testing.Testing() {
		return
	}
	deadline := time.Now().Add(exitTimeout)
	pause := clock.Backoff{Min: time.Millisecond, Max: time.Second}
	for left := s.stacks(); len(left) > 0; left = s.stacks() {
		if slices.ContainsFunc(left, atWork) || time.Now().After(deadline) {
			panic("goroutines have outlived their owner:\n" + strings.Join(left, "\n"))
		}
		time.Sleep(pause.Next())
	}
}

// atWork reports whether a stack has more than one of our functions. A goroutine reports its end from the outermost one.
func atWork(stack string) bool {
	return strings.Count(stack, "\tkserver/")-strings.Count(stack, "\tkserver/internal/lifetime.") > 1
}

// stacks returns the distinct stacks of the Scope's goroutines, with one function in each line.
func (s *Scope) stacks() (stacks []string) {
	var profile strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&profile, 1) // a Builder does not fail
	label := fmt.Sprintf("%q:%q", labelKey, s.id)
	for record := range strings.SplitSeq(profile.String(), "\n\n") {
		if !strings.Contains(record, label) {
			continue
		}
		stack := "goroutine\n"
		for line := range strings.Lines(record) {
			// A frame is "#", its address, its function and its position.
			if fields := strings.Fields(line); len(fields) >= 4 && strings.HasPrefix(line, "#\t") {
				stack += "\t" + strings.Join(fields[2:], " ") + "\n"
			}
		}
		stacks = append(stacks, stack)
	}
	return stacks
}
