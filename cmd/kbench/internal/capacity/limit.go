package capacity

import (
	"fmt"

	"kserver/cmd/kbench/internal/report"
)

const (
	// saturated is the share of the CPUs from which they count as the bottleneck.
	saturated = 0.85
	// probeFactor is how far above a failed rate more producers must succeed, so that it is not by chance.
	probeFactor = 1.25
)

// limit says what made bad fail, the lowest failed step above best. shortFailure is the lowest failed short step.
func (s *Search) limit(best, bad, shortFailure *report.Step) (limit, reason string, _ error) {
	if bad == nil {
		return report.LimitMaxRate, "--max-rate, so the cluster may sustain more", nil
	}
	at := "at " + report.Rate(bad.BytesPerSecond)
	busy := bad.BusyPercent / 100
	switch {
	case bad.Throttled && s.quota != nil && s.quota.Achieved > 0:
		return report.LimitQuota, "a quota: the cluster throttled kbench to about " +
			report.Rate(s.quota.BytesPerSecond*s.quota.Achieved/s.quota.Rate), nil
	case bad.Throttled:
		return report.LimitQuota, "a quota: the cluster throttled kbench " + at, nil
	case bad.ClientCores >= saturated*float64(s.Cores), busy >= saturated && bad.ClientCores >= busy*float64(s.Cores)/2:
		return report.LimitKbench, fmt.Sprintf("kbench itself: %s it used %.1f of its %d cores", at, bad.ClientCores, s.Cores), nil
	case busy >= saturated && !s.Local:
		return report.LimitKbench, fmt.Sprintf("kbench itself: %s the CPUs of its machine were %.0f %% busy", at, bad.BusyPercent), nil
	case !s.FixedProducers && s.Producers == s.MaxProducers:
		return report.LimitKbench, fmt.Sprintf("kbench itself: it cannot run more than %d producers", s.Producers), nil
	}
	// A producer has a fixed number of bytes in flight, so a long round trip limits it before the cluster does.
	if s.FixedProducers && best != nil && shortFailure != nil &&
		shortFailure.Rate <= best.Rate*probeFactor && shortFailure.Rate*probeFactor <= s.Max && busy < saturated {
		probe, err := s.run(report.Step{Rate: shortFailure.Rate * probeFactor, MoreProducers: true})
		if err != nil || probe.Sustained {
			return report.LimitKbench, fmt.Sprintf("kbench itself: with more than its %d producers, a short step reached %s", s.Producers,
				report.Rate(probe.BytesPerSecond)), err
		}
	}
	reason = fmt.Sprintf("the cluster: %s the p99 was %s", at, report.Duration(bad.P99))
	if bad.Behind {
		reason = fmt.Sprintf("the cluster: %s the backlog grew", at)
	}
	if s.Local && busy >= saturated {
		reason += fmt.Sprintf(", while kbench used %.1f of the %d cores that they share", bad.ClientCores, s.Cores)
	}
	return report.LimitCluster, reason, nil
}
