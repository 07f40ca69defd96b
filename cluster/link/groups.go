package link

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"kserver/cluster/coordinator/group"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// groupsAtOnce limits the requests about single groups that are under way.
const groupsAtOnce = 128

// snapshot holds the offsets of the source's groups in some mirrors, and the ends that those mirrors' sources had afterwards.
type snapshot struct {
	omissions
	// read is when the reading began, for durations. readMs is the same for other nodes; see group.Copy.
	read    time.Time
	readMs  int64
	mirrors map[string]*mirror
	groups  []*sourceGroup // only those with offsets
	// beginners holds the consumer groups that have no offset yet, and so may read any topic.
	beginners []*sourceGroup
	// awaited holds the topics that may have the output of those groups. ends covers them and the mirrors.
	awaited []*mirror
	ends    offsets
	// rewound means that the offsets are the starts of the mirrors; see rewind.
	rewound bool
	// hidden means that errHiddenGroups is among the faults.
	hidden bool
	// down holds the brokers of the source that have not responded. They are among the faults.
	down map[int32]error
	// leftovers holds the copies that it lacks, by the broker that has them. copyOffsets sets it.
	leftovers map[int32][]group.Reading
}

// takeSnapshot is readGroups for a trial or a promotion, which need all brokers of the source.
func (l *link) takeSnapshot(t *serial.Task, mirrors []*mirror, stable bool) (*snapshot, error) {
	s, err := l.readGroups(t, mirrors, stable)
	if err == nil && len(s.down) > 0 {
		return nil, s.down[slices.Min(slices.Collect(maps.Keys(s.down)))]
	}
	return s, err
}

