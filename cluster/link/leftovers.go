package link

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"kserver/cluster/coordinator/group"
	"kserver/internal/serial"
	"kserver/protocol"
)

// noteLeftovers names the groups that have copied offsets in a topic, but none in a snapshot. They may have been deleted at the
// source in order to start again, or have expired, or be hidden or excluded.
func (l *link) noteLeftovers(t *serial.Task, s *snapshot) error {
	shown, brokers := map[group.Reading]bool{}, l.m.activeBrokers()
	for _, g := range s.groups {
		for _, o := range g.offsets {
			shown[group.Reading{Group: g.name, Topic: o.Topic}] = true
		}
	}
	s.leftovers = map[int32][]group.Reading{}
	return serial.Each(t, len(brokers), brokers, func(t *serial.Task, id int32) error {
		resp, err := l.m.askBroker(t, id, &NodeRequest{Copies: slices.Sorted(maps.Keys(s.mirrors))})
		for i := 0; err == nil && i < len(resp.Copies); i++ {
			r := resp.Copies[i]
			if !shown[r] {
				s.leftovers[id] = append(s.leftovers[id], r)
			}
			if !l.selects.group(r.Group) {
				s.notice(r.Topic, r.Group, "it is no longer selected, so it keeps an older copy of its offsets: reset them before it moves")
			} else if !shown[r] {
				s.notice(r.Topic, r.Group,
					"the source no longer shows its offsets, so it keeps an older copy until that expires: reset them here to start again")
			}
		}
		return err
	})
}

// maxLoadTicks bounds the wait for coordinators that are loading. The link itself may just have created __consumer_offsets.
const maxLoadTicks = 50

// groupLister is group.Coordinator.Copies, MovedGroups or BusyGroups.
type groupLister func(partition int32, topics []string, done func([]group.Reading, protocol.ErrorCode))

// readings calls list for each of this broker's group coordinators. After an error, it returns what the others have found.
func (m *Manager) readings(t *serial.Task, list groupLister, topics []string) (all []group.Reading, err error) {
	ask := func(partition int32) protocol.ErrorCode {
		return serial.Await(t, func(done func(protocol.ErrorCode)) {
			list(partition, topics, func(groups []group.Reading, code protocol.ErrorCode) {
				all = append(all, groups...)
				done(code)
			})
		})
	}
	topic, exists := m.image().Topic(protocol.ConsumerOffsetsTopic)
	waits := 0
	for i := 0; exists && i < len(topic.Partitions); i++ {
		if topic.Partitions[i].Leader != m.cfg.NodeID {
			continue
		}
		code := ask(int32(i))
		for ; code == protocol.CoordinatorLoadInProgress && waits < maxLoadTicks; waits++ {
			t.Sleep(tick)
			code = ask(int32(i))
		}
		if code != protocol.None {
			err = fmt.Errorf("a group coordinator of this cluster responds with %s", code)
		}
	}
	return all, err
}

// reportAbsences tells the group coordinators which leftovers of a snapshot the source lacks, so that these expire in time.
// period is how long the source has been read since the last call.
func (l *link) reportAbsences(t *serial.Task, s *snapshot, period time.Duration) {
	for _, id := range slices.Sorted(maps.Keys(s.leftovers)) {
		var absences []group.Absence
		for _, r := range l.confirmAbsent(t, s, s.leftovers[id]) {
			absences = append(absences, group.Absence{Reading: r, ForMs: period.Milliseconds()})
		}
		for _, run := range chunks(absences, chunkBytes, func(a group.Absence) int { return entryBytes + len(a.Group) + len(a.Topic) }) {
			if _, err := l.m.askBroker(t, id, &NodeRequest{Absences: run}); err != nil {
				l.logger.Debug("cannot report the groups that the source lacks: will retry", "broker", id, "err", err)
				break
			}
		}
	}
}

// askEveryBroker returns the offsets of the groups whose coordinators at the source respond. A list of groups is no evidence of an
// absence: it silently lacks the groups that are hidden, are moving, or have no coordinator. A request for the offsets of such a
// group fails on every broker.
func (s *source) askEveryBroker(t *serial.Task, names []string, mirrors map[string]*mirror) map[string][]group.CopiedOffset {
	answers := map[string][]group.CopiedOffset{}
	for _, id := range s.brokerIDs() {
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			_, answered := answers[name]
			return answered
		})
		_ = serial.Each(t, groupsAtOnce, names, func(t *serial.Task, name string) error {
			g := &sourceGroup{name: name, broker: id}
			_, err := s.readOffsets(t, g, mirrors, false)
			if err == nil && g.fault == nil {
				answers[name] = g.offsets
			}
			return err
		})
	}
	return answers
}

// confirmAbsent returns the leftovers of which the group's coordinator at the source says that it has no offset.
func (l *link) confirmAbsent(t *serial.Task, s *snapshot, leftovers []group.Reading) []group.Reading {
	var names []string
	for _, r := range leftovers {
		names = append(names, r.Group)
	}
	answers := l.source.askEveryBroker(t, slices.Compact(slices.Sorted(slices.Values(names))), s.mirrors)
	// The offsets of a group silently lack the hidden topics, so a topic must be visible after they were read.
	c, err := l.source.catalog(t, slices.Sorted(maps.Keys(s.mirrors)), false)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(leftovers), func(r group.Reading) bool {
		_, err := c.topic(r.Topic, s.mirrors[r.Topic].SourceID)
		offsets, answered := answers[r.Group]
		return err != nil || !answered || slices.ContainsFunc(offsets, func(o group.CopiedOffset) bool { return o.Topic == r.Topic })
	})
}

// storeAbsences is a broker's part of reportAbsences. A failure only delays an expiry.
func (m *Manager) storeAbsences(t *serial.Task, absences []group.Absence) {
	_ = serial.Each(t, groupsAtOnce, absences, func(t *serial.Task, a group.Absence) error {
		serial.Await(t, func(done func(protocol.ErrorCode)) { m.cfg.Groups.NoteAbsence(a, done) })
		return nil
	})
}
