package background

import (
	"runtime"
	"testing"
	"time"
)

// Each of these waits would outlast the test's timeout if it missed its Skip.
func TestSkipEndsAWait(t *testing.T) {
	var d threadDelay
	d.Skip()
	d.Wait(time.Hour)
	go func() {
		for d.state.Load() != delayWaiting {
			runtime.Gosched()
		}
		d.Skip()
	}()
	d.Wait(time.Hour)
}

func TestAWaitWithoutTimeUsesUpASkip(t *testing.T) {
	var d threadDelay
	d.Skip()
	if d.Wait(0); d.state.Load() != delayIdle {
		t.Error("the next wait would be skipped too")
	}
}
