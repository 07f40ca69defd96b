package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kserver/cmd/kbench/internal/latency"
	"kserver/internal/testkit/slowtest"
)

// asKbench makes the test binary act as kbench, because a comparison runs its own executable.
const asKbench = "KBENCH_TEST_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(asKbench) != "" {
		main()
	}
	slowtest.Overlap()
	os.Exit(m.Run())
}

// Two batches may be in flight at the end of a step, besides 2 % of its records.
func TestHeldRate(t *testing.T) {
	due := latency.Summary{Count: 1000, Samples: 100}
	if !held(960, due) || held(959, due) {
		t.Error("the rate is not held from 960 records on")
	}
}

func TestMoreConsumersThanFetchSessions(t *testing.T) {
	var c check
	o := defaultConsumer()
	o.consumers = 1800
	if o.build(&c); c.err() != nil {
		t.Error(c.err())
	}
}

func TestDrainExtendsWhileLagShrinks(t *testing.T) {
	for _, extend := range []bool{false, true} {
		const stuckAt = 5
		lag := int64(100)
		drain(t.Context(), 0, extend, func() int64 { lag = max(stuckAt, lag-1); return lag })
		if (lag == stuckAt) != extend {
			t.Errorf("extend=%v: the lag is %d", extend, lag)
		}
	}
}

// Every built-in scenario can be printed and read again, and its commands have valid flags.
func TestBuiltInScenarios(t *testing.T) {
	list, err := execute(t, "scenarios")
	files, _ := filepath.Glob("scenario/builtin/*")
	lines := slices.Collect(strings.Lines(list))
	if err != nil || len(lines) != 1+len(files) {
		t.Fatalf("%v\n%s", err, list)
	}
	for _, line := range lines[1:] {
		name := strings.Fields(line)[0]
		text, err := execute(t, "scenarios", name)
		file := filepath.Join(t.TempDir(), name+".scenario")
		if err != nil || os.WriteFile(file, []byte(text), 0o600) != nil {
			t.Fatal(err)
		}
		s, err := readScenario(file)
		if err != nil || !s.Temporary {
			t.Fatalf("%s: %+v, %v", name, s, err)
		}
		if _, err := execute(t, "compare", "127.0.0.1:1", file); exitCode(err) != exitFailed {
			t.Errorf("%s: %v", name, err)
		}
		for _, command := range s.Commands() {
			if _, err := execute(t, slices.Concat(command[:1], []string{"--driver", "raw", "-b", "127.0.0.1:1"}, command[1:])...); exitCode(err) != exitFailed {
				t.Errorf("%s: %v: %v", name, command, err)
			}
		}
	}
}