// readGroups takes a snapshot of the groups whose coordinators respond.
func (l *link) readGroups(t *serial.Task, mirrors []*mirror, stable bool) (*snapshot, error) {
	s, err := l.readOffsets(t, mirrors, stable, nil)
	if err == nil {
		err = l.readEnds(t, s)
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// readOffsets begins a snapshot. It has only the sorted groups in only, unless that is nil.
func (l *link) readOffsets(t *serial.Task, mirrors []*mirror, stable bool, only []string) (_ *snapshot, err error) {
	s := &snapshot{read: l.m.now(), readMs: l.m.nowMs(), mirrors: map[string]*mirror{}, down: map[int32]error{}}
	for _, m := range mirrors {
		s.mirrors[m.Name] = m
	}
	if s.hidden, err = l.hidesGroups(t); err != nil {
		return nil, err
	} else if s.hidden {
		s.fault("", "", errHiddenGroups)
	}
	listed, err := l.source.groups(t, l.selects, &s.omissions, s.down)
	if err != nil {
		return nil, err
	}
	listed = slices.DeleteFunc(listed, func(g *sourceGroup) bool {
		_, wanted := slices.BinarySearch(only, g.name)
		return only != nil && !wanted
	})
	if len(mirrors) == 0 { // no offset is needed, and a sample finds the missing permissions in time
		listed = listed[:min(len(listed), groupSample)]
	}
	var ends offsets // see source_shares.go
	if len(mirrors) > 0 && slices.ContainsFunc(listed, func(g *sourceGroup) bool { return g.share }) {
		if ends, err = l.source.ends(t, mirrors); err != nil {
			return nil, err
		}
	}
	total := 0
	err = serial.Each(t, groupsAtOnce, listed, func(t *serial.Task, g *sourceGroup) error {
		if s.down[g.broker] != nil {
			return nil
		}
		bytes, err := l.source.readOffsets(t, g, s.mirrors, stable)
		if err != nil {
			s.down[g.broker] = err
		}
		if g.share {
			g.passFinished(ends)
		}
		if total += bytes; total > maxGroupBytes {
			return errManyGroups
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, id := range slices.Sorted(maps.Keys(s.down)) {
		s.fault("", "", unknownGroups(id, s.down[id]))
	}
	for _, g := range listed {
		if err := s.down[g.broker]; err != nil {
			g.offsets, g.fault = nil, err
		}
	}
	for _, g := range distinct(listed) {
		if g.untold {
			s.notice("", g.name, "the source cannot tell its start offsets"+startsAtEarliest)
		}
		switch {
		case g.fault != nil:
			s.fault("", g.name, g.fault)
		case len(g.offsets) > 0:
			s.groups = append(s.groups, g)
		case g.consumes && !g.committed:
			s.beginners = append(s.beginners, g)
		}
	}
	return s, nil
}

// readEnds completes a snapshot.
func (l *link) readEnds(t *serial.Task, s *snapshot) (err error) {
	if len(s.groups) > 0 {
		if s.awaited, err = l.topicsToCopy(t); err != nil {
			return err
		}
	}
	topics := slices.DeleteFunc(slices.Clone(s.awaited), func(m *mirror) bool { return s.mirrors[m.Name] != nil })
	for _, name := range slices.Sorted(maps.Keys(s.mirrors)) {
		topics = append(topics, s.mirrors[name])
	}
	s.ends, err = l.source.ends(t, topics)
	return err
}

// stillIn returns the mirrors of a snapshot that are still being copied, as they are now.
func (l *link) stillIn(s *snapshot) []*mirror {
	return slices.DeleteFunc(l.mirrorsIn(operations.Mirroring), func(m *mirror) bool {
		return s.mirrors[m.Name] == nil || s.mirrors[m.Name].ID != m.ID
	})
}

// copyOffsets passes the offsets of a snapshot to the local group coordinators, and adds to it the groups that differ here.
func (l *link) copyOffsets(t *serial.Task, v *view, s *snapshot, validateOnly bool) error {
	if err := l.noteLeftovers(t, s); err != nil {
		s.conflict("", "older copies of group offsets are unknown: "+sentence(err))
	}
	return l.sendOffsets(t, v, s, validateOnly)
}

func (l *link) sendOffsets(t *serial.Task, v *view, s *snapshot, validateOnly bool) error {
	if len(s.groups) == 0 {
		return nil
	}
	err := serial.Await(t, func(done func(error)) { l.m.cfg.Control.EnsureTopic(protocol.ConsumerOffsetsTopic, done) })
	topic, exists := l.m.image().Topic(protocol.ConsumerOffsetsTopic)
	if !exists {
		return errors.Join(errors.New("this cluster has no "+protocol.ConsumerOffsetsTopic+" yet"), err)
	}
	mirrors, byBroker := map[string]*mirror{}, map[int32][]*group.Copy{}
	for _, m := range l.stillIn(s) {
		mirrors[m.Name] = m
	}
	beforeStart := func(o group.CopiedOffset) bool {
		m := mirrors[o.Topic]
		return m != nil && m.StartMs != 0 && int(o.Partition) < len(m.Partitions) && o.Offset < v.of(m, int(o.Partition)).Start
	}
	for _, g := range s.groups {
		if slices.ContainsFunc(g.offsets, beforeStart) {
			s.conflict(g.name, "it has not read the records before --start-time: let it, or leave it out with --exclude-groups")
		}
		broker := topic.Partitions[protocol.CoordinatorPartition(g.name, int32(len(topic.Partitions)))].Leader
		if b, ok := l.m.image().Broker(broker); g.share && ok && b.Release() == "" {
			s.notice("", g.name, "its coordinator here runs an older release"+startsAtEarliest)
			continue
		}
		for _, run := range chunks(v.within(mirrors, s.ends, g.withProgress(s.ends)), chunkBytes, offsetBytes) {
			c := &group.Copy{Group: g.name, Offsets: run, ReadMs: s.readMs, ValidateOnly: validateOnly, IfAbsent: s.rewound, Share: g.share}
			byBroker[broker] = append(byBroker[broker], c)
		}
	}
	return serial.Each(t, len(byBroker), slices.Sorted(maps.Keys(byBroker)), func(t *serial.Task, broker int32) error {
		var err error // it concerns only the groups of this broker
		for _, run := range chunks(byBroker[broker], chunkBytes, copyBytes) {
			var resp *NodeResponse
			if err == nil {
				resp, err = l.m.askBroker(t, broker, &NodeRequest{Offsets: run})
			}
			for i, c := range run {
				if err != nil {
					s.fault("", c.Group, fmt.Errorf("its coordinator here is not available: %w", err))
				} else {
					s.note(c.Group, resp.Offsets[i])
				}
			}
		}
		return nil
	})
}

func copyBytes(c *group.Copy) int {
	bytes := entryBytes + len(c.Group)
	for _, o := range c.Offsets {
		bytes += offsetBytes(o)
	}
	return bytes
}

// within leaves out the offsets in stopped partitions, and those that an excluded mirror has not reached. It moves one that is
// past the source's end or before a late start, where a consumer would reset its position.
func (v *view) within(mirrors map[string]*mirror, ends offsets, all []group.CopiedOffset) (kept []group.CopiedOffset) {
	for _, o := range all {
		m := mirrors[o.Topic]
		if m == nil || int(o.Partition) >= len(m.Partitions) {
			continue
		}
		p := v.of(m, int(o.Partition))
		end, err := ends.get(m.partition(int(o.Partition)))
		reached := p.End >= o.Offset || (err == nil && p.End >= end)
		if p.Stopped || p.End < 0 || !reached {
			continue
		}
		if o.Offset = min(o.Offset, p.End); m.StartMs != 0 {
			o.Offset = max(o.Offset, p.Start)
		}
		kept = append(kept, o)
	}
	return kept
}

const returnedLately = "it has just committed at the source again: try again"

func (s *snapshot) note(name string, result group.Copied) {
	const advice = ": delete the group here, or keep them with --exclude-groups"
	switch {
	case result.Code == protocol.PolicyViolation:
		s.fault("", name, errors.New("copies may use only half of group.coordinator.max.bytes: raise it, or select fewer groups"))
	case result.Code == protocol.UnstableOffsetCommit:
		s.fault("", name, errors.New("its copy here seems to be newer: try again, and check the brokers' clocks if that lasts"))
	case result.Code != protocol.None:
		s.fault("", name, fmt.Errorf("its coordinator here responds with %s", result.Code))
	case result.Returned:
		s.conflict(name, returnedLately)
	case result.Ahead:
		s.conflict(name, "it would skip records, because it has later offsets of its own on this cluster"+advice)
	case result.Behind:
		s.conflict(name, "it has older offsets of its own on this cluster"+advice)
	case result.Own:
		s.notice("", name, "it has consumed on this cluster, and keeps its own offsets: after a trial, it would skip what it has read")
	case result.Repeats:
		s.notice("", name, "the source does not tell which jobs past its start offsets it has finished, so it may repeat them here")
	}
}

// storeOffsets is a broker's part of copyOffsets.
func (m *Manager) storeOffsets(t *serial.Task, copies []*group.Copy) []group.Copied {
	for _, c := range copies {
		c.Forwards = m.forwardsTopic
	}
	return askCoordinators(t, m, copies, m.cfg.Groups.CopyOffsets, func(c group.Copied) protocol.ErrorCode { return c.Code })
}

// forwardsTopic reports whether a topic is a mirror that forwards. Any goroutine may call it.
func (m *Manager) forwardsTopic(name string) bool {
	topic, exists := m.image().Topic(name)
	if !exists {
		return false
	}
	known := m.mirror(topic.ID)
	return known != nil && known.forwards
}
