package migrate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/cluster/metadata"
	"kserver/protocol/operations"
)

const tieredKey = "remote.storage.enable"

// readPartitions finds the partitions that are not in sync, and what stopping each broker would do to them.
func (s *survey) readPartitions(ctx context.Context) error {
	m, err := kadm.NewClient(s.cl).Metadata(ctx)
	if err != nil {
		return err
	}
	s.topics = m.Topics
	status, err := client.BrokerStatus(ctx, s.cl, m)
	if err != nil {
		return err
	}
	s.Unchecked = append(s.Unchecked, status.Health.Unchecked...)
	for _, b := range status.Nodes {
		n := s.node(b.ID)
		if !n.Broker || b.AsBroker != operations.RoleUp { // fenced, or unfenced since the brokers were probed
			n.Broker, n.Answer = true, Down
		}
		n.StopRisks, n.StopWarnings = b.StopRisks, b.StopWarnings
	}
	h := &status.Health
	if h.Offline.Total > 0 {
		s.Problems = append(s.Problems, fmt.Sprintf("offline partitions: %d", h.Offline.Total))
	}
	if h.UnderReplicated.Total > 0 {
		s.Problems = append(s.Problems, fmt.Sprintf("under-replicated partitions: %d", h.UnderReplicated.Total))
	}
	if len(s.answering()) == 0 {
		return errNoBroker
	}
	s.findHiddenTopics(ctx)
	s.findTieredTopics(ctx)
	return nil
}

// findHiddenTopics compares the brokers' directories with the metadata, which silently omits the topics that the
// user may not describe.
func (s *survey) findHiddenTopics(ctx context.Context) {
	brokers := s.answering()
	responses := make([]*kmsg.DescribeLogDirsResponse, len(brokers))
	var asking sync.WaitGroup
	for i, id := range brokers {
		asking.Go(func() { responses[i], _ = kmsg.NewPtrDescribeLogDirsRequest().RequestWith(ctx, s.broker(id)) })
	}
	asking.Wait()
	hidden := map[string]bool{}
	var silent []int32
	for i, resp := range responses {
		if resp == nil || resp.ErrorCode != 0 {
			silent = append(silent, brokers[i])
			continue
		}
		for _, dir := range resp.Dirs {
			for _, t := range dir.Topics {
				if len(t.Partitions) > 0 && !s.topics.Has(t.Topic) {
					hidden[t.Topic] = true
				}
			}
		}
	}
	if slices.Sort(silent); len(silent) > 0 {
		s.Problems = append(s.Problems, "the log directories of "+named("broker", silent)+" cannot be read")
	}
	if len(hidden) > 0 {
		s.Problems = append(s.Problems, fmt.Sprintf("topics that this user may not describe, or that are being created or deleted: %d", len(hidden)))
	}
}

// findTieredTopics finds the topics in Kafka's tiered storage. At the level that kserver's own needs, no Kafka is left
// that could have any.
func (s *survey) findTieredTopics(ctx context.Context) {
	if s.Features[metadata.KServerFeature] >= metadata.OwnFeaturesLevel {
		return
	}
	described, failed := describe(ctx, s.broker(s.describer()), kmsg.ConfigResourceTypeTopic, s.topics.Names(), []string{tieredKey})
	var tiered []string
	for _, topic := range slices.Sorted(maps.Keys(described)) {
		if valueOf(described[topic], tieredKey) == "true" {
			tiered = append(tiered, topic)
		}
	}
	if len(tiered) > 0 {
		s.Blockers = append(s.Blockers, "kserver cannot read the records in Kafka's tiered storage ("+named("topic", tiered)+"): "+
			"copy them to topics without it first. Turning tiered storage off deletes the remote records")
	}
	if len(failed) > 0 {
		s.Unchecked = append(s.Unchecked, "tiered storage of "+named("topic", slices.Sorted(maps.Keys(failed)))+": the settings cannot be read")
	}
}
