package main

import (
	"testing"
	"time"

	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/process"
)

func TestFinalSyncCounts(t *testing.T) {
	const work = 200 * time.Millisecond // of CPU time; the kernel counts the machine's in ticks of 10 ms
	whole := &report.Cost{CPUSeconds: 1}
	err := addFinalSync(whole, load.WindowAt(0, time.Second, 3*time.Second), func() {
		began := process.Self()
		for now := began; now-began < work; now = process.Self() {
		}
	}, func() process.All { return nil })
	if want := 1 + work.Seconds()*3/4; err != nil || whole.CPUSeconds < want {
		t.Errorf("%v s, want at least %v: %v", whole.CPUSeconds, want, err)
	}
}
