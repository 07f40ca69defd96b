package backup

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/engine"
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
	// LatestImage has the change that has elected a leader, which Image may still lack when Restore is called.
	LatestImage func() *metadata.MetadataImage
	Defaults    func() Defaults
	// Current reports whether this broker may write to the store, and has a session with the controller, so
	// that its metadata is recent.
	Current func() bool
	// Generation returns the generation in which this cluster owns the bucket, or why it may not write.
	Generation func() (int64, error)
	// ReserveSchemaIDs returns the batch that a log of _schemas needs if it may have lost its last records.
	ReserveSchemaIDs func(*engine.Log) ([]byte, error)
	// MetadataInterval is the time between two backups of the metadata.
	MetadataInterval time.Duration
	// GracePeriod returns how long a deleted topic stays in the bucket.
	GracePeriod func() time.Duration
	// PointNeeds reports whether a recovery point may need a deleted topic, which then stays for longer.
	PointNeeds func(topic metadata.UUID) bool

	Clock    clock.Clock
	Majority *clock.Majority // nil trusts Clock
	Executor func() serial.Executor
	Random   io.Reader
	Logger   *slog.Logger
}

// Service does a broker's part in the backups, and fills the logs of restored partitions.
type Service struct {
	cfg      Config
	ctx      context.Context
	cancel   context.CancelFunc
	warnings loglimit.Limiter[string]
	failures atomic.Int64

	// Each filler restores one partition at a time. The group offsets have their own, so that they do not wait behind other
	// partitions. local never waits for the store.
	fillers, offsetsFillers [fillers]serial.Executor
	local                   serial.Executor
	// answers counts the results that askBriefly has had from the store.
	answers atomic.Int64

	backedUp atomic.Pointer[backedUp]

	// The executor of keep owns these fields.
	rounds      int
	newerBackup string    // the version of the head, if it was newer than the image in the last round
	last        Metadata  // the last backup that this broker has read or written
	searched    time.Time // when markUnknown last succeeded
}

// New returns a Service that has scheduled its first backups.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, local: cfg.Executor()}
	s.backedUp.Store(&backedUp{-1, cfg.Clock.Now()})
	s.ctx, s.cancel = context.WithCancel(context.Background())
	for i := range s.fillers {
		s.fillers[i], s.offsetsFillers[i] = cfg.Executor(), cfg.Executor()
	}
	s.repeat(cfg.Executor(), firstDelay, s.keep)
	return s
}

// Close cancels the work in progress. It does not wait: the logs refuse all calls once they are closed.
func (s *Service) Close() { s.cancel() }

// Failures returns the number of backups, removals and restores of partitions that have failed.
func (s *Service) Failures() int64 { return s.failures.Load() }

// firstDelay is short, because a new bucket cannot be restored until it has the metadata.
const firstDelay = 100 * time.Millisecond

// repeat runs task after delay, and then once in each interval. Until the broker is first Current, the delay doubles.
func (s *Service) repeat(e serial.Executor, delay time.Duration, task func()) {
	delay = min(delay, s.cfg.MetadataInterval)
	serial.After(s.cfg.Clock, e, delay, func() {
		switch {
		case s.ctx.Err() != nil:
		case s.cfg.Current():
			task()
			s.repeat(e, s.cfg.MetadataInterval, task)
		default:
			s.repeat(e, 2*delay, task)
		}
	})
}

// standbyRounds is the number of intervals after which a broker other than the keeper does the keeper's work. That
// changes nothing unless the keeper cannot reach the store.
const standbyRounds = 4

// backedUp is an image that the bucket is known to have, and when that was the current image.
type backedUp struct {
	version int64
	at      time.Time
}

// StoredMetadata returns the latest version of the metadata that this broker knows the bucket to have, or -1.
func (s *Service) StoredMetadata() int64 { return s.backedUp.Load().version }

// MetadataLag returns for how long this broker has not known the backup of the metadata to be current.
func (s *Service) MetadataLag() time.Duration {
	if b := s.backedUp.Load(); b.version != s.cfg.Image().Version {
		return max(0, s.cfg.Clock.Now().Sub(b.at))
	}
	return 0
}

// keep backs up the metadata and removes deleted topics.
func (s *Service) keep() {
	image, began := s.cfg.Image(), s.cfg.Clock.Now()
	if s.rounds++; Keeper(image) != s.cfg.NodeID && s.rounds%standbyRounds != 0 {
		return
	}
	current, err := s.backUpMetadata(image)
	if !errors.Is(err, objstore.ErrConflict) { // another broker was faster
		s.failed("back up the metadata", err)
	}
	if !current {
		return
	}
	s.backedUp.Store(&backedUp{image.Version, began})
	if now := s.cfg.Clock.Now(); now.Sub(s.searched) >= staleMargin {
		if err = s.markUnknown(); err == nil {
			s.searched = now
		}
		s.failed("search the bucket for deleted topics", err)
		s.failed("remove old snapshots of topics that are no longer compacted", s.pruneFormerSnapshots())
	}
	s.failed("remove deleted topics from the bucket", s.removeExpired())
}

// Keeper returns the active broker with the lowest id that has a store, or -1.
func Keeper(image *metadata.MetadataImage) int32 {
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
