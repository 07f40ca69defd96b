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
// and prevents nothing, because few applications need it.

// withoutCommits is the way out for an application whose commit is not carried.
const withoutCommits = "a Flink job with an exactly-once sink needs an idle checkpoint before its savepoint, or a new uid for the sink"

var (
	errPartial      = errors.New("only a promotion of all the source's topics at once copies them")
	errHiddenTopics = errors.New("the source may hide topics from the link's user, which needs Describe on all")
)

func commitsNotCarried(why string) operations.Reason {
	return operations.Reason{Reason: "completed transactions (" + why + "): " + withoutCommits}
}

// checkWhole fails unless a snapshot has all topics that applications may write to at the source. A completed transaction does not list
// its partitions. And a producer that stays there may begin another one in the same epoch, which its earlier commit would confirm.
func (l *link) checkWhole(t *serial.Task, s *snapshot) error {
	const anyTopic = "kserver.link.any.topic"
	c, err := l.source.catalog(t, nil, false)
	if err != nil {
		return err
	}
	for name, topic := range c.topics {
		internal := topic.internal || protocol.IsInternalTopic(name) || name == protocol.SchemasTopic
		if s.mirrors[name] == nil && !internal && !providerTopics().MatchString(name) {
			return errPartial
		}
	}
	if c, err = l.source.catalog(t, []string{anyTopic}, false); err != nil {
		return err
	}
	if _, err := c.topic(anyTopic, metadata.UUID{}); !errors.Is(err, errTopicDeleted) { // a list silently leaves out the hidden ones
		return errHiddenTopics
	}
	return nil
}

// sendCommits passes commits to the local transaction coordinators.
func (m *Manager) sendCommits(t *serial.Task, commits []txn.ForeignCommit) error {
	if len(commits) == 0 {
		return nil
	}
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
