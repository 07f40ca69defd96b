package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
)

func newAbortHangingCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "abort-hanging [TOPIC...]",
		Short: "Find and abort transactions that no coordinator will end",
		Long: `Find the hanging transactions of the given topics, or of all, and abort them. Such a transaction is open on a partition, but
its coordinator does not know that, so consumers with read_committed wait forever. --dry-run only lists them.

The command aborts nothing unless every coordinator responds, and ACLs hide no transactional id from you. It needs Read on the
topics, Describe on __transaction_state and on all transactional ids, and Describe and Alter on the cluster.`,
		Example:           "  kserver transaction abort-hanging --dry-run\n  kserver transaction abort-hanging orders",
		ValidArgsFunction: c.topicNames(0),
	}
	dryRun := dryRunFlag(cmd)
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, topics []string) error {
		hanging, err := findHanging(ctx, s.cluster, topics)
		if err != nil {
			return err
		}
		if len(hanging) == 0 {
			s.out.note("no transaction hangs")
		}
		plan := command.Plan{}
		var failures tally
		for _, p := range hanging {
			name, done := fmt.Sprintf("of producer %d in %s/%d", p.ProducerID, p.Topic, p.Partition), "aborted"
			if *dryRun {
				done = "could be aborted"
			} else if !failures.add(client.ResponseError("transaction "+name, writeAbortMarker(ctx, s.cluster, p), "")) {
				continue
			}
			part := command.NewPart("transaction", name, done)
			part.Change(fmt.Sprint("records from offset ", p.CurrentTxnStartOffset), "open", "aborted")
			plan = append(plan, part)
		}
		return errors.Join(s.out.showPlan(plan, plan), failures.err())
	})
	return cmd
}

// findHanging returns the producers whose transaction hangs on a partition. A coordinator tracks a partition from before the
// first record until after the marker. So a transaction hangs if it is open before and after all coordinators have denied it.
func findHanging(ctx context.Context, cc *clusterClient, topics []string) ([]kadm.DescribedProducer, error) {
	const doing = "finding hanging transactions"
	if err := cc.need(ctx, doing, kmsg.DescribeProducers, kmsg.ListTransactions, kmsg.DescribeTransactions); err != nil {
		return nil, err
	}
	acls, err := cc.describeACLs(ctx, new(aclFlags).describe())
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return nil, err
	}
	if len(topics) == 0 {
		var hidden tally
		if err := errors.Join(cc.findHiddenTopics(ctx, acls, []string{""}, &hidden), hidden.err()); err != nil {
			return nil, fmt.Errorf("name the topics to search: %w", err)
		}
	}
	before, err := openTransactions(ctx, cc, topics)
	if err != nil || len(before) == 0 {
		return nil, err
	}
	known, err := askCoordinators(ctx, cc, before, acls)
	if err != nil {
		return nil, err
	}
	after, err := openTransactions(ctx, cc, topics)
	return slices.DeleteFunc(after, func(p kadm.DescribedProducer) bool {
		return !slices.Contains(before, p) || known[p.ProducerID].Lookup(p.Topic, p.Partition)
	}), err
}

// openTransactions returns the producers that have an open transaction, once for each partition.
func openTransactions(ctx context.Context, cc *clusterClient, topics []string) ([]kadm.DescribedProducer, error) {
	details, err := cc.topics(ctx, topics...)
	if err != nil || len(details) == 0 {
		return nil, err
	}
	described, err := cc.adm.DescribeProducers(ctx, details.TopicsSet())
	if err != nil {
		return nil, err
	}
	var failures tally
	for _, p := range described.SortedPartitions() {
		failures.add(client.ResponseError(fmt.Sprintf("%s/%d", p.Topic, p.Partition), p.Err, p.ErrMessage))
	}
	open := slices.DeleteFunc(described.SortedProducers(), func(p kadm.DescribedProducer) bool { return p.CurrentTxnStartOffset < 0 })
	return open, failures.err()
}

