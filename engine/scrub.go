package engine

import (
	"errors"
	"io"
	"math"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/throttle"
	"kserver/pagecache"
	"kserver/protocol/recordbatch"
)

// scrubber periodically reads all batches of all logs and verifies their checksums. Fetches do not
// inspect the bytes they send, so otherwise a client would be the first to notice corruption. It runs
// on one goroutine with throttled I/O, and resumes its pass after a restart. Corrupt ranges are
// recorded (damage.go), and reads of them fail. It never modifies a log.
type scrubber struct {
	m        *LogManager
	throttle throttle.Throttle
	began    time.Time
	stopping chan struct{}
	running  sync.WaitGroup
	buf      []byte
	// keepCached leaves the pages that were read in the page cache, because a fetch may be about to send them.
	keepCached bool

	passes, bytes, damaged atomic.Uint64
}

// ScrubStats holds the scrubber's counters since startup.
type ScrubStats struct {
	Passes  uint64 // completed passes over all logs
	Bytes   uint64 // bytes read
	Damaged uint64 // corrupt batches and ranges, each counted once, also those that other reads found
}

// ScrubStats returns the counters of the scrub.
func (m *LogManager) ScrubStats() ScrubStats {
	return ScrubStats{m.scrub.passes.Load(), m.scrub.bytes.Load(), m.scrub.damaged.Load()}
}

const (
	// scrubCheckpointFile holds the partition and offset that the current pass has reached. If it has
	// no entry, its modification time is when the last pass ended.
	scrubCheckpointFile = "scrub-offset-checkpoint"
	// scrubCheckpointInterval is how often it is written during a pass.
	scrubCheckpointInterval = 30 * time.Second
	// scrubLoadBytes is the number of bytes charged to the throttle for loading a log; a load reads a few
	// scattered pages.
	scrubLoadBytes = 64 << 10
)

func newScrubber(m *LogManager) *scrubber {
	s := &scrubber{m: m, began: m.cfg.Clock.Now(), stopping: make(chan struct{})}
	s.throttle.SetRate(m.cfg.ScrubBytesPerSecond)
	return s
}

// newChecker returns a scrubber without a goroutine or a rate limit, for one check.
func (m *LogManager) newChecker() *scrubber {
	s := &scrubber{m: m, stopping: m.scrub.stopping}
	s.throttle.SetRate(math.MaxInt64)
	return s
}

// RunScrub verifies all logs now, on the caller's goroutine and without a rate limit.
func (m *LogManager) RunScrub() {
	s := m.newChecker()
	for _, l := range sortedLogs(m.Logs()) {
		s.log(l)
	}
}

// log verifies all segments of a log.
func (s *scrubber) log(l *Log) {
	if l.Load() != nil {
		return
	}
	for _, seg := range l.segmentList() {
		s.segment(l, seg)
	}
}

func (s *scrubber) start() {
	if s.m.cfg.ScrubInterval >= 0 {
		s.running.Go(s.run)
	}
}

// run is the scrubber's goroutine. It scrubs one directory at a time, ScrubInterval after its last pass.
func (s *scrubber) run() {
	for {
		wait := s.m.cfg.ScrubInterval
		for _, d := range s.m.dirs {
			if d.Offline() != nil {
				continue
			}
			due := s.due(d)
			if due <= 0 {
				s.pass(d)
				due = s.m.cfg.ScrubInterval
			}
			wait = min(wait, due)
		}
		if s.stopped() {
			return
		}
		clock.Sleep(s.m.cfg.Clock, wait, s.stopping)
	}
}

func (s *scrubber) stopped() bool {
	select {
	case <-s.stopping:
		return true
	default:
		return false
	}
}

func (s *scrubber) stop() {
	close(s.stopping)
	s.running.Wait()
}

// due is how long until the next pass of a directory begins.
func (s *scrubber) due(d *logDir) time.Duration {
	path := filepath.Join(d.Path, scrubCheckpointFile)
	at, err := ondisk.ReadOffsetCheckpoint(s.m.fs, path)
	info, statErr := s.m.fs.Stat(path)
	switch {
	case vfs.IsNotExist(statErr): // a new directory has no old data to verify
		if early := s.began.Add(scrubCheckpointInterval).Sub(s.m.cfg.Clock.Now()); early > 0 {
			return early // do not compete with client syncs right after startup
		}
		s.checkpoint(d, nil)
		return s.m.cfg.ScrubInterval
	case err != nil || statErr != nil || len(at) > 0:
		return 0
	}
	return info.ModTime.Add(s.m.cfg.ScrubInterval).Sub(s.m.cfg.Clock.Now())
}

// checkpoint saves the progress of a pass; nil means that the pass is complete. A failure is only
// logged.
func (s *scrubber) checkpoint(d *logDir, at map[TopicPartition]int64) {
	if err := ondisk.WriteOffsetCheckpoint(s.m.fs, d.Path, scrubCheckpointFile, at); err != nil && d.Offline() == nil {
		s.m.logger.Warn("could not write the scrub checkpoint", "dir", d.Path, "err", err)
	}
}

