package sim

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// steadyPartitions exist from the beginning, and their mirrors never have a cause to stop.
var steadyPartitions = []partition{{topicName, 0}, {topicName, 1}, {txnTopic, 0}, {txnTopic, 1}}

// linkChecks compares what the checks of the two clusters have seen committed. Those also ensure that no end moves back.
type linkChecks struct {
	image      *metadata.MetadataImage // of the target; the next two fields follow it
	mirrors    []*mirrorLog
	offsetLogs []*committedLog
	// checked holds the offset up to which each log of the target is checked.
	checked map[*committedLog]int64
	// mayStop holds the topics whose mirrors have had a cause to stop.
	mayStop map[string]bool
	// misled holds the topics about which a stale broker of the source may have told the link, which cannot always notice that. Their
	// mirrors may report a stop, but must continue by themselves.
	misled map[string]bool
	// trimmed is the offset up to which the source was asked to delete trimmedTopic.
	trimmed int64
	// writtenBefore holds, for each offset that a group has committed at the source, the ends of steadyPartitions before that.
	writtenBefore map[int64][]int64
	// moved is set once the moved group has committed at the target.
	moved bool
}

// mirrorLog is a partition of a mirror.
type mirrorLog struct {
	name        partition
	own, theirs *committedLog
	state       operations.MirrorState
	cut         int64 // or noCut
	history     metadata.MirrorHistory
}

const noCut = math.MaxInt64

// copied returns the batches before the cut.
func (m *mirrorLog) copied() []recordbatch.Batch {
	at, _ := m.own.find(m.cut)
	return m.own.batches[:at]
}

func newLinkChecks(target *world) linkChecks {
	c := linkChecks{checked: map[*committedLog]int64{}, mayStop: map[string]bool{}, writtenBefore: map[int64][]int64{}}
	c.misled = map[string]bool{addedTopic: true} // brokers learn of a new partition at different times
	for _, known := range target.checks.logs {   // a failback continues them
		c.checked[known] = known.end()
	}
	return c
}

// mirrorOf returns nil if the partition has no mirror.
func (c *linkChecks) mirrorOf(name partition) *mirrorLog {
	if at := slices.IndexFunc(c.mirrors, func(m *mirrorLog) bool { return m.name == name }); at >= 0 {
		return c.mirrors[at]
	}
	return nil
}

// unchecked returns the batches that a log has committed since the last call, and its end before them.
func (c *linkChecks) unchecked(log *committedLog) (from int64, _ []recordbatch.Batch) {
	if from = c.checked[log]; from == log.end() {
		return from, nil
	}
	at, _ := log.find(from)
	c.checked[log] = log.end()
	return from, log.batches[at:]
}

func (l *clusterLink) afterEvent() {
	if l.image != l.target.checks.newest {
		l.follow(l.target.checks.newest)
		l.crashIfDue()
	}
	for _, m := range l.mirrors {
		next, batches := l.unchecked(m.own)
		for _, b := range batches {
			l.checkBatch(m, b, next)
			next = b.NextOffset()
		}
	}
	for _, log := range l.offsetLogs {
		_, batches := l.unchecked(log)
		for _, b := range batches {
			l.checkOffsets(b)
		}
	}
}

// noteDeposed keeps looking for brokers of the source that still lead, although their successor has committed further records.
func (l *clusterLink) noteDeposed() {
	for _, m := range l.source.machines {
		for i := 0; m.up() && i < len(m.checked.replicas); i++ {
			if r := m.checked.replicas[i]; r.Leadership().IsLeader && r.known.superseded(m) && r.next < r.known.end() {
				l.misled[r.name.topic] = true
			}
		}
	}
	l.source.AfterFunc(pollPause, l.noteDeposed)
}

// follow finds the mirrors of a new image, and checks their steps.
func (l *clusterLink) follow(image *metadata.MetadataImage) {
	var mirrors []*mirrorLog
	l.image, l.offsetLogs = image, nil
	for t := range image.Topics() {
		note, cuts, histories := image.Mirror(t), image.Cuts(t), image.MirrorHistories(t)
		for i := range t.Partitions {
			m := &mirrorLog{name: partition{t.Name, int32(i)}, state: note.State, cut: noCut, history: histories[i]}
			m.own, m.theirs = l.target.checks.logOf(t, i), l.source.checks.logs[logID{note.SourceID, i}]
			if t.Name == protocol.ConsumerOffsetsTopic {
				l.offsetLogs = append(l.offsetLogs, m.own)
			}
			if m.state == "" {
				continue
			}
			if m.theirs == nil {
				l.target.failf("%s: the topic from which the mirror was made never had this partition", m.name)
			}
			if mirrors = append(mirrors, m); cuts != nil {
				m.cut = cuts[i].Offset
			}
			if before := l.mirrorOf(m.name); before != nil && before.own == m.own && before.state != m.state {
				l.checkStep(m)
			}
		}
	}
	l.mirrors = mirrors
}

