package main

import (
	"strings"
	"testing"
	"time"
)

func TestTheDefaultLingerFitsTheBound(t *testing.T) {
	for flags, want := range map[string]time.Duration{
		"--p99 5ms": time.Millisecond, "--p99 20ms": produceLinger, "--p99 5ms --linger 4ms": 4 * time.Millisecond,
	} {
		o, cmd := new(capacityOptions), newScenariosCommand()
		o.register(cmd.Flags())
		if err := cmd.ParseFlags(strings.Fields(flags)); err != nil {
			t.Fatal(err)
		}
		o.lowerLinger()
		if named := len(o.common.warnings) > 0; o.produce.Linger != want || named != (flags == "--p99 5ms") {
			t.Errorf("%s: linger %v, warnings %q", flags, o.produce.Linger, o.common.warnings)
		}
	}
}
