package publish

import (
	"fmt"
	"time"

	"kserver/cluster/metadata"
)

// A topic with write.caching may lose records that consumers have read. New records then get the same offsets, and a group
// that has committed a later one skips them. Nothing shows that once the partition has grown again, so the event is reported.

// lostTailShown is how long health reports the last such event.
const lostTailShown = 24 * time.Hour

// lostTails sums up the events within lostTailShown of each other.
type lostTails struct {
	first      string // the name of a partition
	partitions int
	since, at  time.Time
}

// noteLostTails reports the partitions of a cached topic that this broker takes over, although its log may be short: after an
// unclean election, or as the only replica after a crash. before is nil at startup.
func (p *Publisher) noteLostTails(image *metadata.MetadataImage, before, t *metadata.Topic, known bool) {
	crashed := before == nil && known && p.cfg.Logs.CrashedUnsynced()
	var lost []int
	for i, state := range t.Partitions {
		newLeader := state.Leader == p.cfg.NodeID && before != nil && i < len(before.Partitions) && before.Partitions[i].Leader != state.Leader
		elected := newLeader && image.UncleanSince(metadata.PartitionID{TopicID: t.ID, Index: int32(i)}, state.LeaderEpoch-1)
		alone := len(state.Replicas) == 1 && state.Replicas[0] == p.cfg.NodeID
		if elected || crashed && alone {
			lost = append(lost, i)
		}
	}
	if len(lost) == 0 {
		return
	}
	p.cfg.Logger.Warn("partitions with write.caching may have lost their newest records", "topic", t.Name, "partitions", lost)
	now := p.cfg.Clock.Now()
	sum := lostTails{first: fmt.Sprint(t.Name, "-", lost[0]), since: now}
	if earlier := p.lostTails.Load(); earlier != nil && now.Sub(earlier.at) < lostTailShown {
		sum = *earlier
	}
	sum.partitions, sum.at = sum.partitions+len(lost), now
	p.lostTails.Store(&sum)
}

// Warnings describes the recent losses, for the cluster's health. Any goroutine may call it.
func (p *Publisher) Warnings() []string {
	l := p.lostTails.Load()
	if l == nil || p.cfg.Clock.Now().Sub(l.at) >= lostTailShown {
		return nil
	}
	names := l.first
	if l.partitions > 1 {
		names += fmt.Sprintf(" and %d more partitions (see the log)", l.partitions-1)
	}
	return []string{fmt.Sprintf("%s may have lost records to write.caching in a crash before %s. "+
		"A group that had read them skips new records: "+
		"move it back to before the crash with kserver group reset-offsets --to-datetime", names, l.since.UTC().Format(time.RFC3339))}
}
