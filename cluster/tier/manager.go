package tier

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/internal/clock"
	"kserver/internal/loglimit"
	"kserver/internal/retention"
	"kserver/internal/serial"
	"kserver/internal/throttle"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// Config configures a Manager. All fields are required.
type Config struct {
	NodeID int32
	Store  objstore.Store
	// Generation returns the generation in which this cluster owns the bucket, or why it may not write.
	Generation func() (int64, error)
	ClusterID  func() string
	Replicas   *replica.Manager
	// UncleanSince is metadata.MetadataImage.UncleanSince of the current image.
	UncleanSince func(id metadata.PartitionID, leaderEpoch int32) bool
	// Image returns the current metadata, and HasSession whether this broker has a session with the controller.
	Image      func() *metadata.MetadataImage
	HasSession func() bool
	// LatestImage is newer than Image while the replicas apply a change.
	LatestImage func() *metadata.MetadataImage
	// Ask calls TakePoint on another broker, and does not block. done is called once, where it may block.
	Ask func(broker int32, req operations.TakePoint, done func(*operations.Obstacle))
	// Committing is txn.Coordinator.Committing.
	Committing func(partition int32, done func(producerIDs []int64, code protocol.ErrorCode))
	// Protected reports whether the store gets the records of a topic, as segments or as snapshots.
	Protected func(*metadata.Topic) bool
	// StoredMetadata returns the latest version of the metadata that this broker knows the store to have.
	StoredMetadata func() int64

	// Interval is the time between two steps of an idle task.
	Interval time.Duration
	// TimeLimit is the age of its oldest record at which the active segment is rolled and uploaded. There
	// is no limit if it is negative.
	TimeLimit time.Duration
	// SnapshotInterval is the time between two recovery points, unless TimeLimit is shorter, and between two snapshots of a
	// compacted partition while no points are taken.
	SnapshotInterval time.Duration
	// Grace is how long objects are kept that left a manifest or a snapshot for another reason than retention.
	Grace func() time.Duration
	// Retention returns for how long older recovery points and deleted records are kept, or byDefault if that is not set.
	Retention func(byDefault time.Duration) time.Duration
	// Workers is the number of steps that run at once, on leaders and on followers each.
	Workers int
	// BytesPerSecond limits the uploads of this broker; math.MaxInt64 means no limit.
	BytesPerSecond int64

	Clock    clock.Clock
	Majority *clock.Majority // nil trusts Clock
	Executor func() serial.Executor
	Random   io.Reader
	Logger   *slog.Logger
}

// Settings are the topic settings that are not part of the log's configuration.
type Settings struct {
	Enabled         bool // remote.storage.enable
	CopyDisabled    bool // remote.log.copy.disable
	DeleteOnDisable bool // remote.log.delete.on.disable
	// BackupOnly means that the log rolls and deletes its segments as if it were not tiered, and the store follows it.
	BackupOnly bool
	// CopyLagMs and CopyLagBytes are remote.copy.lag.ms and remote.copy.lag.bytes. -1 means the local retention.
	CopyLagMs, CopyLagBytes int64
	// Limits say which records the topic keeps. They are zero if it has no backup.
	Limits retention.Limits
}

// Manager runs the tiering tasks of a broker.
type Manager struct {
	cfg     Config
	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	started time.Time
	// uploaders run the steps of leaders. readers run those of followers, Refresh and the other short
	// calls that must not wait behind a large upload.
	uploaders, readers *pool
	quota              throttle.Throttle
	warnings           loglimit.Limiter[Operation]
	counters           counters
	points             *points
	merging            atomic.Int32 // the steps that are merging segments

	mu   sync.RWMutex
	byID map[manifest.Partition]*partition
	// snapshotters has the compacted partitions that this broker leads.
	snapshotters map[manifest.Partition]*snapshotter
	deletions    map[metadata.UUID][]*deletion
	limits       map[metadata.UUID]retention.Limits // of all topics
}

// partition is a replica of a tiered partition on this broker.
type partition struct {
	id manifest.Partition
	// known is the latest manifest that this broker has read or written, or nil.
	known atomic.Pointer[manifest.Manifest]
	// suspect tells the leader that a read found the manifest missing or damaged.
	suspect atomic.Bool

	task      *task                             // guarded by Manager.mu
	refreshes []func(*manifest.Manifest, error) // guarded by Manager.mu; they wait for a read that has not begun
}

