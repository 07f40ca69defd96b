// Package store keeps a catalog of schemas in step with the log that holds it, and writes changes to that log.
//
// Every node has a Store, and any of them may write. A change is planned against the state at some position of the
// log, and appended only if the log still ends there; otherwise it is planned again. So the log's leader orders
// all changes, and no id is given twice.
//
// Readers get immutable snapshots and hold no lock. One goroutine (follow) reads the log and publishes snapshots, in
// rounds that all waiting callers share. Another (watch) waits for new records and asks for a round. Both begin at
// Start or at the first use.
package store

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kserver/internal/loglimit"
	"kserver/schema"
	"kserver/schema/catalog"
)

var (
	// ErrBusy means that too many changes are waiting on this node.
	ErrBusy = errors.New("too many changes of schemas are waiting")
	// ErrClosed means that the store is closed.
	ErrClosed = errors.New("the store of schemas is closed")
)

// Config configures a Store.
type Config struct {
	Log    Log
	Parser schema.Parser
	// Logger may be nil.
	Logger *slog.Logger
	// MaxBytes is the size of the catalog above which new versions are refused. A log that others have written
	// is loaded up to twice that size, or twice LoadBytes if that is more. 0 means 512 MiB.
	MaxBytes, LoadBytes int64
	// Constraints may be nil.
	Constraints func() Constraints
	// Timeout limits a call whose context does not end earlier. 0 means 30 s.
	Timeout time.Duration
}

// Constraints are what the cluster's metadata demands of changes.
type Constraints struct {
	// ReservedID and LinkGap are the arguments of catalog.Catalog.Above and Linked.
	ReservedID, LinkGap int32
	// Mirrored means that a cluster link writes the log, so that nothing else can.
	Mirrored bool
}

// Store is safe for concurrent use.
type Store struct {
	config Config
	ctx    context.Context // ends at Close
	cancel context.CancelFunc

	current atomic.Pointer[snapshot] // nil until the log is loaded
	used    atomic.Pointer[usedIDs]  // never nil; replaced under mu
	// unreachable is set while the leader does not answer, or not in time.
	unreachable atomic.Bool

	mu      sync.Mutex
	started bool
	next    *round        // the round that has not begun yet, or nil
	wake    chan struct{} // has a value if next is set
	running sync.WaitGroup

	// freed is the sum of the sizes of all that was deleted.
	freed atomic.Int64

	writer writer
	// parser has a value while Resolve parses a schema.
	parser chan struct{}

	changes, conflicts, refused, foreign, reloads atomic.Int64
	warnings                                      loglimit.Limiter[string]
}

// snapshot is the state at a position of the log.
type snapshot struct {
	catalog     *catalog.Catalog
	at          Position
	idConflicts int
	// outdated is set when this node has written a change on top of it.
	outdated atomic.Bool
}

// New returns a store that does nothing until it is started or used.
func New(config Config) *Store {
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	config.MaxBytes = cmp.Or(config.MaxBytes, 512<<20)
	config.Timeout = cmp.Or(config.Timeout, 30*time.Second)
	if config.Constraints == nil {
		config.Constraints = func() Constraints { return Constraints{} }
	}
	s := &Store{
		config: config, wake: make(chan struct{}, 1), writer: writer{writing: make(chan struct{}, 1)}, parser: make(chan struct{}, 1),
	}
	s.used.Store(new(usedIDs))
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Start begins to follow the log. It does not block.
func (s *Store) Start() { s.request() }

// Close stops following the log. Calls that wait, and later ones, fail with ErrClosed.
func (s *Store) Close() {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.running.Wait()
}

// View calls view with a catalog that has every change that was acknowledged, on any node, before the call. The
// catalog is immutable, and view may keep it.
//
// Errors: those of view, of ctx and of Log.Read, ErrNoLeader, ErrClosed.
func (s *Store) View(ctx context.Context, view func(*catalog.Catalog) error) error {
	now, err := s.catchUp(ctx, s.config.Timeout)
	if err != nil {
		return err
	}
	return view(now.catalog)
}

// staleAfter is how long ViewKnown waits for the leader.
const staleAfter = time.Second

// ViewKnown is View for answers that are better stale than missing, such as the schema of an id. While the leader
// is unreachable, it calls view with what is known here. If view fails on that, it waits as View does, and calls
// view again.
func (s *Store) ViewKnown(ctx context.Context, view func(*catalog.Catalog) error) error {
	known, fresh := s.known(ctx)
	if fresh {
		return view(known.catalog)
	}
	if known != nil && view(known.catalog) == nil {
		return nil
	}
	return s.View(ctx, view)
}

// known returns the latest snapshot, if there is one, after a short attempt to catch up.
func (s *Store) known(ctx context.Context) (_ *snapshot, fresh bool) {
	if s.ctx.Err() != nil {
		return nil, false
	}
	if s.current.Load() != nil && !s.unreachable.Load() {
		err := s.await(ctx, staleAfter)
		if errors.Is(err, errSlow) {
			s.unreachable.Store(true)
			s.request() // a round that ends after this clears the mark
		}
		fresh = err == nil
	}
	return s.current.Load(), fresh
}

// Freed returns how many bytes of schemas have been deleted so far. A catalog keeps those in memory that were deleted
// after it was handed out.
func (s *Store) Freed() int64 { return s.freed.Load() }

// Stats are the figures for metrics.
type Stats struct {
	// Started says that the store follows the log, and Loaded that it has read all of it once.
	Started, Loaded bool
	// Subjects and Versions include soft-deleted ones. Schemas counts ids, and IDConflicts those with several schemas.
	Subjects, Versions, Schemas, IDConflicts int
	// Bytes and CacheBytes estimate the memory of the catalog and of parsed schemas. Offset is the next to read.
	Bytes, CacheBytes, Offset int64

	// Changes counts the changes that this node has written, Conflicts the appends that another change preceded, and
	// Refused the changes over a limit: of the queue, of a batch, or MaxBytes.
	Changes, Conflicts, Refused int64
	// ForeignRecords counts the records that were skipped, and Reloads the times that the log was loaded again.
	ForeignRecords, Reloads int64
}

// Stats does not start the store.
func (s *Store) Stats() Stats {
	s.mu.Lock()
	stats := Stats{
		Started: s.started, Changes: s.changes.Load(), Conflicts: s.conflicts.Load(), Refused: s.refused.Load(),
		ForeignRecords: s.foreign.Load(), Reloads: s.reloads.Load(),
	}
	s.mu.Unlock()
	if now := s.current.Load(); now != nil {
		size := now.catalog.Size()
		stats.Loaded, stats.Offset, stats.IDConflicts = true, now.at.Offset, now.idConflicts
		stats.Subjects, stats.Versions, stats.Schemas = size.Subjects, size.Versions, size.Schemas
		stats.Bytes, stats.CacheBytes = size.Bytes, size.CacheBytes
	}
	return stats
}

// LimitUsed returns the used fraction of MaxBytes. It takes no lock, and does not start the store.
func (s *Store) LimitUsed() float64 {
	if now := s.current.Load(); now != nil {
		return float64(now.catalog.Bytes()) / float64(s.config.MaxBytes)
	}
	return 0
}

// warn logs a message at most once a minute.
func (s *Store) warn(message string, args ...any) {
	if suppressed, ok := s.warnings.AllowCounted(message, time.Now()); ok {
		s.config.Logger.Warn(message, append(args, "suppressed", suppressed)...)
	}
}

// sleep returns an error if ctx ends or the store is closed first.
func (s *Store) sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-s.ctx.Done():
		return ErrClosed
	}
}
