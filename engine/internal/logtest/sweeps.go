package logtest

import (
	"os"
	"strconv"
	"testing"

	"kserver/internal/testkit/sweep"
)

// Stride is the step from one case of a sweep to the next: a crash point, a failing operation, a damaged byte.
// Seeds that the environment selects run in full, so that the variables in a failure's message repeat it.
func Stride() int {
	if os.Getenv("KSERVER_CRASH_SEED") != "" || os.Getenv("KSERVER_CRASH_SEEDS") != "" {
		return 1
	}
	return sweep.Pick(17, 1)
}

// EnvNumber returns a number from an environment variable, or def if it is not set.
func EnvNumber(t testing.TB, name string, def int) int {
	text := os.Getenv(name)
	if text == "" {
		return def
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 {
		t.Fatalf("%s=%q is no number", name, text)
	}
	return n
}

// Seeds returns the seeds for a suite: few of them, unless the environment selects others.
func Seeds(t testing.TB, few int) []uint64 {
	if one := EnvNumber(t, "KSERVER_CRASH_SEED", -1); one >= 0 {
		return []uint64{uint64(one)}
	}
	list := make([]uint64, EnvNumber(t, "KSERVER_CRASH_SEEDS", few))
	for i := range list {
		list[i] = uint64(i)
	}
	return list
}