// New returns a Manager without partitions.
func New(cfg Config) *Manager {
	m := &Manager{
		cfg: cfg, started: cfg.Clock.Now(), uploaders: newPool(cfg.Workers, cfg.Executor), readers: newPool(cfg.Workers, cfg.Executor),
		byID: map[manifest.Partition]*partition{}, snapshotters: map[manifest.Partition]*snapshotter{},
		deletions: map[metadata.UUID][]*deletion{}, limits: map[metadata.UUID]retention.Limits{},
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.SetRate(cfg.BytesPerSecond)
	m.points = &points{job: m.newJob(m.readers)}
	m.points.run = m.points.step
	m.points.schedule(m.PollInterval())
	return m
}

// SetRate changes Config.BytesPerSecond.
func (m *Manager) SetRate(bytesPerSecond int64) { m.quota.SetRate(float64(bytesPerSecond)) }

// SetWorkers changes Config.Workers.
func (m *Manager) SetWorkers(workers int) {
	m.uploaders.resize(workers)
	m.readers.resize(workers)
}

// Apply starts and stops the tasks of a topic, after replica.Manager.Apply has applied the same metadata.
func (m *Manager) Apply(t *metadata.Topic, s Settings) {
	hosted, _ := m.cfg.Replicas.TopicByID(t.ID)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopDeletions(t.ID) // the topic has been restored
	lowered := m.noteLimits(t.ID, s.Limits)
	compactsMore := min(lowered.CompactionLagMs, lowered.TombstoneMs) != retention.Unlimited
	for i := range t.Partitions {
		var r *replica.Partition
		if hosted != nil && i < len(hosted.Partitions) {
			r = hosted.Partitions[i]
		}
		id := manifest.Partition{TopicID: t.ID, Index: int32(i)}
		m.assignSnapshots(id, r, s)
		if snapshots := m.snapshotters[id]; snapshots != nil && compactsMore {
			snapshots.beforeCompaction()
		}
		m.assign(id, r, s)
	}
}

// assign gives a partition the task that its replica r, which may be nil, needs now. Called with mu held.
func (m *Manager) assign(id manifest.Partition, r *replica.Partition, s Settings) {
	p := m.byID[id]
	if p != nil && !p.task.enabled {
		s.DeleteOnDisable = true // a deletion that has begun is completed
	}
	if r == nil || !s.Enabled && !s.DeleteOnDisable || m.ctx.Err() != nil {
		m.remove(id)
		return
	}
	if p == nil {
		p = &partition{id: id}
		m.byID[id] = p
	} else if t := p.task; t.replica == r && t.enabled == s.Enabled && t.inEpoch() {
		t.settings.Store(&s)
		return
	} else {
		t.stop()
	}
	p.task = m.startTask(p, r, s)
}

// Remove stops the tasks of a deleted topic. Its objects stay in the bucket.
func (m *Manager) Remove(t *metadata.Topic) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.points.retention() > m.cfg.Grace() { // the last point with the topic then decides for how long its objects stay
		m.noteLimits(t.ID, retention.Limits{})
	}
	delete(m.limits, t.ID)
	for i := range t.Partitions {
		id := manifest.Partition{TopicID: t.ID, Index: int32(i)}
		m.assignSnapshots(id, nil, Settings{})
		m.remove(id)
	}
}

func (m *Manager) remove(id manifest.Partition) {
	if p := m.byID[id]; p != nil {
		p.task.stop()
		delete(m.byID, id)
	}
}

func (m *Manager) find(id manifest.Partition) *partition {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.byID[id]
}

// uploader returns the task that copies a partition's records to the store, or nil if this broker has none.
func (m *Manager) uploader(id manifest.Partition) *task {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if s := m.snapshotters[id]; s != nil {
		return s.task
	}
	if p := m.byID[id]; p != nil && p.task.leading && p.task.enabled {
		return p.task
	}
	return nil
}

// Close cancels all calls to the store, and calls done when no step uses a log any more.
func (m *Manager) Close(done func()) {
	m.cancel()
	m.mu.Lock()
	for id := range m.byID { // the order has no effect
		m.remove(id)
	}
	for id := range m.snapshotters {
		m.assignSnapshots(id, nil, Settings{})
	}
	m.points.close()
	unfinished := 0
	for id := range m.deletions {
		unfinished += m.stopDeletions(id)
	}
	m.mu.Unlock()
	if unfinished > 0 {
		m.cfg.Logger.Warn("stopping before the last records or group offsets of deleted topics are saved", "partitions", unfinished)
	}
	m.uploaders.whenIdle(func() { m.readers.whenIdle(done) })
}