// checkBatch checks a batch that a mirror has committed when it ended at next.
func (l *clusterLink) checkBatch(m *mirrorLog, b recordbatch.Batch, next int64) {
	at, found := m.theirs.find(b.BaseOffset())
	copied := found && isCopy(b, m.theirs.batches[at], m.own.compacted)
	switch marker, _ := b.TxnMarker(); {
	case b.BaseOffset() >= m.cut:
		if m.state != operations.MirrorPromoted && (marker.Commit || !b.IsControl()) {
			l.target.failf("%s: offset %d is past the cut at %d, and is written before the promotion", m.name, b.BaseOffset(), m.cut)
		}
	case m.theirs.lost: // see diverged
	case b.IsProducerReset() && (!copied || b.BaseOffset() > next && !m.own.compacted):
		l.checkGap(m, next, b.NextOffset())
	case m.own.compacted && b.Count() == 0 && !b.HasProducerID() && b.NextOffset() <= m.theirs.end(): // a placeholder
	case !copied:
		l.target.failf("%s: the mirror has a batch at offset %d that the source has not committed (control batch: %t)",
			m.name, b.BaseOffset(), b.IsControl())
	}
}

// checkGap checks that a mirror skips only deleted records, and only in its first copy or with the operator's consent.
func (l *clusterLink) checkGap(m *mirrorLog, from, to int64) {
	deleted := m.name.topic == trimmedTopic && to <= l.trimmed
	switch {
	case deleted && (from == 0 || l.settings.SkipDeleted != nil):
	case deleted && m.history.CaughtUp == 0:
		l.target.excuse(firstCopySkips)
	case deleted && to <= m.history.OvertakenAt:
		l.target.excuse(skipIsLate)
	default:
		l.target.failf("%s: the mirror skips offsets %d to %d", m.name, from, to-1)
	}
}

// isCopy reports whether b equals a batch of the source except for the leader epoch, or is what compaction has left of it.
func isCopy(b, of recordbatch.Batch, compacted bool) bool {
	if compacted && (b.Count() != of.Count() || b.HasDeleteHorizon() != of.HasDeleteHorizon()) {
		return b.NextOffset() == of.NextOffset() && b.ProducerID() == of.ProducerID() && b.BaseSequence() == of.BaseSequence()
	}
	b = slices.Clone(b)
	b.SetPartitionLeaderEpoch(of.PartitionLeaderEpoch())
	return bytes.Equal(b, of)
}

// checkOffsets checks a batch that a group coordinator of the target has committed.
func (l *clusterLink) checkOffsets(b recordbatch.Batch) {
	for r, err := range b.Records(0) {
		var key kmsg.OffsetCommitKey
		var value kmsg.OffsetCommitValue
		switch {
		case err != nil:
			l.target.failf("%w", err)
		case key.ReadFrom(r.Key) != nil:
		case key.Group == l.rollingGroup():
			l.rolling.copied = true
		case key.Group != l.stayingGroup() && key.Group != l.movedGroup():
		case value.ReadFrom(r.Value) != nil:
			l.target.failf("the offset of group %q is deleted", key.Group)
		case value.Offset == localOffset:
			l.moved = true
		case l.moved && key.Group == l.movedGroup() && l.settings.Forward != nil: // it has gone back, which lowers its offset at once
		case l.moved && key.Group == l.movedGroup():
			l.target.failf("the link replaces the offset that group %q has committed here", key.Group)
		case value.Offset == 0: // the start of the mirror, for a group without a copy
		case l.writtenBefore[value.Offset] == nil:
			l.target.failf("group %q gets offset %d, which it has not committed at the source", key.Group, value.Offset)
		default:
			for i, end := range l.writtenBefore[value.Offset] {
				if m := l.mirrorOf(steadyPartitions[i]); m.own.end() < end {
					l.target.failf("group %q gets offset %d, but %s lacks the older offsets from %d",
						key.Group, value.Offset, m.name, m.own.end())
				}
			}
		}
	}
}

// leading returns the committed batches and the start of a partition on its leader.
func (w *world) leading(name partition) (batches []recordbatch.Batch, start int64) {
	w.expect("a partition has no leader", func() string {
		if m := w.leaderMachine(name); m != nil {
			if r := m.replicaOf(name); r != nil && r.Activate() == nil && r.HighWatermark() == r.Log().LogEndOffset() {
				batches, start = w.checks.read(m, r, 0), r.Log().LogStartOffset()
				return ""
			}
		}
		return name.String()
	})
	return batches, start
}

