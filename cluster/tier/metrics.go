package tier

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// Operation is a kind of work that can fail.
type Operation int

// The operations.
const (
	OpFence     Operation = iota // a new leader reads and writes the manifest
	OpUpload                     // a leader uploads a segment
	OpRetention                  // a leader deletes segments
	OpSweep                      // a leader deletes leftovers
	OpFollow                     // a follower reads the manifest
	OpSnapshot                   // a leader writes a snapshot, or a recovery point
	OpMerge                      // a leader merges small segments
	operationCount
)

func (o Operation) String() string {
	return [operationCount]string{"fence", "upload", "retention", "sweep", "follow", "snapshot", "merge"}[o]
}

type counters struct {
	uploadedSegments, uploadedBytes, expired, swept, cuts, rebuilds, held atomic.Int64
	errors                                                                [operationCount]atomic.Int64
}

// Stats are the counters of a Manager since it was created, and the state of the partitions that it leads.
type Stats struct {
	UploadedSegments, UploadedBytes int64
	// Expired counts the segments that retention deleted, and Swept the objects that no manifest named.
	Expired, Swept int64
	// Cuts counts the manifests that lost segments in an unclean election, and Rebuilds those that were
	// rebuilt from the objects.
	Cuts, Rebuilds int64
	Errors         [operationCount]int64 // by Operation
	TimeLimit      time.Duration         // from the Config
	Partitions     []Status              // by topic and partition
	// SnapshotLag is the age of the oldest record that is not in the store yet, over the compacted partitions that this
	// broker leads. OffsetsLag is the same for __consumer_offsets, which SnapshotLag leaves out.
	SnapshotLag, OffsetsLag time.Duration
	// Point is nil until the recovery points have been read. PointOverdue is for how long the next one has been held back, or 0.
	Point        *operations.RecoveryPoint
	PointOverdue time.Duration
	// Held is the total time for which recovery points have held acknowledgements.
	Held time.Duration
	// HistoryBytes is the size of the deleted and replaced records that the store keeps of the partitions that this broker leads.
	HistoryBytes int64
	// Refused counts the partitions that this broker does not upload, because their logs lack records that the store has.
	Refused int
}

// Status is the state of a tiered partition on its leader.
type Status struct {
	engine.TopicPartition
	// Known is false until the manifest has been read. The remote size is 0 until then, and the lag covers
	// all local records.
	Known          bool
	RemoteBytes    int64
	RemoteSegments int
	// LagBytes is the size of the records that are not uploaded yet, and Lag the age of the oldest one. Lag is
	// 0 while the topic's settings hold uploads back.
	LagBytes int64
	Lag      time.Duration
	// Serves is true if the log is loaded, and waits for no records from the store. RemoteOnly is true if it has records that
	// only the store has.
	Serves, RemoteOnly bool
	// Failing is true if the last step had an error.
	Failing bool
}

// Status returns the state of a partition. ok is false unless it is tiered and this broker leads it.
func (m *Manager) Status(id manifest.Partition) (s Status, ok bool) {
	m.mu.RLock()
	var t *task
	if p := m.byID[id]; p != nil {
		t = p.task
	}
	m.mu.RUnlock()
	if t == nil || !t.leading || !t.enabled {
		return Status{}, false
	}
	return t.status(), true
}

func (t *task) status() Status {
	s := Status{TopicPartition: t.log.TopicPartition(), Failing: t.failing.Load()}
	var end int64
	if known := t.p.known.Load(); known != nil {
		s.Known, s.RemoteBytes, s.RemoteSegments, end = true, known.Bytes(), known.Segments(), known.End()
	}
	if t.refused.Load() {
		end = 0
	}
	if t.replica.Loaded() {
		s.Serves = !t.replica.Restoring()
		s.RemoteOnly = t.log.LocalLogStartOffset() > t.log.LogStartOffset()
		var oldest time.Time
		s.LagBytes, oldest = engine.UploadsOf(t.log).Pending(end)
		if s.LagBytes > 0 && !t.delayed.Load() {
			s.Lag = max(0, min(t.now().Sub(oldest), t.now().Sub(time.Unix(0, t.complete.Load()))))
		}
	}
	return s
}

// Errors returns an element of Stats.Errors.
func (m *Manager) Errors(op Operation) int64 { return m.counters.errors[op].Load() }

// Stats returns the current statistics.
func (m *Manager) Stats() Stats {
	c := &m.counters
	s := Stats{
		UploadedSegments: c.uploadedSegments.Load(), UploadedBytes: c.uploadedBytes.Load(), Expired: c.expired.Load(),
		Swept: c.swept.Load(), Cuts: c.cuts.Load(), Rebuilds: c.rebuilds.Load(), TimeLimit: m.cfg.TimeLimit, Held: time.Duration(c.held.Load()),
	}
	for op := range s.Errors {
		s.Errors[op] = c.errors[op].Load()
	}
	s.Point, s.PointOverdue = m.points.status()
	var led []*task
	m.mu.RLock()
	for _, p := range m.byID {
		if p.task.leading && p.task.enabled {
			led = append(led, p.task)
		}
	}
	snapshotters := slices.Collect(maps.Values(m.snapshotters))
	m.mu.RUnlock()
	for _, t := range snapshotters {
		if t.log.TopicPartition().Topic == protocol.ConsumerOffsetsTopic {
			s.OffsetsLag = max(s.OffsetsLag, t.lag())
		} else {
			s.SnapshotLag = max(s.SnapshotLag, t.lag())
		}
	}
	for _, t := range led {
		s.Partitions = append(s.Partitions, t.status())
	}
	for _, snapshotter := range snapshotters {
		led = append(led, snapshotter.task)
	}
	for _, t := range led {
		s.HistoryBytes += t.historyBytes.Load()
	}
	s.Refused = len(slices.DeleteFunc(led, func(t *task) bool { return !t.refused.Load() }))
	slices.SortFunc(s.Partitions, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return s
}
