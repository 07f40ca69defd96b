package group

import "kserver/cluster/coordinator"

// A mirror can lose records after an offset was copied. That offset then lies past the cut, where it would skip the records that
// are produced here. An old copy can also lie before the mirror's start, which most consumers would reset to the end.
// Every reader of offsets applies the cut, so it holds from the moment at which it is in the metadata, even if the log takes
// no writes. The next expiry check stores the result, because a restore or a failback forgets the cut.

// cutter applies the cuts of one topic. It reads the metadata only when it meets a copy.
type cutter struct {
	cfg   *Config
	topic string
	cuts  []Cut
	known bool
}

func (s *shard) cutter(topic string) cutter { return cutter{cfg: s.cfg, topic: topic} }

// apply returns o, which may be nil, or a replacement if o is a copy outside the cut.
func (c *cutter) apply(partition int32, o *committedOffset) *committedOffset {
	if o == nil || !o.copied {
		return o
	}
	if !c.known {
		c.cuts, c.known = c.cfg.Mirroring(c.topic).Cuts, true
	}
	if int(partition) >= len(c.cuts) {
		return o
	}
	cut := c.cuts[partition]
	offset := min(max(o.offset, cut.Start), cut.End)
	if offset == o.offset {
		return o
	}
	moved := *o
	moved.offset = offset
	return &moved
}

// storeCuts moves the group's copies that lie outside a cut.
func (s *shard) storeCuts(ev *coordinator.Event, id string) error {
	changed := map[offsetKey]*committedOffset{}
	for topic, partitions := range s.offsets[id] {
		cut := s.cutter(topic)
		for p, o := range partitions {
			if moved := cut.apply(p, o); moved != o {
				changed[offsetKey{topic, p}] = moved
			}
		}
	}
	return s.storeCopies(ev, id, changed)
}
