package scrub

import (
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/internal/clock"
)

// Scrubber periodically reads all batches of all logs and verifies their checksums. It runs on one goroutine with throttled I/O,
// and resumes its pass after a restart. It also runs single checks on its callers' goroutines, without a rate limit.
type Scrubber struct {
	env      *partlog.Env
	cfg      Config
	began    time.Time
	stopping chan struct{}
	running  sync.WaitGroup
	paced    *checker // of the passes

	passes, damaged atomic.Uint64
}

// Config configures a Scrubber.
type Config struct {
	// Interval is the pause between two passes over a directory. If it is negative, Start does nothing.
	Interval time.Duration
	// BytesPerSecond limits the read rate of the passes.
	BytesPerSecond float64
	// Found records that an offset, in segment s, cannot be read. It returns false if that is known.
	Found func(l *partlog.Log, s *segment.Segment, offset int64, err error) (isNew bool)
}

// New returns a scrubber without a goroutine; see Start.
func New(env *partlog.Env, cfg Config) *Scrubber {
	s := &Scrubber{env: env, cfg: cfg, began: env.Clock.Now(), stopping: make(chan struct{})}
	s.paced = s.newChecker(cfg.BytesPerSecond)
	return s
}

// Stats holds the scrubber's counters since startup.
type Stats struct {
	Passes  uint64 // completed passes over all logs
	Bytes   uint64 // bytes read
	Damaged uint64 // corrupt batches and ranges, each counted once, also those that other reads found
}

// Stats returns the counters.
func (s *Scrubber) Stats() Stats {
	return Stats{s.passes.Load(), s.paced.bytes.Load(), s.damaged.Load()}
}

const (
	// CheckpointFile holds the partition and offset that the current pass has reached. If it has
	// no entry, its modification time is when the last pass ended.
	CheckpointFile = "scrub-offset-checkpoint"
	// CheckpointInterval is how often it is written during a pass.
	CheckpointInterval = 30 * time.Second
	// loadBytes is the number of bytes charged to the throttle for loading a log; a load reads a few
	// scattered pages.
	loadBytes = 64 << 10
)

// Start starts the periodic passes.
func (s *Scrubber) Start() {
	if s.cfg.Interval >= 0 {
		s.running.Go(s.run)
	}
}

// run is the scrubber's goroutine. It scrubs one directory at a time, Config.Interval after its last pass.
func (s *Scrubber) run() {
	for {
		wait := s.cfg.Interval
		for _, d := range s.env.Dirs {
			if d.Offline() != nil {
				continue
			}
			due := s.Due(d)
			if due <= 0 {
				s.Pass(d)
				due = s.cfg.Interval
			}
			wait = min(wait, due)
		}
		if s.stopped() {
			return
		}
		clock.Sleep(s.env.Clock, wait, s.stopping)
	}
}

func (s *Scrubber) stopped() bool {
	select {
	case <-s.stopping:
		return true
	default:
		return false
	}
}

// Stop ends the passes and all running checks. Call it once.
func (s *Scrubber) Stop() {
	close(s.stopping)
	s.running.Wait()
}

// Due is how long until the next pass of a directory begins.
func (s *Scrubber) Due(d *partlog.Dir) time.Duration {
	path := filepath.Join(d.Path, CheckpointFile)
	at, err := ondisk.ReadOffsetCheckpoint(s.env.FS, path)
	info, statErr := s.env.FS.Stat(path)
	switch {
	case vfs.IsNotExist(statErr): // a new directory has no old data to verify
		if early := s.began.Add(CheckpointInterval).Sub(s.env.Clock.Now()); early > 0 {
			return early // do not compete with client syncs right after startup
		}
		s.checkpoint(d, nil)
		return s.cfg.Interval
	case err != nil || statErr != nil || len(at) > 0:
		return 0
	}
	return info.ModTime.Add(s.cfg.Interval).Sub(s.env.Clock.Now())
}

// checkpoint saves the progress of a pass; nil means that the pass is complete. A failure is only
// logged.
func (s *Scrubber) checkpoint(d *partlog.Dir, at map[partlog.TopicPartition]int64) {
	if err := ondisk.WriteOffsetCheckpoint(s.env.FS, d.Path, CheckpointFile, at); err != nil && d.Offline() == nil {
		s.env.Logger.Warn("could not write the scrub checkpoint", "dir", d.Path, "err", err)
	}
}

// Pass verifies the logs of a directory. It resumes an interrupted pass.
func (s *Scrubber) Pass(d *partlog.Dir) {
	from, err := ondisk.ReadOffsetCheckpoint(s.env.FS, filepath.Join(d.Path, CheckpointFile))
	if err != nil {
		from = nil // start with the first log
	}
	var first partlog.TopicPartition
	for tp := range from {
		first = tp
	}
	noted := s.env.Clock.Now()
	for _, log := range partlog.SortLogs(d.Owner.Logs()) {
		l, tp := partlog.ViewOf(log), log.TopicPartition()
		if tp.Compare(first) < 0 {
			continue
		}
		if s.stopped() {
			s.checkpoint(d, map[partlog.TopicPartition]int64{tp: from[tp]})
			return
		}
		if !l.IsLoaded() {
			s.paced.throttle.Wait(s.env.Clock, loadBytes, s.stopping)
		}
		if l.Load() != nil {
			continue
		}
		for _, seg := range l.SegmentList() {
			if tp == first && seg.Base < from[first] {
				continue
			}
			if now := s.env.Clock.Now(); now.Sub(noted) >= CheckpointInterval {
				noted = now
				s.checkpoint(d, map[partlog.TopicPartition]int64{tp: seg.Base})
			}
			if d.Offline() != nil {
				return
			}
			s.paced.segment(l, seg)
			if s.stopped() { // the segment may be unfinished, so the next pass starts with it
				s.checkpoint(d, map[partlog.TopicPartition]int64{tp: seg.Base})
				return
			}
		}
	}
	s.passes.Add(1)
	s.checkpoint(d, nil)
}
