package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/scenario"
)

// setUpTimeout bounds what happens before the load: creating the topics, and waiting for their leaders. Each partition adds partitionTime.
const setUpTimeout, partitionTime = 60 * time.Second, 20 * time.Millisecond

// partitionsAtOnce limits the partitions of one request that creates several topics. Kafka refuses 10,000.
const partitionsAtOnce = 1000

// leaderPoll is the interval between checks of a topic that has no leaders yet.
const leaderPoll = 50 * time.Millisecond

// target is the cluster and the topics, ready to be loaded.
type target struct {
	*connection
	topics   []string
	leaders  []map[int32]string // of each topic's partitions
	endpoint report.Endpoint

	temporary, groups []string // close deletes these topics and groups
	fewerReplicas     bool     // some topics have fewer replicas than their recorded traffic, for lack of brokers
	remoteBrokers     hosts
}

// topicSet describes topics that are created alike.
type topicSet struct {
	names                []string
	partitions, replicas int
	config               map[string]string
}

// topicSets returns the topics of recorded traffic, or else those of the flags.
func (w *Workload) topicSets() (sets []topicSet) {
	if w.Traffic == nil {
		return []topicSet{{scenario.TopicNames(w.Topic, w.Topics), w.Partitions, w.Replication, w.TopicConfig}}
	}
	for i, t := range w.Traffic {
		sets = append(sets, topicSet{scenario.TopicNames(fmt.Sprint(w.Topic, "-", i), t.Count), t.Partitions, cmp.Or(t.Replicas, -1), t.Config})
	}
	return sets
}

// openTarget connects, creates the topics that are absent and checks the others, and waits until all partitions have leaders.
func openTarget(ctx context.Context, o *commonOptions) (*target, error) {
	c, err := connect(ctx, o)
	if err != nil {
		return nil, err
	}
	t, timeout := &target{connection: c}, setUpTimeout
	for _, set := range o.topicSets() {
		t.topics, timeout = append(t.topics, set.names...), timeout+time.Duration(len(set.names)*set.partitions)*partitionTime
	}
	limited, cancel := context.WithTimeout(ctx, max(timeout, o.Timeout))
	defer cancel()
	if err := t.open(limited, o); err != nil {
		t.close()
		return nil, cmp.Or(ctx.Err(), err)
	}
	return t, nil
}

func (t *target) open(ctx context.Context, o *commonOptions) error {
	t.endpoint = report.Endpoint{Bootstrap: o.Bootstrap, Topic: o.Topic}
	if err := t.describe(ctx, &t.endpoint); err != nil {
		return fmt.Errorf("connect to %s: %w", o.Where(), err)
	}
	if id := t.endpoint.ClusterID; o.wantCluster != "" && id != o.wantCluster { // through localhost, or a file of this host
		return fmt.Errorf("from there, the same address leads to the cluster %s instead of %s", id, o.wantCluster)
	}
	for _, set := range o.topicSets() {
		if o.Traffic != nil && !o.ExactReplicas && set.replicas > t.endpoint.Brokers {
			set.replicas, t.fewerReplicas = t.endpoint.Brokers, true
		}
		for names := range slices.Chunk(set.names, max(1, partitionsAtOnce/max(set.partitions, 1))) {
			if err := t.create(ctx, set, names, o.Temporary); err != nil {
				return fmt.Errorf("topic %s: %w", o.Topic, client.Cause(err))
			}
		}
	}
	if err := t.awaitLeaders(ctx); err != nil {
		return fmt.Errorf("find the leaders of topic %s: %w", o.Topic, err)
	}
	leaders := t.leaders
	for _, set := range o.topicSets() {
		for i, name := range set.names {
			if have := len(leaders[i]); o.ExactPartitions && set.partitions > 0 && have != set.partitions {
				return fmt.Errorf("topic %s exists with %d partitions, not %d; leave out --partitions, or give another --topic",
					name, have, set.partitions)
			}
		}
		leaders = leaders[len(set.names):]
	}
	t.endpoint.Partitions, t.endpoint.Topics = len(t.leaders[0]), len(t.topics)
	return t.readConfigs(ctx, o)
}

// create creates those of some topics of a set that do not exist.
func (t *target) create(ctx context.Context, set topicSet, names []string, temporary bool) error {
	md, err := t.admin.Metadata(ctx, names...)
	if err != nil {
		return err
	}
	var missing []string
	for _, name := range names {
		if td, ok := md.Topics[name]; !ok || errors.Is(td.Err, kerr.UnknownTopicOrPartition) {
			missing = append(missing, name)
		} else if td.Err != nil && !kerr.IsRetriable(td.Err) {
			return td.Err
		}
	}
	if len(missing) == 0 {
		return nil
	}
	if set.partitions == 0 {
		return errors.New("the topic does not exist")
	}
	configs := make(map[string]*string, len(set.config))
	for k, v := range set.config {
		configs[k] = &v
	}
	// An interruption waits for the response. Otherwise the deletion could overtake the creation.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), setUpTimeout)
	defer cancel()
	created, err := t.admin.CreateTopics(ctx, int32(set.partitions), int16(set.replicas), configs, missing...)
	for _, name := range missing {
		r := created[name]
		exists := errors.Is(r.Err, kerr.TopicAlreadyExists) // another process was faster, or the request was repeated
		if temporary && (r.Err == nil || exists || kerr.IsRetriable(r.Err)) {
			t.temporary = append(t.temporary, name) // nobody else has this random name
		}
		if !exists {
			err = cmp.Or(err, client.ResponseError("cannot create it", r.Err, r.ErrMessage))
		}
	}
	return err
}

