package partlog

import (
	"slices"
	"sync"
	"sync/atomic"

	"kserver/engine/internal/background"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
	"kserver/internal/clock"
	"kserver/pagecache"
)

// Env is what the logs of a node share. Its exported fields must not change once a log exists.
type Env struct {
	disk.Env
	// Dirs lists the log directories, in the order in which work on several of them runs.
	Dirs []*Dir
	// Majority keeps a wrong Clock from making records expire early. It may be nil.
	Majority *clock.Majority
	Pool     *segment.Pool
	// Warm loads uncached ranges into the page cache; nil means that ranges are always ready.
	Warm *pagecache.Warmer
	// Janitor runs the timers of flush.ms.
	Janitor *background.Janitor
	// Producers limits the producer state of all logs to MaxProducers entries.
	Producers    *producer.Budget
	MaxProducers int
	Damage       DamageListener
	// InternalTopic, if not nil, reports whether coordinators write a topic. Its replicas may use the reserve.
	InternalTopic func(topic string) bool
	// Yield is called between the steps of a long operation, where a simulation may run other events.
	Yield func(step string)

	metadataLog    atomic.Pointer[TopicPartition]
	lastConfig     atomic.Pointer[LogConfig]
	blockedAppends [blockReasons]atomic.Int64
	alone          sync.Mutex // held during Moving.WhileAlone
}

// NowMs is the time for timestamps.
func (e *Env) NowMs() int64 { return e.Majority.Latest(e.Clock.Now()).UnixMilli() }

// ReachedMs is the time up to which records and producers may expire; see clock.Majority.
func (e *Env) ReachedMs() int64 { return e.Majority.Earliest(e.Clock.Now()).UnixMilli() }

// LogBackgroundError logs an error that no caller waits for, unless it is nil.
func (e *Env) LogBackgroundError(err error) {
	if err != nil {
		e.Logger.Error("log maintenance failed", "err", err)
	}
}

// SetMetadataLog names the cluster metadata log, which may use all of a disk's reserve.
func (e *Env) SetMetadataLog(tp TopicPartition) { e.metadataLog.Store(&tp) }

func (e *Env) isMetadata(tp TopicPartition) bool {
	metadata := e.metadataLog.Load()
	return metadata != nil && *metadata == tp
}

// Stalled reports whether a directory that is not isolated is hanging or was hanging recently. It never blocks.
func (e *Env) Stalled() bool {
	return slices.ContainsFunc(e.Dirs, func(d *Dir) bool { return d.Stalled() && !d.Isolated() })
}

// shareConfig returns a pointer to cfg, reusing the previous call's pointer if the settings are equal.
// A topic's partitions are configured consecutively, and there may be thousands.
func (e *Env) shareConfig(cfg LogConfig) *LogConfig {
	if last := e.lastConfig.Load(); last != nil && *last == cfg {
		return last
	}
	shared := new(cfg)
	e.lastConfig.Store(shared)
	return shared
}
