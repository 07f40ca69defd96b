package replica

import (
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// The simulation serves fetches with package session, which imports this one. So its tests are outside the package, and get these.

const StrayReviewInterval = strayReviewInterval

// Assign applies the metadata of one partition.
func (p *Partition) Assign(to *metadata.Partition, s *Settings) { p.m.assign(p, to, s, nil) }

// DeleteBelow raises the log start offset without waiting for the followers.
func (p *Partition) DeleteBelow(offset int64) (int64, *protocol.Error) {
	start, err := p.checkDeletion(offset)
	if err != nil {
		return -1, err
	}
	if err := p.log.SetLogStartOffset(start); err != nil {
		return -1, KafkaError(err)
	}
	return start, nil
}

// DeleteRecords is Manager.DeleteRecords for one partition.
func (p *Partition) DeleteRecords(offset int64, timeout time.Duration, done func(int64, *protocol.Error)) {
	p.m.DeleteRecords([]Deletion{{p, offset, done}}, timeout)
}

// Broker returns the id of the partition's broker.
func (p *Partition) Broker() int32 { return p.m.cfg.NodeID }

// HasSuccessorIn reports whether the leader counts one of the brokers as a member of the ISR.
func (p *Partition) HasSuccessorIn(brokers ...int32) bool { return p.hasSuccessorIn(brokers) }