// pass verifies the logs of a directory. It resumes an interrupted pass.
func (s *scrubber) pass(d *logDir) {
	from, err := ondisk.ReadOffsetCheckpoint(s.m.fs, filepath.Join(d.Path, scrubCheckpointFile))
	if err != nil {
		from = nil // start with the first log
	}
	var first TopicPartition
	for tp := range from {
		first = tp
	}
	noted := s.m.cfg.Clock.Now()
	for _, l := range sortedLogs(d.logs()) {
		if l.tp.Compare(first) < 0 {
			continue
		}
		if s.stopped() {
			s.checkpoint(d, map[TopicPartition]int64{l.tp: from[l.tp]})
			return
		}
		if !l.isLoaded() {
			s.throttle.Wait(s.m.cfg.Clock, scrubLoadBytes, s.stopping)
		}
		if l.Load() != nil {
			continue
		}
		for _, seg := range l.segmentList() {
			if l.tp == first && seg.Base < from[first] {
				continue
			}
			if now := s.m.cfg.Clock.Now(); now.Sub(noted) >= scrubCheckpointInterval {
				noted = now
				s.checkpoint(d, map[TopicPartition]int64{l.tp: seg.Base})
			}
			if d.Offline() != nil {
				return
			}
			s.segment(l, seg)
			if s.stopped() { // the segment may be unfinished, so the next pass starts with it
				s.checkpoint(d, map[TopicPartition]int64{l.tp: seg.Base})
				return
			}
		}
	}
	s.passes.Add(1)
	s.checkpoint(d, nil)
}

// segment verifies one segment up to its current size, and that no records are missing after it.
func (s *scrubber) segment(l *Log, seg *segment.Segment) {
	end := max(s.scan(l, seg, 0, math.MaxInt64, seg.Base, l.truncations()), l.logStart.Load())
	if end < seg.Bound() && !seg.Damaged() && !s.stopped() {
		l.verify(end, 1) // a read tells lost records from compacted ones
	}
}

// scan verifies the batches of a segment that begin between two positions. The first batch starts at
// or after the offset expect. truncations is Log.truncations from before the positions were known.
// It returns the offset after the last valid batch.
func (s *scrubber) scan(l *Log, seg *segment.Segment, pos, end, expect, truncations int64) int64 {
	f, err := seg.Acquire()
	if err != nil {
		return expect // the segment was deleted, or has no file yet
	}
	defer seg.Release()
	size, bound := l.extentOf(seg)
	var w ondisk.HeaderWalk
	w.Open(f, size, false)
	defer w.Close()
	var pages pagecache.Scan
	defer pages.Finish(f.Fd())
	for pos < min(end, size) && !s.stopped() {
		if !s.keepCached {
			pages.MoveTo(f.Fd(), pos, size)
		}
		b, err := s.batch(f, seg, &w, pos, expect)
		if !s.keepCached { // otherwise a fetch has just loaded the bytes
			l.dir().device.Share(b.Size)
		}
		if err == nil && b.LastOffset >= bound { // the checksum does not cover the base offset
			err = seg.OutOfOrderError(b)
			b.BaseOffset = expect
		}
		if err == nil {
			pos, expect = b.End(), b.LastOffset+1
			continue
		}
		next := b.End()
		if b.Size == 0 || next > size { // the header is unusable, so the batch's end is unknown
			next = seg.NextIndexed(pos, size)
		}
		if l.truncations() != truncations {
			break
		}
		l.reportDamage(seg, segment.Span{From: pos, To: next}, expect, err)
		pos, expect = next, max(expect, b.BaseOffset)
	}
	return expect
}

// batch reads and validates the batch at pos. On error, b still describes the batch if its header
// could be parsed.
func (s *scrubber) batch(f vfs.File, seg *segment.Segment, w *ondisk.HeaderWalk, pos, expect int64) (b ondisk.BatchInfo, err error) {
	b, _, err = w.At(pos)
	if err != nil {
		return ondisk.BatchInfo{}, err
	}
	if err := seg.CheckOrder(b, expect); err != nil {
		return ondisk.BatchInfo{Position: b.Position, Size: b.Size, BaseOffset: expect}, err
	}
	if int64(cap(s.buf)) < b.Size {
		if err := ondisk.CheckLength(f, pos, b.Size); err != nil {
			return b, err
		}
		s.buf = make([]byte, b.Size)
	}
	s.throttle.Wait(s.m.cfg.Clock, int(b.Size), s.stopping)
	s.bytes.Add(uint64(b.Size))
	for range 2 { // on failure, drop the cached pages and read again from disk
		batch := recordbatch.Batch(s.buf[:b.Size])
		if err = ondisk.ReadFull(f, batch, pos, false); err == nil {
			err = batch.CheckCRC()
		}
		if err == nil {
			return b, nil
		}
		if fd := f.Fd(); fd >= 0 {
			_ = pagecache.DropAround(fd, pos, b.Size) // a hint
		}
	}
	return b, err
}

// reportDamage records, counts and logs a corrupt range, unless it is already known. offset is the
// first offset that it may hold.
func (l *Log) reportDamage(seg *segment.Segment, r segment.Span, offset int64, err error) {
	if errors.Is(err, segment.ErrGone) || errors.Is(err, io.EOF) || !seg.AddDamage(r) {
		return
	}
	l.noteDamage(seg, offset, err)
	l.logDamage(seg, offset, err, "position", r.From, "bytes", r.To-r.From)
}