// readConfigs finds out what the topics guarantee. It rejects a topic whose configuration differs from
// --topic-config, because the results would be mislabelled.
func (t *target) readConfigs(ctx context.Context, o *commonOptions) error {
	resources, err := t.admin.DescribeTopicConfigs(ctx, t.topics...)
	for _, name := range t.topics {
		r, missing := resources.On(name, nil)
		if err := cmp.Or(err, missing, r.Err); err != nil {
			if len(o.TopicConfig) == 0 || slices.Contains(t.temporary, name) {
				continue // the durability stays unknown
			}
			return fmt.Errorf("describe the configuration of topic %s: %w", name, err)
		}
		values := make(map[string]string, len(r.Configs))
		for _, c := range r.Configs {
			if c.Value != nil {
				values[c.Key] = *c.Value
			}
		}
		if err := differing(values, o.TopicConfig); err != nil && !slices.Contains(t.temporary, name) {
			return fmt.Errorf("topic %s: %w", name, err)
		}
		if name == t.topics[0] {
			t.endpoint.Durability = durability(values)
			t.endpoint.MinInSync, _ = strconv.Atoi(values["min.insync.replicas"]) // 0 is unknown
		}
	}
	return nil
}

// durability says where an acknowledged record is. kserver and Redpanda have write.caching, and Apache Kafka has only flush.messages.
func durability(config map[string]string) string {
	switch caching, messages := config["write.caching"], config["flush.messages"]; {
	case caching == "false" || caching == "disabled" || messages == "1":
		return report.Synced
	case caching == "true" || messages != "":
		return report.Cached
	}
	return ""
}

// differing returns an error that names the settings that differ from the wanted values, or nil.
func differing(have, want map[string]string) error {
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(want)) {
		if v, ok := have[key]; !ok {
			errs = append(errs, fmt.Errorf("the topic exists without %s, expected the value %s", key, want[key]))
		} else if v != want[key] {
			errs = append(errs, fmt.Errorf("the topic exists with %s=%s, not %s", key, v, want[key]))
		}
	}
	return errors.Join(errs...)
}

// awaitLeaders waits until the leader of every partition responds. It returns the last cause when ctx ends, or
// when connections have failed for the whole timeout.
func (t *target) awaitLeaders(ctx context.Context) (cause error) {
	for reached := time.Now(); ; {
		leaders, replicas, err := t.findLeaders(ctx, t.topics...)
		if err == nil { // the metadata can name a leader that has not created its log yet
			t.leaders, t.endpoint.Replicas = leaders, replicas
			_, err = t.ends(ctx)
		}
		if err == nil {
			return nil
		}
		if cause == nil || ctx.Err() == nil {
			cause = client.Explain(client.Cause(err))
		}
		if _, unreachable := client.DialFailure(cause); !unreachable {
			reached = time.Now()
		} else if time.Since(reached) > t.timeout {
			return cause
		}
		if pace.Sleep(ctx, leaderPoll) != nil {
			return cause
		}
	}
}

// findLeaders returns the addresses of the leaders of some topics, and the replicas of the first. It is safe for concurrent use.
func (c *connection) findLeaders(ctx context.Context, topics ...string) (all []map[int32]string, replicas int, _ error) {
	md, err := c.admin.Metadata(ctx, topics...)
	if err != nil {
		return nil, 0, err
	}
	addrs := make(map[int32]string, len(md.Brokers))
	for _, b := range md.Brokers {
		addrs[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	for _, name := range topics {
		td := md.Topics[name]
		if td.Err != nil || len(td.Partitions) == 0 {
			return nil, 0, cmp.Or[error](td.Err, kerr.UnknownTopicOrPartition)
		}
		leaders := make(map[int32]string, len(td.Partitions))
		for id, p := range td.Partitions {
			if leaders[id] = addrs[p.Leader]; p.Err != nil || leaders[id] == "" {
				return nil, 0, fmt.Errorf("partition %d: %w", id, cmp.Or[error](p.Err, kerr.LeaderNotAvailable))
			}
		}
		all = append(all, leaders)
	}
	return all, md.Topics[topics[0]].Partitions.NumReplicas(), nil
}

// ends returns the next offset of every partition, for each topic.
func (t *target) ends(ctx context.Context) ([]map[int32]int64, error) {
	return t.offsets(ctx, t.admin.ListEndOffsets)
}

// records returns the sum of the end offsets of some topics.
func (t *target) records(ctx context.Context, topics []string) (sum int64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, setUpTimeout)
	defer cancel()
	listed, err := t.admin.ListEndOffsets(ctx, topics...)
	listed.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	return sum, cmp.Or(err, listed.Error())
}

func (t *target) offsets(ctx context.Context, list func(context.Context, ...string) (kadm.ListedOffsets, error)) (
	all []map[int32]int64, _ error,
) {
	ctx, cancel := context.WithTimeout(ctx, setUpTimeout)
	defer cancel()
	listed, err := list(ctx, t.topics...)
	if err = cmp.Or(err, listed.Error()); err != nil {
		return nil, fmt.Errorf("offsets of topic %s: %w", t.endpoint.Topic, err)
	}
	for i, name := range t.topics {
		offsets := make(map[int32]int64, len(t.leaders[i]))
		for id := range t.leaders[i] {
			o, ok := listed.Lookup(name, id)
			if !ok {
				return nil, fmt.Errorf("offsets of topic %s: partition %d is missing from the response", name, id)
			}
			offsets[id] = o.Offset
		}
		all = append(all, offsets)
	}
	return all, nil
}

// close deletes what is temporary, and disconnects.
func (t *target) close() {
	defer t.connection.close()
	t.remoteBrokers.close()
	t.deleteTopics(t.temporary...)
	t.deleteGroups(t.groups...)
}
