package backup

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/internal/clock"
	"kserver/internal/loglimit"
	"kserver/internal/serial"
)

// Config configures a Service. All fields are required.
type Config struct {
	NodeID int32
	// Store gives every call a deadline, and refuses writes unless this cluster owns the bucket.
	Store    objstore.Store
	Replicas *replica.Manager
	Image    func() *metadata.MetadataImage
	Defaults func() Defaults
	// Current reports whether this broker may write to the store, and has a session with the controller, so
	// that its metadata is recent.
	Current func() bool
	// MetadataInterval is the time between two backups of the metadata, and SnapshotInterval between
	// two of the compacted partitions.
	MetadataInterval, SnapshotInterval time.Duration
	// GracePeriod is how long a deleted topic stays in the bucket.
	GracePeriod time.Duration

	Clock    clock.Clock
	Executor func() serial.Executor
	Logger   *slog.Logger
}

// Service does a broker's part in the backups, and fills the logs of restored partitions.
type Service struct {
	cfg      Config
	ctx      context.Context
	cancel   context.CancelFunc
	warnings loglimit.Limiter[string]
	failures atomic.Int64

	// The group offsets have their own fillers, so that they do not wait behind other partitions.
	fillers, offsetsFillers [fillers]filler

	// The executor of keep owns these fields.
	last     Metadata  // the last backup that this broker has read or written
	searched time.Time // when markUnknown last succeeded

	// The executor of snapshotAll owns this field.
	snapshots map[manifest.Partition]snapshotted
}

// New returns a Service that has scheduled its first backups.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	for i := range s.fillers {
		s.fillers[i].Executor, s.offsetsFillers[i].Executor = cfg.Executor(), cfg.Executor()
	}
	s.repeat(cfg.Executor(), cfg.MetadataInterval, s.keep)
	s.repeat(cfg.Executor(), cfg.SnapshotInterval, s.snapshotAll)
	return s
}

// Close cancels the work in progress. It does not wait: the logs refuse all calls once they are closed.
func (s *Service) Close() { s.cancel() }

// Failures returns the number of backups, removals and restores of partitions that have failed.
func (s *Service) Failures() int64 { return s.failures.Load() }

func (s *Service) repeat(e serial.Executor, interval time.Duration, task func()) {
	s.cfg.Clock.AfterFunc(interval, func() {
		e.Post(func() {
			if s.ctx.Err() != nil {
				return
			}
			if s.cfg.Current() {
				task()
			}
			s.repeat(e, interval, task)
		})
	})
}

// keep backs up the metadata and removes deleted topics, if this broker is the one to do so.
func (s *Service) keep() {
	image := s.cfg.Image()
	if keeper(image) != s.cfg.NodeID {
		s.last = Metadata{}
		return
	}
	current, err := s.backUpMetadata(image)
	s.failed("back up the metadata", err)
	if !current {
		return
	}
	if now := s.cfg.Clock.Now(); now.Sub(s.searched) >= staleMargin {
		if err = s.markUnknown(); err == nil {
			s.searched = now
		}
		s.failed("search the bucket for deleted topics", err)
	}
	s.failed("remove deleted topics from the bucket", s.removeExpired())
}

// keeper returns the active broker with the lowest id that has a store, or -1.
func keeper(image *metadata.MetadataImage) int32 {
	for _, b := range image.Brokers() {
		if b.Active() && b.HasStore() {
			return b.ID
		}
	}
	return -1
}

// failed counts and logs an error, if there is one.
func (s *Service) failed(task string, err error, attrs ...any) {
	if err == nil || s.ctx.Err() != nil {
		return
	}
	s.failures.Add(1)
	if s.warnings.Allow(task, s.cfg.Clock.Now()) {
		s.cfg.Logger.Warn("cannot "+task+": will retry", append(attrs, "err", err)...)
	}
}
