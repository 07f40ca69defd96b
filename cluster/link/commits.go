package link

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"kserver/cluster/coordinator/txn"
	"kserver/cluster/metadata"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// A planned promotion of the whole source carries its completed commits over; see txn.ForeignCommit. What it cannot carry is named,
// and prevents nothing, because few applications need it. The commits are stored before the first step, which makes them count.

// withoutCommits is the way out for an application whose commit is not carried.
const withoutCommits = "a Flink job with an exactly-once sink needs an idle checkpoint before its savepoint, or a new uid for the sink"

var errPartial = errors.New("only a promotion of all the source's topics at once copies them")

func commitsNotCarried(why string) operations.Reason {
	return operations.Reason{Reason: "completed transactions (" + why + "): " + withoutCommits}
}

func (p *promotion) noteMissingCommits(why error) {
	if why != nil {
		p.notices = append(p.notices, commitsNotCarried(sentence(why)))
	}
}

// checkWhole fails unless a snapshot has all topics that applications may write to at the source. A completed transaction does not list
// its partitions. And a producer that stays there may begin another one in the same epoch, which its earlier commit would confirm.
func (l *link) checkWhole(t *serial.Task, s *snapshot, topics probes) error {
	c, err := l.source.catalog(t, nil, false)
	if err != nil {
		return err
	}
	for name, topic := range c.topics {
		if s.mirrors[name] == nil && !topic.internal && forApplications(name) {
			return errPartial
		}
	}
	maps.DeleteFunc(topics, func(name, _ string) bool { return !forApplications(name) })
	if c, err = l.source.catalog(t, topics.names(), false); err != nil {
		return err
	}
	return topics.check("may hide topics", func(name string) bool {
		_, err := c.topic(name, metadata.UUID{})
		return err != nil && !errors.Is(err, errTopicDeleted)
	})
}

// forApplications reports whether an application may write to a topic of that name.
func forApplications(name string) bool {
	internal := protocol.IsInternalTopic(name) || name == protocol.SchemasTopic || providerTopics().MatchString(name)
	return !internal && protocol.ValidateTopicName(name) == nil
}

// carry stores commits under a new revision of the link. That also fences the first step of an earlier attempt, which may still be on
// its way, and whose commits these replace.
func (p *promotion) carry(t *serial.Task, commits []txn.ForeignCommit) error {
	if len(commits) == 0 {
		return nil
	}
	if _, err := p.l.m.change(t, &metadata.LinkChange{Link: p.change.Link, Write: true}); err != nil {
		return err
	}
	p.change.Link.Revision++
	p.change.Write, p.change.Commits = true, true
	for i := range commits {
		commits[i].Promotion = txn.Promotion{Link: p.change.Link.ID, Revision: p.change.Link.Revision}
	}
	refused, err := p.l.m.sendCommits(t, commits)
	if err != nil {
		return fmt.Errorf("this cluster cannot store the source's commits: %w: try again", err)
	}
	p.noteMissingCommits(refused)
	return nil
}

// sendCommits passes commits to the local transaction coordinators. Unlike failed, refused would be the same in another attempt.
func (m *Manager) sendCommits(t *serial.Task, commits []txn.ForeignCommit) (refused, failed error) {
	err := serial.Await(t, func(done func(error)) { m.cfg.Control.EnsureTopic(txn.TopicName, done) })
	topic, exists := m.image().Topic(txn.TopicName)
	if !exists {
		return nil, errors.Join(errors.New("it has no "+txn.TopicName+" yet"), err)
	}
	byBroker := map[int32][]txn.ForeignCommit{}
	for _, c := range commits {
		broker := topic.Partitions[protocol.CoordinatorPartition(c.ID, int32(len(topic.Partitions)))].Leader
		byBroker[broker] = append(byBroker[broker], c)
	}
	failed = eachBroker(t, slices.Sorted(maps.Keys(byBroker)), func(t *serial.Task, broker int32) error {
		for _, run := range chunks(byBroker[broker], chunkBytes, func(c txn.ForeignCommit) int { return entryBytes + len(c.ID) }) {
			resp, err := m.askBroker(t, broker, &NodeRequest{Commits: run})
			if err != nil {
				return fmt.Errorf("a coordinator is not available: %w", err)
			}
			for _, code := range resp.Commits {
				switch code {
				case protocol.None:
				case protocol.InvalidRequest, protocol.UnsupportedVersion, protocol.PolicyViolation:
					refused = fmt.Errorf("a coordinator here responds with %s", code)
				default:
					return fmt.Errorf("a coordinator responds with %s", code)
				}
			}
		}
		return nil
	})
	return refused, failed
}

// storeCommits is a broker's part of sendCommits.
func (m *Manager) storeCommits(t *serial.Task, commits []txn.ForeignCommit) []protocol.ErrorCode {
	return askCoordinators(t, m, commits, m.cfg.Transactions.StoreForeign, func(code protocol.ErrorCode) protocol.ErrorCode { return code })
}
