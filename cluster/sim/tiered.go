package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/bucket"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol/recordbatch"
)

const (
	// trimmedTopic is the tiered topic whose log start moves, by retention.bytes and by DeleteRecords.
	trimmedTopic = "r"
	trimmedBytes = 2000
	// uncommittedBytes bounds what a leader of trimmedTopic counts towards retention.bytes, and may lose.
	uncommittedBytes = 200
)

// tieredPartitions are the partitions that clients rely on in a history with tiered storage.
var tieredPartitions = []partition{{topicName, 0}, {topicName, 1}, {txnTopic, 0}, {txnTopic, 1}, {trimmedTopic, 0}}

// remoteLog is what the checks know of the remote part of a partition.
type remoteLog struct {
	// offloaded is the highest local log start offset that any replica has had.
	offloaded int64
	// deleted is the highest offset that was sent in DeleteRecords.
	deleted int64
	// manifest is the latest one that the store has had.
	manifest manifest.Manifest
	// recent has the ranges that its start has passed lately.
	recent []deletedRange
	// verified holds the names of the segments whose records were compared with the committed ones.
	verified map[string]bool
}

// startTiering creates the tiered topics, and starts the clients that only they have.
func (w *world) startTiering() {
	w.createTopic(newTopic(topicName, partitions, -1, w.drawTiering()...))
	w.createTopic(newTopic(txnTopic, partitions, -1, w.drawTiering()...))
	w.createTopic(newTopic(trimmedTopic, 1, -1, append(w.drawTiering(), "retention.bytes", fmt.Sprint(trimmedBytes))...))
	w.produce(partition{trimmedTopic, 0}, true)
	w.trim()
	for _, name := range tieredPartitions {
		w.reread(name)
	}
}

// drawTiering returns the settings of a topic whose records leave the local disks within seconds.
func (w *world) drawTiering() []string {
	local := pick(w, []string{"local.retention.ms", "1"}, []string{"local.retention.ms", "3000"}, []string{"local.retention.bytes", "300"})
	return append(local, "remote.storage.enable", "true", "segment.ms", pick(w, "500", "3000"))
}

// tieredLeader returns the leader of a random tiered partition, or nil.
func (w *world) tieredLeader() *machine {
	if leader := w.checks.logNamed(pick(w, tieredPartitions...)).state.Leader; leader != metadata.NoLeader {
		return w.machine(leader)
	}
	return nil
}

// trim starts an admin that deletes records of trimmedTopic now and then.
func (w *world) trim() {
	a, known := w.newAdmin(), w.checks.logNamed(partition{trimmedTopic, 0})
	var next func()
	next = func() {
		if w.healing {
			return
		}
		if leader := known.state.Leader; leader != metadata.NoLeader {
			before := w.rand.Int64N(known.end() + 1)
			known.remote.deleted = max(known.remote.deleted, before)
			req := &kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: adminTimeoutMs, Topics: []kmsg.DeleteRecordsRequestTopic{{
				Topic: trimmedTopic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: before}},
			}}}
			a.send(leader, req, func(kmsg.Response) {})
		}
		w.AfterFunc(w.upTo(4*adminPace), next)
	}
	next()
}

// keptFrom returns the highest log start offset that a tiered partition may have.
func (l *committedLog) keptFrom(name partition) int64 {
	if name.topic != trimmedTopic {
		return 0
	}
	size := uncommittedBytes
	for _, b := range slices.Backward(l.batches) {
		if size += len(b); size >= trimmedBytes {
			return max(b.BaseOffset(), l.remote.deleted)
		}
	}
	return l.remote.deleted
}

// between returns the committed batches that overlap the offsets [from, to).
func (l *committedLog) between(from, to int64) []recordbatch.Batch {
	return slices.DeleteFunc(slices.Clone(l.batches), func(b recordbatch.Batch) bool {
		return b.NextOffset() <= from || b.BaseOffset() >= to
	})
}

// offloads notes how much a replica has deleted locally, and checks its log start offset.
func (c *checks) offloads(m *machine, r *checkedReplica) {
	if c.w.store == nil || r.known.lost || !slices.Contains(tieredPartitions, r.name) {
		return
	}
	if start := r.Log().LogStartOffset(); start > r.known.remote.deleted && start > r.known.keptFrom(r.name) && !r.known.mayLose {
		c.w.failf("%s: the log starts at offset %d on node %d, but must keep offset %d", r.name, start, m.id, r.known.keptFrom(r.name))
	}
	if local := r.Log().LocalLogStartOffset(); local > r.known.remote.offloaded {
		r.known.remote.offloaded, c.w.store.changed = local, true
	}
}