// askCoordinators returns, by producer id, the partitions on which the coordinators will end a transaction.
func askCoordinators(
	ctx context.Context, cc *clusterClient, open []kadm.DescribedProducer, acls []aclLine,
) (map[int64]kadm.TopicsSet, error) {
	epochs, err := coordinatorEpochs(ctx, cc)
	if err != nil {
		return nil, err
	}
	if len(epochs) > 0 {
		// A list silently omits hidden ids, and those of a coordinator that is down. A request for one id fails in both cases.
		probes, err := probeTransactionalIDs(int32(len(epochs)), acls)
		if err == nil {
			_, err = describeTransactions(ctx, cc, probes)
		}
		if err != nil {
			return nil, err
		}
	}
	var producerIDs []int64
	for _, p := range open {
		producerIDs = append(producerIDs, p.ProducerID)
	}
	listed, err := cc.adm.ListTransactions(ctx, producerIDs, nil)
	if err != nil {
		return nil, err
	}
	known, err := describeTransactions(ctx, cc, listed.TransactionalIDs())
	if err != nil {
		return nil, err
	}
	now, err := coordinatorEpochs(ctx, cc)
	if err == nil && !maps.Equal(now, epochs) {
		err = client.Failf(client.ExitFailed, "a transaction coordinator has changed during the search; repeat the command")
	}
	return known, err
}

// coordinatorEpochs returns the leader epochs of __transaction_state by partition. There are none if the topic does not exist.
func coordinatorEpochs(ctx context.Context, cc *clusterClient) (map[int32]int32, error) {
	const topic = client.TransactionStateTopic
	found, err := cc.topicAccess(ctx, []string{topic})
	if err != nil {
		return nil, err
	}
	epochs := make(map[int32]int32)
	for _, t := range found {
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			return nil, client.Failf(client.ExitFailed, "you need Describe on the topic %s, to see whether a coordinator changes", topic)
		}
		if t.ErrorCode != 0 && t.ErrorCode != kerr.UnknownTopicOrPartition.Code {
			return nil, brokerError("topic "+topic, t.ErrorCode, nil)
		}
		for _, p := range t.Partitions {
			epochs[p.Partition] = p.LeaderEpoch
		}
	}
	return epochs, nil
}

// probeTransactionalIDs returns the ids of probeNames, and one for each partition of __transaction_state.
func probeTransactionalIDs(partitions int32, acls []aclLine) ([]string, error) {
	probes, unnamed, err := probeNames(acls, "transactional_id")
	return append(slices.Sorted(maps.Keys(probes)), client.CoordinatorKeys(unnamed+"-", partitions)...), err
}

// describeTransactions returns the partitions of transactions by producer id. It fails unless each id's coordinator responds.
func describeTransactions(ctx context.Context, cc *clusterClient, ids []string) (map[int64]kadm.TopicsSet, error) {
	if len(ids) == 0 { // kadm would describe all
		return nil, nil
	}
	described, err := cc.adm.DescribeTransactions(ctx, ids...)
	if errors.Is(client.Cause(err), kerr.TransactionalIDAuthorizationFailed) {
		return nil, client.Failf(client.ExitFailed, "ACLs may hide open transactions from you: you need Describe on all transactional ids")
	} else if err != nil {
		return nil, err
	}
	partitions := make(map[int64]kadm.TopicsSet)
	for _, id := range ids {
		switch d, ok := described[id]; {
		case !ok:
			return nil, client.Failf(client.ExitFailed, "no coordinator has described the transactional id %s", id)
		case d.Err == nil:
			partitions[d.ProducerID] = d.Topics
		case !errors.Is(d.Err, kerr.TransactionalIDNotFound):
			return nil, client.ResponseError("transaction "+id, d.Err, "")
		}
	}
	return partitions, nil
}

// writeAbortMarker aborts a producer's transaction on one partition, with the coordinator epoch that the partition last saw.
func writeAbortMarker(ctx context.Context, cc *clusterClient, p kadm.DescribedProducer) error {
	marker := kadm.TxnMarkers{ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, CoordinatorEpoch: max(p.CoordinatorEpoch, 0)}
	marker.Topics.Add(p.Topic, p.Partition)
	written, err := cc.adm.WriteTxnMarkers(ctx, marker)
	if err != nil {
		return client.Cause(err)
	}
	result, ok := written[p.ProducerID].Topics[p.Topic].Partitions[p.Partition]
	if !ok {
		return errors.New("the leader has not confirmed the marker")
	}
	return result.Err
}
