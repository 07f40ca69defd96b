package link

import (
	"errors"
	"fmt"
	"slices"

	"kserver/cluster/metadata"
	"kserver/internal/planted"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// Any partition may hold the output of any group, so a snapshot waits for all that the link is to copy, for as long as it takes (rule 5).

var (
	errNoMirror = errors.New("it has no mirror")
	errLags     = errors.New("its mirror lags")
)

// holdup is a partition whose records, as of a snapshot, are not known to be here.
type holdup struct {
	operations.Partition
	cause error
	// retake means that the mirror may never reach this snapshot, but may reach a later one.
	retake bool
}

func (h *holdup) reason() operations.Reason {
	const format = "the offsets of all groups wait for partition %d, unless --exclude-topics names the topic: %w"
	return operations.Reason{Topic: h.Topic, Reason: sentence(fmt.Errorf(format, h.Index, h.cause))}
}

// topicsToCopy returns the topics that are being copied, and those that should be. The latter have only a name.
func (l *link) topicsToCopy(t *serial.Task) ([]*mirror, error) {
	c, err := l.source.catalog(t, nil, false)
	if err != nil {
		return nil, err
	}
	found, topics := l.survey(c), l.mirrorsIn(operations.Mirroring)
	names := found.fresh
	for _, r := range found.faults {
		names = append(names, r.Topic)
	}
	for _, name := range names {
		if name != "" && name != protocol.SchemasTopic { // see excuseSchemas
			topics = append(topics, &mirror{Topic: &metadata.Topic{Name: name}})
		}
	}
	return topics, nil
}

// findHoldup returns nil if the offsets of a snapshot may be stored.
func (l *link) findHoldup(v *view, s *snapshot) *holdup {
	if planted.Is(planted.MirrorOffsetsEarly) {
		return nil
	}
	mirrors := map[string]*mirror{}
	for _, m := range l.mirrorsIn(operations.Mirroring) {
		mirrors[m.Name] = m
	}
	for _, topic := range slices.DeleteFunc(slices.Clone(s.awaited), func(m *mirror) bool { return l.selects.excludes(m.Name) }) {
		m := mirrors[topic.Name]
		for key := topic.partition(0); s.ends.has(key); key.Index++ {
			var own *progress
			if m != nil && m.ID == topic.ID && int(key.Index) < len(m.Partitions) {
				own = new(v.of(m, int(key.Index)))
			}
			if h := holdupAt(key, own, s.ends); h != nil {
				return h
			}
		}
	}
	return nil
}

// holdupAt compares one partition with its source. own is nil if it has no mirror.
func holdupAt(key operations.Partition, own *progress, ends offsets) *holdup {
	end, err := ends.get(key)
	stopped := own != nil && own.Stopped
	switch {
	case stopped && errors.Is(err, errTopicDeleted): // the source lacks its records too
		return nil
	case stopped: // it may have other records than its source
		return &holdup{key, errors.New(own.Problem), true}
	case err != nil:
		return &holdup{key, err, true}
	case end == 0 || (own != nil && own.End >= end):
		return nil
	case own == nil:
		return &holdup{key, errNoMirror, true}
	case own.Problem != "":
		return &holdup{key, errors.New(own.Problem), false}
	}
	return &holdup{key, errLags, own.Records == 0} // without lag, the source has lost its last records
}

// rewind returns a snapshot that is safe during any holdup: the groups that have no copy yet get the starts of the mirrors.
// After a failover, most consumers without an offset would begin at the end.
func (s *snapshot) rewind(v *view) *snapshot {
	rewound := &snapshot{readMs: s.readMs, mirrors: s.mirrors, ends: s.ends, rewound: true}
	for _, g := range s.groups {
		if g.share { // it begins there anyway
			continue
		}
		starts := &sourceGroup{name: g.name}
		for _, o := range g.offsets {
			if m := s.mirrors[o.Topic]; m != nil && int(o.Partition) < len(m.Partitions) {
				o.Offset, o.Metadata = max(0, v.of(m, int(o.Partition)).Start), nil
				starts.offsets = append(starts.offsets, o)
			}
		}
		rewound.groups = append(rewound.groups, starts)
	}
	return rewound
}
