package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// localOffset is what the moved group commits at the target. No partition gets so far.
const localOffset = 1 << 30

// Both groups commit at the source. The moved one also commits at the target, once.
func (l *clusterLink) stayingGroup() string { return l.source.label + "staying" }
func (l *clusterLink) movedGroup() string   { return l.source.label + "moved" }

func (l *clusterLink) startSourceClients() {
	w := l.source
	for i := range int32(partitions) {
		w.produce(partition{topicName, i}, true)
	}
	w.transact(txnTopic, w.chance(0.5))
	w.transact(compactedTopic, w.chance(0.5))
	l.repeat(w.newAdmin(), l.fill)
	l.repeat(w.newAdmin(), l.commitPosition)
	l.startOldMember()
}

func (l *clusterLink) stopSourceClients() {
	l.quiet, l.source.healing = true, true
	l.source.expect("clients do not finish", l.source.waitingClients)
}

func (l *clusterLink) startTargetClients() {
	w := l.target
	for i := range int32(partitions) {
		w.consume(partition{topicName, i})
	}
	if w.chance(0.3) {
		w.move()
	}
	w.AfterFunc(w.upTo(maxStall), func() { w.operator.commitOnce(l.movedGroup(), localOffset) })
	if l.settings.Forward != nil {
		l.startForwardedProducers()
	}
	l.startNewMember()
	l.watch()
	l.noteDeposed()
}

// repeat lets a client of the source act until the source is quiet.
func (l *clusterLink) repeat(a *admin, act func(*admin)) {
	if !l.quiet {
		act(a)
		a.w.AfterFunc(a.w.upTo(a.w.pace), func() { l.repeat(a, act) })
	}
}

// fill writes to the topics without a producer of their own. A batch has two records, so a log can start inside one.
func (l *clusterLink) fill(a *admin) {
	for name, p := range partitionsOf(a.w.checks.newest) {
		if p.Leader == metadata.NoLeader || !slices.Contains([]string{trimmedTopic, recreatedTopic, uncleanTopic, addedTopic}, name.topic) {
			continue
		}
		b := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: -1})
		for range 2 {
			b.Append(a.w.Now().UnixMilli(), nil, fmt.Append(nil, a.w.elapsed()))
		}
		batch, err := b.Build()
		if err != nil {
			a.w.failf("%w", err)
		}
		a.send(p.Leader, produceRequest(name, batch, nil), func(kmsg.Response) {})
	}
}

// commitPosition commits like a stream processor that has read all of one partition, and whose output is all that the others have.
func (l *clusterLink) commitPosition(a *admin) {
	position := a.w.checks.logNamed(partition{topicName, 0}).end()
	if l.writtenBefore[position] == nil {
		for _, name := range steadyPartitions {
			l.writtenBefore[position] = append(l.writtenBefore[position], a.w.checks.logNamed(name).end())
		}
		a.commitOnce(pick(a.w, l.stayingGroup(), l.stayingGroup(), l.movedGroup()), position)
	}
}

// commitOnce commits an offset, and ignores the response.
func (c *client) commitOnce(group string, offset int64) {
	c.lose(coordinator.KeyGroup, group)
	c.askCoordinator(coordinator.KeyGroup, group, func() kmsg.Request { return commitRequest(group, offset) }, func(kmsg.Response) {})
}

// watch keeps asking for the link's status. No mirror may stop without a cause.
func (l *clusterLink) watch() {
	w := l.target
	askAboutLinks(w, &protocol.DescribeLinksRequest{}, operations.DescribeLinks{Name: linkName}, func(r *operations.Links, _ string) {
		if r != nil {
			l.status = r.Links[0]
		}
		for _, m := range l.status.Mirrors {
			if m.Stopped > 0 && !l.mayStop[m.Topic] && !l.misled[m.Topic] {
				w.failf("the mirror %s stops without a cause: %s", m.Topic, m.Problem)
			}
		}
		if w.link == l {
			w.AfterFunc(w.upTo(2*time.Second), l.watch)
		}
	})
}

// validateEpoch acts as a consumer that has read the copied records at the source, and checks its position at the target (KIP-320).
func (l *clusterLink) validateEpoch() {
	if l.settings.Failback { // the topic keeps its own epochs, so clients must restart
		return
	}
	w, m := l.target, l.mirrorOf(partition{topicName, 0})
	last := m.theirs.batches[len(m.copied())-1]
	req := &kmsg.OffsetForLeaderEpochRequest{Version: 4, ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: topicName}}}
	w.expect("a consumer cannot validate its position", func() string {
		req.Topics[0].Partitions = []kmsg.OffsetForLeaderEpochRequestTopicPartition{
			{CurrentLeaderEpoch: m.own.state.LeaderEpoch, LeaderEpoch: last.PartitionLeaderEpoch()},
		}
		r, _ := w.call(m.own.state.Leader, clientPort, req).(*kmsg.OffsetForLeaderEpochResponse)
		if r == nil || r.Topics[0].Partitions[0].ErrorCode != 0 {
			return fmt.Sprintf("%+v", r)
		}
		if end := r.Topics[0].Partitions[0].EndOffset; end < last.NextOffset() || end > m.cut {
			w.failf("%s: a consumer at offset %d learns that its epoch of the source ends at %d", m.name, last.NextOffset(), end)
		}
		return ""
	})
}

// offsetOf returns the offset of a group in the first partition of topicName, or -1.
func (w *world) offsetOf(group string) (offset int64) {
	req := &kmsg.OffsetFetchRequest{
		Version: 7, Group: group, RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: topicName, Partitions: []int32{0}}},
	}
	w.expect("a group's offset cannot be read", func() string {
		log := w.groupLog(group)
		if log == nil {
			return "it has no coordinator"
		}
		r, _ := w.call(log.state.Leader, clientPort, req).(*kmsg.OffsetFetchResponse)
		if r == nil || r.ErrorCode != 0 || r.Topics[0].Partitions[0].ErrorCode != 0 {
			return fmt.Sprintf("%+v", r)
		}
		offset = r.Topics[0].Partitions[0].Offset
		return ""
	})
	return offset
}
