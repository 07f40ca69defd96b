package group

import "kserver/cluster/coordinator"

// A mirror can lose records after an offset was copied. That offset then lies past the cut, where it would skip the records that
// are produced here. Every reader of offsets applies the cut, so it holds from the moment at which it is in the metadata, even if
// the log takes no writes. The next expiry check stores the result, because a restore or a failback forgets the cut.

// cutter applies the cuts of one topic. It reads the metadata only when it meets a copy.
type cutter struct {
	cfg   *Config
	topic string
	cuts  []int64
	known bool
}

func (s *shard) cutter(topic string) cutter { return cutter{cfg: s.cfg, topic: topic} }

// apply returns o, which may be nil, or a replacement if o is a copy past the cut.
func (c *cutter) apply(partition int32, o *committedOffset) *committedOffset {
	if o == nil || !o.copied {
		return o
	}
	if !c.known {
		c.cuts, c.known = c.cfg.Mirroring(c.topic).Cuts, true
	}
	if int(partition) >= len(c.cuts) || o.offset <= c.cuts[partition] {
		return o
	}
	lowered := *o
	lowered.offset = c.cuts[partition]
	return &lowered
}

// storeCuts lowers the group's copies that lie past a cut.
func (s *shard) storeCuts(ev *coordinator.Event, id string) error {
	changed := map[offsetKey]*committedOffset{}
	for topic, partitions := range s.offsets[id] {
		cut := s.cutter(topic)
		for p, o := range partitions {
			if lowered := cut.apply(p, o); lowered != o {
				changed[offsetKey{topic, p}] = lowered
			}
		}
	}
	return s.storeCopies(ev, id, changed)
}
