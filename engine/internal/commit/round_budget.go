package commit

import (
	"cmp"
	"slices"
	"time"

	"kserver/internal/machine"
)

// This file is the part of a round that feeds and spends the budget.

// spentSyncThreads is how many of the budget's syncs run at a time, at least: they wait for a volume, not for a core. They do not use
// io_uring, which would keep that many workers for each thread that has run a round.
const spentSyncThreads = 16

// spender holds the budget between rounds. Committer.turnMu guards it.
type spender struct {
	budget    budget
	traffic   machine.Traffic // of the last sample
	sampledAt time.Time
	spentAt   time.Time

	parts []*part // scratch space
	sizes []int64
}

// sample updates the budget from the device's counters, if that is due.
func (s *spender) sample(read func() (machine.Traffic, error), now time.Time) {
	elapsed := now.Sub(s.sampledAt)
	if read == nil || elapsed < sampleTime {
		return
	}
	traffic, err := read()
	if s.sampledAt = now; err != nil || s.traffic == (machine.Traffic{}) { // no sample, which spends nothing
		s.traffic = traffic
	}
	s.budget, s.traffic = s.budget.afterSample(traffic.Since(s.traffic), elapsed), traffic
}

// spend takes the largest commits out of those that are chosen for the journal, as many as the budget allows. It returns the
// syncs that the round no longer saves, and their bytes.
func (r *round) spend() (syncs int, bytes int64) {
	cfg, s := &r.c.cfg, &r.c.spender
	allowed := s.budget.allows(r.began.Sub(s.spentAt))
	if allowed <= 0 && cfg.MixRounds == nil {
		return 0, 0
	}
	s.parts, s.sizes = s.parts[:0], s.sizes[:0]
	for i := range r.parts {
		if m := &r.parts[i]; m.wanted && m.syncs() == 1 {
			s.parts = append(s.parts, m)
		}
	}
	slices.SortStableFunc(s.parts, func(a, b *part) int { return cmp.Compare(b.bytes(), a.bytes()) })
	for _, m := range s.parts[:min(allowed, len(s.parts))] {
		s.sizes = append(s.sizes, m.bytes())
	}
	if syncs = worthSyncing(s.sizes); cfg.MixRounds != nil {
		syncs = cfg.MixRounds(len(s.parts))
	}
	for _, m := range s.parts[:syncs] {
		m.wanted, bytes, s.spentAt = false, bytes+m.bytes(), r.began
	}
	r.spent = syncs > 0
	r.c.journal.bypassed.Add(uint64(syncs))
	return syncs, bytes
}