// claimBucketAfterLoss does what the manual asks of an operator if an allowed data loss has taken records that the bucket has.
// Until then the leader uploads nothing, and a replica that must start from the bucket cannot catch up.
func (w *world) claimBucketAfterLoss() {
	lost := slices.ContainsFunc(tieredPartitions, func(name partition) bool { return w.checks.logNamed(name).lost })
	if !lost {
		return
	}
	refused := false
	w.expect("the cluster neither catches up nor refuses the bucket", func() string {
		b := w.status().Health.Backup
		if refused = b != nil && b.Refused > 0; refused {
			return ""
		}
		return w.unequalReplicas() + w.notUploaded()
	})
	if !refused {
		return
	}
	w.note("the operator claims the bucket")
	w.store.inspected = true
	defer func() { w.store.inspected = false }()
	owner, version, err := bucket.ReadOwner(context.Background(), w.store)
	w.must(errors.Join(err, backup.Disown(context.Background(), w.store)))
	owner.Generation++
	_, err = bucket.WriteOwner(context.Background(), w.store, owner, version)
	w.must(err)
}

// bucket checks, after a change, that the store has every record that a replica has deleted locally.
func (c *checks) bucket() {
	s := c.w.store
	if s == nil || !s.changed || c.off {
		return
	}
	s.changed, s.inspected = false, true
	for _, name := range tieredPartitions {
		if t, ok := c.newest.Topic(name.topic); ok && !c.logNamed(name).lost && !c.logNamed(name).mayLose {
			c.uploaded(name, manifest.Partition{TopicID: t.ID, Index: name.index})
		}
	}
	c.recoveryPoint()
	s.inspected = false
}

// uploaded checks that the manifest of a partition covers what was deleted locally, and that its
// segments exist and hold the committed records.
func (c *checks) uploaded(name partition, p manifest.Partition) {
	known, s := c.logNamed(name), c.w.store
	m, segments, err := loadSegments(s, p)
	if errors.Is(err, objstore.ErrNotFound) && m == nil {
		m, err = new(manifest.Manifest), nil
	}
	if err != nil {
		c.w.failf("%s: its manifest cannot be read: %w", name, err)
	}
	if before := &known.remote.manifest; m.Compare(before) < 0 {
		c.w.failf("%s: manifest %d of epoch %d has replaced manifest %d of epoch %d",
			name, m.Sequence, m.LeaderEpoch, before.Sequence, before.LeaderEpoch)
	}
	c.keepsDeleted(name, &known.remote.manifest, m)
	known.remote.manifest = *m
	from, to := known.keptFrom(name), known.remote.offloaded
	if from < to && (len(segments) == 0 || max(m.Start, segments[0].Base) > from || m.End() < to) {
		c.w.failf("%s: a replica has deleted offsets %d to %d locally, but the store has %d to %d", name, from, to-1, m.Start, m.End()-1)
	}
	for _, segment := range segments {
		records, index := p.LogKey(segment), p.IndexKey(segment)
		if len(s.Keys(records)) == 0 || len(s.Keys(index)) == 0 {
			c.w.failf("%s: the manifest names the segment %s, which the store lacks", name, segment.Name)
		}
		if known.remote.verified[segment.Name] || s.altered[records] {
			continue
		}
		known.remote.verified[segment.Name] = true
		if !bytes.Equal(s.Bytes(records), slices.Concat(known.between(segment.Base, segment.End)...)) {
			c.w.failf("%s: the segment %s differs from the committed offsets %d to %d", name, segment.Name, segment.Base, segment.End-1)
		}
		c.w.counts.Uploads++
	}
}

// loadSegments reads a manifest, and lists the segments of its pages and its tail.
func loadSegments(s objstore.Store, p manifest.Partition) (m *manifest.Manifest, segments []manifest.Segment, err error) {
	if m, _, err = manifest.Load(context.Background(), s, p); err != nil {
		return nil, nil, err
	}
	for _, page := range m.Pages {
		more, err := manifest.LoadPage(context.Background(), s, p, page)
		if err != nil {
			return m, nil, err
		}
		segments = append(segments, more...)
	}
	return m, append(segments, m.Tail...), nil
}

// notUploaded is met when the store has all records of the tiered partitions.
func (w *world) notUploaded() string {
	w.store.inspected = true
	defer func() { w.store.inspected = false }()
	for _, name := range tieredPartitions {
		t, _ := w.checks.newest.Topic(name.topic)
		known := w.checks.logNamed(name)
		if known.lost || known.keptFrom(name) == known.end() {
			continue
		}
		m, _, err := manifest.Load(context.Background(), w.store, manifest.Partition{TopicID: t.ID, Index: name.index})
		if err != nil {
			return fmt.Sprintf("%s: %v", name, err)
		}
		if m.End() < known.end() {
			return fmt.Sprintf("%s ends at offset %d, but at %d in the store", name, known.end(), m.End())
		}
	}
	return ""
}
