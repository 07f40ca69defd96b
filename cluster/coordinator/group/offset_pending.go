package group

// pendingOffsets holds the offsets of open transactions. They take effect when their transaction
// commits. Until then, the committed offsets of the same partitions are unstable.
type pendingOffsets struct {
	groups    map[string]map[int64]topicOffsets // by group, then producer id
	producers map[int64]*openTxn
}

// openTxn is a producer's open transaction on the partition.
type openTxn struct {
	epoch  int16
	groups map[string]struct{} // groups with offsets in this transaction
}

func newPendingOffsets() pendingOffsets {
	return pendingOffsets{groups: make(map[string]map[int64]topicOffsets), producers: make(map[int64]*openTxn)}
}

// of returns the pending offsets of a group, by producer id.
func (p *pendingOffsets) of(group string) map[int64]topicOffsets { return p.groups[group] }

// has reports whether an open transaction has an offset for the group.
func (p *pendingOffsets) has(group string) bool { return len(p.groups[group]) > 0 }

// hasOffset reports whether an open transaction has an offset for the partition.
func (p *pendingOffsets) hasOffset(group, topic string, partition int32) bool {
	for _, offsets := range p.groups[group] {
		if offsets.get(topic, partition) != nil {
			return true
		}
	}
	return false
}

// open reports whether the producer has an open transaction in this epoch.
func (p *pendingOffsets) open(producerID int64, epoch int16) bool {
	t := p.producers[producerID]
	return t != nil && t.epoch == epoch
}

// set adds an offset to the producer's transaction, and returns the bytes that it adds.
func (p *pendingOffsets) set(producerID int64, epoch int16, group, topic string, partition int32, o *committedOffset) (bytes int) {
	t := p.producers[producerID]
	if t == nil {
		t = &openTxn{groups: make(map[string]struct{})}
		p.producers[producerID] = t
	}
	t.epoch = epoch
	t.groups[group] = struct{}{}
	byProducer := p.groups[group]
	if byProducer == nil {
		byProducer = make(map[int64]topicOffsets)
		p.groups[group] = byProducer
	}
	if byProducer[producerID] == nil {
		byProducer[producerID] = make(topicOffsets)
	}
	return byProducer[producerID].set(topic, partition, o)
}

// remove deletes a partition's offset from all transactions. The transactions stay open until their
// markers arrive. It returns the bytes that it frees.
func (p *pendingOffsets) remove(group, topic string, partition int32) (bytes int) {
	for producer, offsets := range p.groups[group] {
		if bytes += offsets.remove(topic, partition); len(offsets) == 0 {
			delete(p.producers[producer].groups, group)
			p.drop(group, producer)
		}
	}
	return bytes
}

func (p *pendingOffsets) drop(group string, producer int64) {
	delete(p.groups[group], producer)
	if len(p.groups[group]) == 0 {
		delete(p.groups, group)
	}
}

// end removes the producer's transaction and returns its offsets, by group.
func (p *pendingOffsets) end(producerID int64) map[string]topicOffsets {
	t := p.producers[producerID]
	if t == nil {
		return nil
	}
	delete(p.producers, producerID)
	out := make(map[string]topicOffsets, len(t.groups))
	for group := range t.groups {
		out[group] = p.groups[group][producerID]
		p.drop(group, producerID)
	}
	return out
}
