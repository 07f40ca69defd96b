package diskpolicy

import (
	"testing"
	"testing/synctest"
	"time"
)

// delayed returns the sampler of a fast device whose last writes took so long.
func delayed(took time.Duration, writes int) *Sampler {
	s := NewSampler(time.Now)
	s.Wrote(ms/10, 0)
	for range writes {
		s.Begin()
		time.Sleep(took)
		s.Wrote(took, 0)
		s.End(0)
	}
	return s
}

// One stall is noise. The next one pauses reads, and background work in small pieces, for at most a sample's time.
func TestAStandingDelayPausesReads(t *testing.T) {
	for writes, want := range map[int]time.Duration{1: 0, 2: sampleTime} {
		synctest.Test(t, func(t *testing.T) {
			if took := delayed(40*ms, writes).Yield(readJob, ForConsumer); took != want {
				t.Errorf("after %d slow writes, a read waited for %v", writes, took)
			}
			s := delayed(40*ms, writes)
			began := time.Now()
			for range 10 << 10 {
				s.Share(kib)
			}
			if took := time.Since(began); took != want {
				t.Errorf("after %d slow writes, 10 MiB of background work waited for %v", writes, took)
			}
		})
	}
}

// With overlapping commits, there may be no moment without one.
func TestReadWaitsForOneOfOverlappingCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewSampler(time.Now)
		s.Begin()
		s.Begin()
		time.AfterFunc(CommitYield/4, func() { s.End(0) })
		if took := s.Yield(readJob, ForConsumer); took != CommitYield/4 {
			t.Errorf("the read waited for %v", took)
		}
	})
}

// Even at the lowest rate of reads, consumers catch up with the producers, and replicas do so beside them.
func TestReadersCatchUp(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	s := NewSampler(func() time.Time { return now })
	s.policy.readRate, s.reads.next = minReadRate, now.Add(time.Second)
	s.Begin()
	s.End(5 * mib)
	s.Grown(5 * mib)
	for _, why := range []Purpose{ForConsumer, ForReplica} {
		before, free := s.Outrun(why), 0
		for ; free < 10*mib && s.reserve(readJob, why) == 0; free += readJob {
		}
		if free != 5*mib*catchUpPercent/100 || !before || s.Outrun(why) {
			t.Errorf("purpose %d: %d bytes had no gap after a commit of 5 MiB; outrun was %v, and is %v", why, free, before, s.Outrun(why))
		}
	}
}

// The rounds of a directory whose journal is on another device write nothing to its own.
func TestReadsRecoverWithoutWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := delayed(ms, 1)
		s.policy.readRate = minReadRate
		for range 50 {
			s.Begin()
			time.Sleep(sampleTime)
			s.End(kib)
		}
		if p := s.Policy(); p.readRate < 100*minReadRate || p.latency < ms/10 {
			t.Errorf("%+v", p)
		}
	})
}
