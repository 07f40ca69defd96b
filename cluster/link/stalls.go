package link

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"kserver/internal/planted"
	"kserver/protocol/operations"
)

// Any partition may hold the output of any group, so a snapshot waits for all of them (rule 5). It passes a partition only if
// that had been stalled for stallTimeout when the snapshot was read. So the last snapshot of a source that is lost as a whole
// never passes one: no later snapshot can be read.

// stallTimeout outlasts an ordinary leader election. With a snapshot every refreshInterval, the wait ends after 15 to 30 s.
const stallTimeout = 12 * time.Second

const passedFormat = "group offsets no longer wait for partition %d, so a failover may skip work whose output it lacks: %w"

var errNoProgress = errors.New("it makes no progress")

// stalls holds the partitions that the last snapshot has waited for or passed.
type stalls map[operations.Partition]stall

// stall says since when a mirror has ended at an offset, or the end of its source has been unknown.
type stall struct {
	end   int64
	since time.Time
	// unreported is since when the mirror's end has been unknown, or zero. It may have grown after its last report.
	unreported time.Time
	// passed means that a snapshot has passed it. Until it grows, missing reports bring no new wait.
	passed bool
}

// update takes a report, and returns since when the partition counts as stalled.
func (s *stall) update(p progress, sourceEndKnown bool, now time.Time) time.Time {
	advances := sourceEndKnown && p.End >= 0 && (p.End != s.end || p.Queued)
	if s.since.IsZero() || advances {
		*s = stall{end: p.End, since: now}
	}
	if p.End >= 0 || s.passed {
		s.unreported = time.Time{}
		return s.since
	}
	s.unreported = cmp.Or(s.unreported, now)
	return s.unreported
}

// verdict says what to do with a snapshot.
type verdict struct {
	// wait means that a mirror may yet reach it.
	wait bool
	// retake says why only a later snapshot can be stored.
	retake error
	// passed names the partitions that it does not wait for, one for each topic.
	passed omissions
}

// judge compares the mirrors with a snapshot, and updates the stalls. It ignores stopped partitions, which the status names anyway.
func (all *stalls) judge(v *view, mirrors []*mirror, s *snapshot, now time.Time) (result verdict) {
	before := *all
	if *all = (stalls{}); len(s.groups) == 0 || planted.Is(planted.MirrorOffsetsEarly) {
		return result
	}
	for _, m := range mirrors {
		named := false
		for i := range m.Partitions {
			key, p := m.partition(i), v.of(m, i)
			end, err := s.ends.get(key)
			if p.Stopped || (err == nil && p.End >= end) {
				continue
			}
			last := before[key]
			since := last.update(p, err == nil, now)
			last.passed = s.read.Sub(since) >= stallTimeout
			(*all)[key] = last
			switch {
			case last.passed:
				if !named {
					result.passed.fault(m.Name, "", fmt.Errorf(passedFormat, i, cause(p, err)))
				}
				named = true
			case err != nil || now.Sub(since) >= stallTimeout:
				result.retake = fmt.Errorf("they wait for partition %d of %s: %w", i, m.Name, cause(p, err))
			default:
				result.wait = true
			}
		}
	}
	return result
}

// cause says why a partition is stalled. endErr is why the end of its source is unknown, or nil.
func cause(p progress, endErr error) error {
	if endErr == nil && p.Problem != "" {
		return errors.New(p.Problem)
	}
	return cmp.Or(endErr, errNoProgress)
}
