package partlog

import (
	"fmt"

	"kserver/engine/internal/segment"
	"kserver/internal/clock"
)

// Records with old timestamps, such as copies, would expire at once. So unless somebody has set a retention, it counts from the last
// append to a segment if that is later (LogConfig.CountsFromAppend). The file's modification time stores it. A replica that copies
// old records takes the time from its leader, so that a move does not start their retention again.

// backdateAfterMs is the age from which a leader tells its followers when it has appended records.
const backdateAfterMs = 60_000

// AppendedMs returns the time that a follower should pass to Writer.Backdate with the range's records, or 0 if the present will do.
func (r *Range) AppendedMs() int64 {
	now := r.log.env.NowMs()
	if ms := r.segment.AppendedMs(); now-ms >= backdateAfterMs && r.log.cfg.Load().CountsFromAppend(now) {
		return ms
	}
	return 0
}

// Backdate says that the leader had appended the log's newest records by the time ms. It blocks on the disk.
//
// Errors: ErrFencedEpoch, ErrStorage, ErrLogClosed.
func (w Writer) Backdate(ms int64) error {
	l := w.log
	return w.locked(func() error {
		if err := l.activeLocked().Backdate(ms); err != nil {
			return l.dir().WriteFailed(fmt.Errorf("change of the time of %s: %w", l.tp, err))
		}
		return nil
	})
}

// timestampOrAppend returns the time from which the age of a segment counts. An append in the future was timed by a wrong clock,
// and would hold back all later segments, so it is moved to the present.
func (r retention) timestampOrAppend(s *segment.Segment) (int64, error) {
	env := r.log.env
	if now := env.Majority.Agreed(env.Clock.Now()); s.AppendedMs() > now.Add(clock.MaxSkew).UnixMilli() {
		_ = s.Backdate(now.UnixMilli()) // the next startup would do it again
	}
	ts, err := s.LargestTimestamp()
	return max(ts, s.AppendedMs()), err
}

// outlivesTimestamps reports whether the active segment is older than segment.ms, although all its timestamps have expired. A roll goes
// by timestamps, so if those do not advance, each append would keep all earlier records. appendMu is held.
func (r retention) outlivesTimestamps(cfg *LogConfig, now int64) bool {
	s := r.log.activeLocked()
	if s.Size() == 0 || now-s.FirstWrite() <= cfg.SegmentMs {
		return false
	}
	ts, err := s.LargestTimestamp()
	return err == nil && now-ts > cfg.RetentionMs
}
