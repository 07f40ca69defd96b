// Package sweep sizes the tests that repeat one check over many seeds, crash points or inputs. By
// default they run a fixed sample of their cases. With FULL_SWEEPS=1 they run all:
//
//	FULL_SWEEPS=1 go test ./engine
//
// CI runs a package in full if its tests import sweep and a change affects it.
//
// Call these functions in a test, not in TestMain or an initializer. Go's test cache notices only
// the environment variables that are read while tests run.
package sweep

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
)

// Env is the environment variable that selects full sweeps. It lacks the prefix KSERVER_, because
// the brokers that tests start would take it for a setting.
const Env = "FULL_SWEEPS"

// Full reports whether sweeps run all their cases. It panics if the variable is not a boolean.
func Full() bool {
	full, err := strconv.ParseBool(cmp.Or(os.Getenv(Env), "0"))
	if err != nil {
		panic(fmt.Sprintf("%s=%s: give 1 or 0", Env, os.Getenv(Env)))
	}
	return full
}

// Pick returns sample by default, and full in a full sweep.
func Pick[T any](sample, full T) T {
	if Full() {
		return full
	}
	return sample
}
