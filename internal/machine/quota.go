package machine

import (
	"fmt"
	"strconv"
	"strings"
)

// Throttling counts how often a cgroup's CPU quota has stopped its processes. The kernel grants the quota once in each period, by
// default of 100 ms. A group that uses it up does not run until the period ends (Documentation/scheduler/sched-bwc.rst of Linux).
type Throttling struct {
	Cores     float64 `json:"cores"`     // the quota; 0 if there is none
	Periods   int64   `json:"periods"`   // in which the group wanted to run
	Throttled int64   `json:"throttled"` // the periods in which it used up its quota
}

// Share returns the throttled share of the periods, from 0 to 1.
func (t Throttling) Share() float64 { return min(1, float64(t.Throttled)/float64(max(1, t.Periods))) }

func (t Throttling) String() string {
	return fmt.Sprintf("a CPU quota of %.3g cores throttled it in %d of %d periods", t.Cores, t.Throttled, t.Periods)
}

// Quotas holds the counters of each CPU quota that applies to the process, by the cgroup's directory. A pod and its container may
// each have one.
type Quotas map[string]Throttling

// ReadQuotas reads the counters, from cgroups of version 1 or 2. A quota that the process cannot see is missing, as is that of a
// group above its container.
func ReadQuotas() Quotas { return readQuotas("/") }

// Since returns what the quota that has throttled most has counted after an earlier reading. It is zero without a quota.
func (q Quotas) Since(earlier Quotas) (most Throttling) {
	for dir, now := range q {
		was, known := earlier[dir]
		if !known || now.Periods < was.Periods { // the process has moved, or the group is new
			continue
		}
		t := Throttling{now.Cores, now.Periods - was.Periods, now.Throttled - was.Throttled}
		lower := most.Cores == 0 || t.Cores < most.Cores
		if t.Throttled > most.Throttled || (t.Throttled == most.Throttled && lower) {
			most = t
		}
	}
	return most
}

func readQuotas(root string) Quotas {
	quotas := Quotas{}
	for group := range cgroups(root, "cpu") {
		t := Throttling{Cores: group.cpuQuota()}
		if t.Cores == 0 {
			continue
		}
		for line := range strings.Lines(group.read("cpu.stat")) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			n, _ := strconv.ParseInt(value, 10, 64) // the kernel writes only numbers
			switch name {
			case "nr_periods":
				t.Periods = n
			case "nr_throttled":
				t.Throttled = n
			}
		}
		quotas[group.dir] = t
	}
	return quotas
}

// cpuQuota returns the group's quota in cores, or 0. The files say "max" or -1 if there is none.
func (g cgroup) cpuQuota() float64 {
	var quota, period float64
	var text string
	if g.unified {
		text = g.read("cpu.max")
	} else {
		text = g.read("cpu.cfs_quota_us") + " " + g.read("cpu.cfs_period_us")
	}
	if _, err := fmt.Sscan(text, &quota, &period); err != nil || quota <= 0 || period <= 0 {
		return 0
	}
	return quota / period
}
