package report

import (
	"fmt"
	"time"

	"kserver/internal/machine"
)

// The kinds of the warnings that say that a run has measured kbench rather than the cluster.
const (
	LimitedByKbench = "limited by kbench"
	SharedQuota     = "limited by a shared CPU quota"
	KbenchLate      = "kbench was late"
)

const (
	// starvedShare is the share of throttled periods from which a CPU quota limits kbench, whatever the latencies are.
	starvedShare = 0.5
	// ownShare is the share of a CPU quota from which kbench has used it up alone.
	ownShare = 0.8
	// noticeable is the p99 of the lateness below which a single run does not warn, and longPause the lateness from which it always does.
	noticeable = 5 * time.Millisecond
	longPause  = 500 * time.Millisecond
)

// Lateness says how late kbench has woken up for a fixed schedule that does not depend on the cluster.
// Latencies at a fixed rate include it.
type Lateness struct {
	P99 time.Duration `json:"p99_ns"`
	Max time.Duration `json:"max_ns"`
}

func (l *Lateness) String() string {
	return fmt.Sprintf("%s at p99, and %s at most", Duration(l.P99), Duration(l.Max))
}

// Explains reports whether the lateness accounts for half of a p99 latency. l may be nil.
func (l *Lateness) Explains(p99 time.Duration) bool { return l != nil && 2*l.P99 >= p99 }

// Starved reports whether kbench spent much of its time waiting for its CPU quota, which may be nil.
func Starved(quota *machine.Throttling) bool { return quota != nil && quota.Share() >= starvedShare }

// UsesQuota reports whether kbench, with the given cores, has used nearly all of its CPU quota. If not, that is shared with other
// processes, such as a broker in the same container.
func UsesQuota(quota *machine.Throttling, cores float64) bool {
	return quota != nil && cores >= ownShare*quota.Cores
}

// WarnOfOwnLimits adds a warning if kbench has not run when it had to.
func (r *Result) WarnOfOwnLimits() {
	switch {
	case Starved(r.CPUQuota) && UsesQuota(r.CPUQuota, r.Client.Cores):
		r.Warn("%s: %v", LimitedByKbench, r.CPUQuota)
	case Starved(r.CPUQuota):
		r.Warn("%s: %v, and kbench used only %.2f cores of it", SharedQuota, r.CPUQuota, r.Client.Cores)
	case r.Lateness != nil:
		r.warnOfLateness()
	}
}

func (r *Result) warnOfLateness() {
	// Without a rate, nothing is due while kbench waits for a CPU, so few latencies include that wait.
	latencies, scheduled := r.Latencies(), r.Produce != nil && r.Produce.TargetRate > 0
	falsified := scheduled && len(latencies) > 0 && r.Lateness.P99 >= noticeable && r.Lateness.Explains(latencies[0].P99)
	if !falsified && r.Lateness.Max < longPause {
		return
	}
	cause := "it was paused, or had to wait for a CPU"
	if r.CPUQuota != nil && r.CPUQuota.Throttled > 0 {
		cause = r.CPUQuota.String()
	}
	r.Warn("%s: by %v; %s", KbenchLate, r.Lateness, cause)
}
