package cli

import "kserver/client"

// progress tracks the position in each partition, and detects when all have reached their end.
type progress struct {
	// bounded is false when the partitions are consumed indefinitely.
	bounded bool
	// started is false until the set of partitions is known.
	started bool
	until   client.Offsets // the end offset (exclusive) of each partition that was added
	next    client.Offsets // the offset after the last record seen; initially the start offset
}

func newProgress(bounded bool) *progress {
	return &progress{bounded: bounded, until: make(client.Offsets), next: make(client.Offsets)}
}

// add registers a partition to read, with the offset range [from, until). It reports whether there is
// anything to read.
func (p *progress) add(topic string, partition int32, from, until int64) bool {
	p.started = true
	p.until.Set(topic, partition, until)
	if next, seen := p.next.Get(topic, partition); !seen || next < from {
		p.next.Set(topic, partition, from)
	}
	return !p.bounded || p.next[topic][partition] < until
}

// has reports whether a partition was added.
func (p *progress) has(topic string, partition int32) bool {
	_, ok := p.until.Get(topic, partition)
	return ok
}

// retain drops the partitions that are not in the given assignment, and marks the set of partitions as
// known.
func (p *progress) retain(mine map[partitionID]bool) {
	p.started = true
	for topic, partitions := range p.until {
		for partition := range partitions {
			if !mine[partitionID{topic, partition}] {
				delete(partitions, partition)
				delete(p.next[topic], partition)
			}
		}
	}
}

// saw advances the partition's position past a record. wanted is true if the record is before the end
// offset. reached is true if no more records are needed from this partition.
func (p *progress) saw(topic string, partition int32, offset int64) (wanted, reached bool) {
	p.next.Set(topic, partition, offset+1)
	until, ok := p.until.Get(topic, partition)
	if !p.bounded || !ok {
		return true, false
	}
	return offset < until, offset+1 >= until
}

// limit returns offset, or the partition's end offset if that is lower.
func (p *progress) limit(topic string, partition int32, offset int64) int64 {
	if until, ok := p.until.Get(topic, partition); ok && p.bounded {
		return min(offset, until)
	}
	return offset
}

// done reports whether every partition has reached its end.
func (p *progress) done() bool {
	if !p.bounded || !p.started {
		return false
	}
	for topic, partitions := range p.until {
		for partition, until := range partitions {
			if p.next[topic][partition] < until {
				return false
			}
		}
	}
	return true
}
