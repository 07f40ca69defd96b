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
	"kserver/internal/serial"
	"kserver/internal/throttle"
)

// Config configures a Manager. All fields are required.
type Config struct {
	Store objstore.Store
	// Generation returns the generation in which this cluster owns the bucket, or why it may not write.
	Generation func() (int64, error)
	ClusterID  func() string
	Replicas   *replica.Manager

	// Interval is the time between two steps of an idle task.
	Interval time.Duration
	// TimeLimit is the age of its oldest record at which the active segment is rolled and uploaded. There
	// is no limit if it is negative.
	TimeLimit time.Duration
	// Grace is how long objects are kept that left a manifest for another reason than retention.
	Grace time.Duration
	// Workers is the number of steps that run at once, on leaders and on followers each.
	Workers int
	// BytesPerSecond limits the uploads of this broker; math.MaxInt64 means no limit.
	BytesPerSecond int64

	Clock    clock.Clock
	Executor func() serial.Executor
	Random   io.Reader
	Logger   *slog.Logger
}

// Settings are the topic settings that are not part of the log's configuration.
type Settings struct {
	Enabled         bool // remote.storage.enable
	CopyDisabled    bool // remote.log.copy.disable
	DeleteOnDisable bool // remote.log.delete.on.disable
	// CopyLagMs and CopyLagBytes are remote.copy.lag.ms and remote.copy.lag.bytes. -1 means the local retention.
	CopyLagMs, CopyLagBytes int64
}

// Manager runs the tiering tasks of a broker.
type Manager struct {
	cfg    Config
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	// uploaders run the steps of leaders. readers run those of followers and Refresh, which must not
	// wait behind a large upload.
	uploaders, readers *pool
	quota              throttle.Throttle
	warnings           loglimit.Limiter[Operation]
	counters           counters

	mu   sync.RWMutex
	byID map[manifest.Partition]*partition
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
		cfg: cfg, uploaders: newPool(cfg.Workers, cfg.Executor), readers: newPool(cfg.Workers, cfg.Executor),
		byID: map[manifest.Partition]*partition{},
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.SetRate(cfg.BytesPerSecond)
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
	for i := range t.Partitions {
		var r *replica.Partition
		if hosted != nil && i < len(hosted.Partitions) {
			r = hosted.Partitions[i]
		}
		m.assign(manifest.Partition{TopicID: t.ID, Index: int32(i)}, r, s)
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
	for i := range t.Partitions {
		m.remove(manifest.Partition{TopicID: t.ID, Index: int32(i)})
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

// Close cancels all calls to the store, and calls done when no step uses a log any more.
func (m *Manager) Close(done func()) {
	m.cancel()
	m.mu.Lock()
	for id := range m.byID { // the order has no effect
		m.remove(id)
	}
	m.mu.Unlock()
	m.uploaders.whenIdle(func() { m.readers.whenIdle(done) })
}
