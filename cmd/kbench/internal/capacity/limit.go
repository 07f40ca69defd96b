package capacity

import (
	"fmt"
	"slices"

	"kserver/cmd/kbench/internal/report"
)

const (
	// saturated is the share of the CPUs from which they count as the bottleneck.
	saturated = 0.85
	// probeFactor is how far above a failed rate more producers must succeed, so that it is not by chance.
	probeFactor = 1.25
)

// limit says what made bad fail, the lowest failed step above best. shortFailure is the lowest failed short step.
func (s *Search) limit(best, bad, shortFailure *report.Step) (limit, reason string) {
	if bad == nil {
		return report.LimitMaxRate, "--max-rate, so the cluster may sustain more"
	}
	at := "at " + report.Rate(bad.BytesPerSecond)
	switch {
	case bad.Throttled && s.quota != nil && s.quota.Achieved > 0:
		return report.LimitQuota, "a quota: the cluster throttled kbench to about " +
			report.Rate(s.quota.BytesPerSecond*s.quota.Achieved/s.quota.Rate)
	case bad.Throttled:
		return report.LimitQuota, "a quota: the cluster throttled kbench " + at
	}
	if why := s.ownLimit(best, bad); why != "" {
		return report.LimitKbench, "kbench itself: " + at + " " + why
	}
	// A producer has a fixed number of bytes in flight, so a long round trip limits it before the cluster does.
	if s.FixedProducers && best != nil && shortFailure != nil &&
		shortFailure.Rate <= best.Rate*probeFactor && shortFailure.Rate*probeFactor <= s.Max && !busy(bad) {
		probe := s.run(report.Step{Rate: shortFailure.Rate * probeFactor, MoreProducers: true})
		if probe.Sustained {
			return report.LimitKbench, fmt.Sprintf("kbench itself: with more than its %d producers, a short step reached %s", s.Producers,
				report.Rate(probe.BytesPerSecond))
		}
	}
	if why := s.doubt(bad); why != "" {
		return report.LimitUnknown, "kbench or the cluster: " + at + " " + why
	}
	return report.LimitCluster, s.againstCluster(bad, at)
}

// busy reports whether the CPUs of kbench's machine were a bottleneck in a step.
func busy(step *report.Step) bool { return step.BusyPercent >= 100*saturated }

// late reports whether kbench's own lateness explains that a step has failed.
func (s *Search) late(bad *report.Step) bool { return bad.Lateness.Explains(max(bad.P99, s.Bound)) }

// heldByQuota reports whether the CPU quota of kbench's cgroup explains that a step has failed.
func (s *Search) heldByQuota(bad *report.Step) bool {
	throttled := bad.CPUQuota != nil && bad.CPUQuota.Throttled > 0
	return report.Starved(bad.CPUQuota) || (throttled && s.late(bad))
}

// ownLimit returns the evidence that kbench has made a step fail, or "".
func (s *Search) ownLimit(best, bad *report.Step) string {
	cores := float64(s.Cores)
	usesMost := busy(bad) && bad.ClientCores >= bad.BusyPercent/100*cores/2
	// Batches fill before they have lingered at a high rate, so the wait can only explain that the lowest rates fail.
	waitsTooLong := best == nil && !bad.Behind && s.OwnWait >= s.Bound/2 && bad.P99-s.OwnWait <= s.Bound
	switch {
	case s.heldByQuota(bad) && report.UsesQuota(bad.CPUQuota, bad.ClientCores):
		return bad.CPUQuota.String()
	case bad.ClientCores >= saturated*cores, usesMost:
		return fmt.Sprintf("it used %.1f of its %d cores", bad.ClientCores, s.Cores)
	case busy(bad) && !s.Local:
		return fmt.Sprintf("the CPUs of its machine were %.0f %% busy", bad.BusyPercent)
	case s.late(bad) && !busy(bad) && !s.heldByQuota(bad):
		return fmt.Sprintf("it was paused or waited for a CPU, and ran late by %v", bad.Lateness)
	case waitsTooLong:
		return fmt.Sprintf("the p99 was %s, of which it may itself wait %v; lower --linger or --fetch-max-wait",
			report.Duration(bad.P99), s.OwnWait)
	case !s.FixedProducers && s.Producers == s.MaxProducers:
		return fmt.Sprintf("it could not run more than %d producers", s.Producers)
	}
	return ""
}

// doubt returns why a step that kbench has not clearly made fail is still no evidence against the cluster, or "".
func (s *Search) doubt(bad *report.Step) string {
	if bad.Lateness == nil {
		return "the step was too short to tell whether kbench ran on time"
	}
	late := bad.Lateness.P99
	tipsTheScale := !bad.Behind && late >= bad.P99/4 && bad.P99-late-s.OwnWait <= s.Bound
	// By Little's law, a buffer that holds less than the bound's worth of records can block while the latency is within the bound.
	smallBuffer := s.Buffered > 0 && float64(s.Buffered*s.Producers) < bad.Rate*s.Bound.Seconds()
	moreProducersFailed := slices.ContainsFunc(s.steps, func(step *report.Step) bool { return step.MoreProducers && !step.Sustained })
	switch {
	case s.heldByQuota(bad):
		return fmt.Sprintf("%v, of which kbench used %.2f; do not let it share that quota", bad.CPUQuota, bad.ClientCores)
	case s.late(bad):
		return fmt.Sprintf("the CPUs that they share were %.0f %% busy, and kbench ran late by %v; give it a machine of its own",
			bad.BusyPercent, bad.Lateness)
	case tipsTheScale:
		return fmt.Sprintf("the p99 was %s, but kbench itself ran late by %v", report.Duration(bad.P99), bad.Lateness)
	case smallBuffer && !moreProducersFailed:
		return "the buffers of kbench's producers may have been too small; raise --buffered or --producers"
	case bad.OnlyConsumers:
		return "only the consumers fell behind; more consumers and partitions show whether kbench has too few"
	}
	return ""
}

// againstCluster returns the evidence that the cluster has made a step fail: kbench ran on time, and had CPU time to spare.
func (s *Search) againstCluster(bad *report.Step, at string) string {
	who, symptom := "the cluster", "the p99 was "+report.Duration(bad.P99)
	if !s.Local {
		who = "the cluster or the network to it"
	}
	if bad.Behind {
		symptom = "the backlog grew"
	}
	cores := fmt.Sprintf("%.1f of its %d cores", bad.ClientCores, s.Cores)
	switch {
	case s.Local && busy(bad):
		cores = fmt.Sprintf("%.1f of the %d cores that they share", bad.ClientCores, s.Cores)
	case bad.CPUQuota != nil:
		cores = fmt.Sprintf("%.2f cores of its quota of %.3g", bad.ClientCores, bad.CPUQuota.Cores)
	}
	return fmt.Sprintf("%s: %s %s, while kbench used %s and was %s late at p99", who, at, symptom, cores, report.Duration(bad.Lateness.P99))
}
