package balancer

import (
	"testing"
	"time"

	"kserver/cluster/metadata"
)

func TestPeaksAreForgotten(t *testing.T) {
	var last peaks
	now := time.Unix(1_700_000_000, 0)
	for i, step := range []struct {
		after       time.Duration
		bytes, want int64
	}{
		{0, 10 * peakSegment, 10 * peakSegment},
		{time.Hour, 6 * peakSegment, 10 * peakSegment},
		{time.Hour, peakSegment, 3 * peakSegment},
		{peakPeriod, 6 * peakSegment, 10 * peakSegment},
		{peakPeriod, 5 * peakSegment, 6 * peakSegment},
	} {
		now = now.Add(step.after)
		next := last.next(now)
		if got := next.add(metadata.PartitionID{}, step.bytes, &last); got != step.want {
			t.Errorf("step %d: the peak is %d, want %d", i, got, step.want)
		}
		last = next
	}
}
