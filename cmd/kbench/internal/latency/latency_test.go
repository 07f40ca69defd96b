package latency

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

func near(got, want time.Duration) bool {
	return math.Abs(float64(got-want)) <= 0.011*float64(want)+float64(time.Microsecond)
}

func TestMergedPercentiles(t *testing.T) {
	s := NewSet(3)
	for i := range 10000 {
		s[i%3].Record(time.Duration(i+1)*time.Microsecond, 1)
	}
	sum := s.Total()
	if sum.Count != 10000 || !near(sum.P50, 5*time.Millisecond) || !near(sum.P99, 9900*time.Microsecond) || !near(sum.Max, 10*time.Millisecond) || !near(sum.Mean, 5*time.Millisecond) {
		t.Errorf("summary %+v", sum)
	}
}

func TestRotateLosesNothing(t *testing.T) {
	s := NewSet(2)
	s[0].Record(time.Millisecond, 10)
	if got := s.Rotate(); got.Count != 10 {
		t.Errorf("first interval %+v", got)
	}
	s[1].Record(4*time.Millisecond, 5)
	if got := s.Rotate(); got.Count != 5 || !near(got.P50, 4*time.Millisecond) {
		t.Errorf("second interval %+v", got)
	}
	if got := s.Rotate(); got != (Summary{}) {
		t.Errorf("empty interval %+v", got)
	}
	s[1].Record(time.Second, 1)
	if got := s.Total(); got.Count != 16 || !near(got.Max, time.Second) || !near(got.P50, time.Millisecond) {
		t.Errorf("total %+v", got)
	}
}

func TestOutOfRangeIsClamped(t *testing.T) {
	s := NewSet(1)
	s[0].Record(-time.Second, 1)
	s[0].Record(2*MaxTrackable, 1)
	if got := s.Total(); got.Count != 2 || !near(got.Max, MaxTrackable) {
		t.Errorf("%+v", got)
	}
}

func TestMergeEqualsOneRecorder(t *testing.T) {
	rng, parts := rand.New(rand.NewPCG(1, 2)), NewSet(2)
	for i := range 5000 {
		parts[i%2].Record(time.Duration(rng.ExpFloat64()*1e5*float64(1+999*(i%2))), 1+rng.Int64N(9))
	}
	got, err := Merge(parts[:1].Total(), parts[1:].Total())
	if want := parts.Total(); err != nil || got != want {
		t.Errorf("%v\n%+v\n%+v", err, got, want)
	}
	for _, histogram := range []string{"", "1000:2", "x", "1000:-1 2000:2", "9223372036854775807:1"} {
		if _, err := Merge(got, Summary{Count: 1, Histogram: histogram}); err == nil {
			t.Errorf("%q was merged", histogram)
		}
	}
}