// difference is met when a mirror has all that its source has now. It must then have the same keys.
func (l *clusterLink) difference(name partition) string {
	m := l.mirrorOf(name)
	if m == nil || m.theirs != l.source.checks.logNamed(name) {
		return fmt.Sprintf("%s has no mirror", name)
	}
	if m.theirs.lost {
		return l.diverged(m)
	}
	past, _ := m.theirs.find(m.cut)
	onlyUnacknowledged := m.cut < m.theirs.end() && l.onlyForwarded(m.theirs.batches[past:])
	if end := min(m.own.end(), m.cut); end != m.theirs.end() && !onlyUnacknowledged {
		return fmt.Sprintf("%s ends at offset %d, and at %d at the source", name, end, m.theirs.end())
	}
	if c := &l.target.checks; m.own.compacted {
		got, want := c.tableOf(m.copied(), abortedIn(m.copied())), c.tableOf(m.theirs.batches, abortedIn(m.theirs.batches))
		if !maps.Equal(got, want) {
			l.target.failf("%s: the mirror has the keys %v, and the source %v", name, got, want)
		}
	}
	return ""
}

// diverged is difference for a source that has lost records. The mirror must be a prefix of its old log or of its new one.
func (l *clusterLink) diverged(m *mirrorLog) string {
	current, _ := l.source.leading(m.name)
	copied := m.copied()
	prefixOf := func(log []recordbatch.Batch) bool {
		return slices.EqualFunc(copied, log[:min(len(log), len(copied))], func(a, b recordbatch.Batch) bool { return isCopy(a, b, false) })
	}
	if !prefixOf(current) && !prefixOf(m.theirs.batches) {
		l.target.failf("%s: the mirror mixes records that the source has lost with later ones", m.name)
	}
	if !prefixOf(current) || len(copied) < len(current) {
		return fmt.Sprintf("%s differs from the source's new log", m.name)
	}
	return ""
}

// sourcePartitions lists the partitions that the link must copy.
func (l *clusterLink) sourcePartitions() (names []partition) {
	for name := range partitionsOf(l.source.checks.newest) {
		if !protocol.IsInternalTopic(name.topic) {
			names = append(names, name)
		}
	}
	return names
}

// expectCopies checks that each mirror catches up or says that it has stopped, and that the group offsets follow if none has.
func (l *clusterLink) expectCopies() {
	w, offset := l.target, l.source.offsetOf(l.stayingGroup())
	_, start := l.source.leading(partition{trimmedTopic, 0})
	for _, name := range l.sourcePartitions() {
		w.expect("a mirror neither catches up nor stops", func() string {
			l.resume()
			if missing := l.difference(name); missing != "" && !l.stopped(name.topic) {
				return fmt.Sprintf("%s: %+v", missing, l.status)
			}
			return ""
		})
	}
	w.expect("the link does not follow the source", func() string {
		l.resume()
		if _, own := w.leading(partition{trimmedTopic, 0}); own > l.trimmed || own < start && !l.stopped(trimmedTopic) {
			return fmt.Sprintf("%s starts at offset %d, and at %d at the source", trimmedTopic, own, start)
		}
		held := slices.ContainsFunc(l.sourcePartitions(), func(name partition) bool { return l.stopped(name.topic) })
		if own := w.offsetOf(l.stayingGroup()); own < offset && !held {
			return fmt.Sprintf("a group has offset %d, and had %d at the source: %+v", own, offset, l.status)
		}
		return ""
	})
}

// checkPromoted checks that a planned promotion has lost nothing.
func (l *clusterLink) checkPromoted() {
	w := l.target
	for _, name := range l.sourcePartitions() {
		if missing := l.difference(name); missing != "" && !l.plan.Failover {
			w.failf("a planned promotion loses records: %s", missing)
		}
	}
	if l.plan.Failover {
		return
	}
	for _, group := range []string{l.stayingGroup(), transactionalID(l.source.transactors - 1)} {
		if own, theirs := w.offsetOf(group), l.source.offsetOf(group); own != min(theirs, l.mirrorOf(partition{topicName, 0}).cut) {
			w.failf("after a planned promotion, group %q has offset %d, and %d at the source", group, own, theirs)
		}
	}
}

// checkStep checks a partition that has just taken a step of its promotion.
func (l *clusterLink) checkStep(m *mirrorLog) {
	if m.state == operations.MirrorSealing && m.cut != m.own.end() {
		if !m.own.lost { // the checks do not follow a log after a loss
			l.target.failf("%s: the cut is at offset %d, but the mirror ends at %d", m.name, m.cut, m.own.end())
		}
		l.target.excuse(cutAfterLoss)
	}
	open := map[int64]bool{}
	for _, b := range m.own.batches {
		if b.IsControl() {
			delete(open, b.ProducerID())
		} else if b.IsTransactional() && b.Count() > 0 {
			open[b.ProducerID()] = true
		}
	}
	if m.state == operations.MirrorPromoted && len(open) > 0 {
		l.target.failf("%s is promoted with open transactions of the producers %v", m.name, sortedKeys(open))
	}
}
