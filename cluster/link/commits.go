package link

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"kserver/cluster/coordinator/txn"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// A planned promotion carries the source's completed commits over; see txn.ForeignCommit. What it cannot carry is named, and prevents
// nothing, because few applications need it.

// withoutCommits is the way out for an application whose commit is not carried.
const withoutCommits = "a Flink job with an exactly-once sink needs an idle checkpoint before its savepoint, or a new uid for the sink"

func commitsNotCarried(why string) operations.Reason {
	return operations.Reason{Reason: "completed transactions (" + why + "): " + withoutCommits}
}

// carryCommits stores the commits whose records are all here. The ends of s must have been read after the commits.
func (p *promotion) carryCommits(t *serial.Task, commits []txn.ForeignCommit, s *snapshot) error {
	if len(commits) == 0 {
		return nil
	}
	commits, cut, err := p.l.withinMirrors(t, commits, s)
	if cut > 0 {
		p.notices = append(p.notices, commitsNotCarried(fmt.Sprintf("%d may have records that the mirrors lack", cut)))
	}
	if err != nil || p.req.ValidateOnly || len(commits) == 0 {
		return err
	}
	return p.l.m.sendCommits(t, commits)
}

// withinMirrors leaves out the commits that may have records past the end of a mirror. s holds the mirrors that are proven complete.
// cut counts the commits that it leaves out although they concern those.
//
// A completed transaction does not list its partitions. So if any other mirror is incomplete, the source must show the producer in a
// proven partition and in no incomplete one. Absence alone proves nothing, because a partition forgets an idle producer.
func (l *link) withinMirrors(t *serial.Task, commits []txn.ForeignCommit, s *snapshot) (kept []txn.ForeignCommit, cut int, _ error) {
	others := slices.DeleteFunc(slices.Clone(l.mirrors), func(m *mirror) bool { return s.mirrors[m.Name] != nil })
	incomplete, err := l.incomplete(t, others)
	if err != nil {
		return nil, 0, err
	}
	if len(incomplete) == 0 {
		return commits, 0, nil
	}
	proven, _, err := l.source.routes(t, l.stillIn(s))
	if err != nil {
		return nil, 0, err
	}
	inProven, provenErr := l.source.producersAmong(t, proven, commits)
	inIncomplete, err := l.source.producersAmong(t, incomplete, commits)
	if err = errors.Join(provenErr, err); err != nil {
		return nil, 0, err
	}
	for _, c := range commits {
		switch {
		case !inProven[c.ProducerID]:
		case inIncomplete[c.ProducerID]:
			cut++
		default:
			kept = append(kept, c)
		}
	}
	return kept, cut, nil
}

// incomplete returns the partitions of which the source has records that the mirrors lack.
func (l *link) incomplete(t *serial.Task, mirrors []*mirror) ([]route, error) {
	if len(mirrors) == 0 {
		return nil, nil
	}
	routes, unrouted, err := l.source.routes(t, mirrors)
	if err != nil {
		return nil, err
	}
	for _, m := range mirrors {
		for i := range m.Partitions {
			if err := unrouted[m.partition(i)]; err != nil && !errors.Is(err, errTopicGone) {
				return nil, fmt.Errorf("topic %s: %w", m.Name, err)
			}
		}
	}
	ends, v := l.source.listOffsets(t, "offsets", routes, protocol.LatestTimestamp), l.gather(t)
	copied := map[operations.Partition]int64{}
	for _, m := range mirrors {
		for i := range m.Partitions {
			if m.State == operations.Mirroring && !v.of(m, i).Stopped {
				copied[m.partition(i)] = v.of(m, i).End
			}
		}
		for i, cut := range l.m.image().Cuts(m.Topic) {
			copied[m.partition(i)] = cut.Offset
		}
	}
	return slices.DeleteFunc(routes, func(r route) bool {
		end, err := ends.get(r.Partition)
		return err == nil && copied[r.Partition] >= end
	}), nil
}

// sendCommits passes commits to the local transaction coordinators.
func (m *Manager) sendCommits(t *serial.Task, commits []txn.ForeignCommit) error {
	err := serial.Await(t, func(done func(error)) { m.cfg.Control.EnsureTopic(txn.TopicName, done) })
	topic, exists := m.image().Topic(txn.TopicName)
	if !exists {
		return errors.Join(errors.New("this cluster has no "+txn.TopicName+" yet"), err)
	}
	byBroker := map[int32][]txn.ForeignCommit{}
	for _, c := range commits {
		broker := topic.Partitions[protocol.CoordinatorPartition(c.ID, int32(len(topic.Partitions)))].Leader
		byBroker[broker] = append(byBroker[broker], c)
	}
	var failed error // one failure must not stop the others
	_ = serial.Each(t, len(byBroker), slices.Sorted(maps.Keys(byBroker)), func(t *serial.Task, broker int32) error {
		for _, run := range chunks(byBroker[broker], chunkBytes, func(c txn.ForeignCommit) int { return entryBytes + len(c.ID) }) {
			resp, err := m.askBroker(t, broker, &NodeRequest{Commits: run})
			if err != nil {
				failed = fmt.Errorf("a coordinator here is not available: %w", err)
				return nil
			}
			if i := slices.IndexFunc(resp.Commits, func(code protocol.ErrorCode) bool { return code != protocol.None }); i >= 0 {
				failed = fmt.Errorf("a coordinator here responds with %s", resp.Commits[i])
			}
		}
		return nil
	})
	return failed
}

// storeCommits is a broker's part of sendCommits.
func (m *Manager) storeCommits(t *serial.Task, commits []txn.ForeignCommit) []protocol.ErrorCode {
	return askCoordinators(t, m, commits, m.cfg.Transactions.StoreForeign, func(code protocol.ErrorCode) protocol.ErrorCode { return code })
}
