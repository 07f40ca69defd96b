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
func (p *promotion) carryCommits(t *serial.Task, commits []txn.ForeignCommit, s *snapshot) (err error) {
	others := slices.DeleteFunc(slices.Clone(p.l.mirrors), func(m *mirror) bool { return s.mirrors[m.Name] != nil })
	if len(commits) > 0 && len(others)+len(p.only)+p.unselected.Total > 0 { // the promotion is not of the whole source
		commits, err = p.withinPromoted(t, commits, p.l.stillIn(s), others)
	}
	if err != nil || p.req.ValidateOnly || len(commits) == 0 {
		return err
	}
	return p.l.m.sendCommits(t, commits)
}

// withinPromoted returns the commits of the producers that move with the proven mirrors, and names the others. A producer that stays
// may begin another transaction in the same epoch, which its earlier commit would then confirm.
//
// A completed transaction does not list its partitions. So the source must show the producer in a complete partition, and in no other
// mirror. Absence alone proves nothing, because a partition forgets an idle producer.
func (p *promotion) withinPromoted(t *serial.Task, commits []txn.ForeignCommit, proven, others []*mirror) ([]txn.ForeignCommit, error) {
	complete, incomplete, err := p.l.byCompleteness(t, others)
	if err != nil {
		return nil, err
	}
	routes, _, err := p.l.source.routes(t, proven)
	if err != nil {
		return nil, err
	}
	deadline := p.l.m.now().Add(commitsTime)
	inComplete, completeErr := p.l.source.producersAmong(t, append(complete, routes...), commits, deadline)
	inIncomplete, err := p.l.source.producersAmong(t, incomplete, commits, deadline)
	if err = errors.Join(completeErr, err); err != nil {
		return nil, err
	}
	var kept []txn.ForeignCommit
	cut, shown, all := 0, map[string]bool{}, map[string]bool{}
	for _, c := range commits {
		all[seriesOf(c.ID)] = true
		if inComplete[c.ProducerID] || inIncomplete[c.ProducerID] {
			shown[seriesOf(c.ID)] = true
		}
		switch {
		case !inComplete[c.ProducerID]:
		case inIncomplete[c.ProducerID]:
			cut++
		default:
			kept = append(kept, c)
		}
	}
	if cut > 0 {
		p.notices = append(p.notices, commitsNotCarried(fmt.Sprintf("%d may have records that the promoted topics lack", cut)))
	}
	if unknown := len(all) - len(shown); unknown > 0 {
		p.notices = append(p.notices, commitsNotCarried(fmt.Sprintf("%d of producers that are long idle, or write to other topics", unknown)))
	}
	return kept, nil
}

// byCompleteness divides the partitions of mirrors. One is complete if it has been cut, and the source has nothing after the cut.
func (l *link) byCompleteness(t *serial.Task, mirrors []*mirror) (complete, incomplete []route, _ error) {
	if len(mirrors) == 0 {
		return nil, nil, nil
	}
	routes, unrouted, err := l.source.routes(t, mirrors)
	if err != nil {
		return nil, nil, err
	}
	cuts := map[operations.Partition]int64{}
	for _, m := range mirrors {
		for i := range m.Partitions {
			if err := unrouted[m.partition(i)]; err != nil && !errors.Is(err, errTopicGone) {
				return nil, nil, fmt.Errorf("topic %s: %w", m.Name, err)
			}
		}
		for i, cut := range l.m.image().Cuts(m.Topic) {
			cuts[m.partition(i)] = cut.Offset
		}
	}
	ends := l.source.listOffsets(t, "offsets", routes, protocol.LatestTimestamp)
	for _, r := range routes {
		cut, isCut := cuts[r.Partition]
		if end, err := ends.get(r.Partition); err == nil && isCut && cut >= end {
			complete = append(complete, r)
		} else {
			incomplete = append(incomplete, r)
		}
	}
	return complete, incomplete, nil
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
