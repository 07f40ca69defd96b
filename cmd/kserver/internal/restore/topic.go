package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/protocol/operations"
)

// epochMargin is added to the last known leader epoch. Clients may have seen later elections than the
// bucket has, and they ignore a leader with a lower epoch.
const epochMargin = 1000

// RestoreTopic restores a deleted topic, given its name or id, into the cluster that owns the bucket.
func (r *Restorer) RestoreTopic(ctx context.Context, nameOrID string) (*Report, error) {
	target, err := r.send(ctx, "the cluster", operations.Restore{})
	if err != nil {
		return nil, err
	}
	m, err := r.loadMetadata(ctx)
	if err != nil {
		return nil, err
	}
	if m.Cluster != target.Identity {
		return nil, fmt.Errorf("the bucket holds the backup of the cluster %s, and this is %s: use kserver restore cluster",
			m.Cluster, target.Identity)
	}
	existing, err := r.existingTopics(ctx)
	if err != nil {
		return nil, err
	}
	report := &Report{}
	// The backup still has a topic whose deletion the cluster has not yet recorded in the bucket.
	t, err := choose(append(describe(m).Topics, r.deleted(ctx, report)...), nameOrID, existing)
	if err != nil {
		return nil, errors.Join(err, warningsOf(report))
	}
	report.Topics = []*Topic{t}
	if err := r.loadStored(ctx, report.Topics); err != nil {
		return nil, err
	}
	if existing[t.Name] == t.ID {
		return nil, fmt.Errorf("the topic %s exists: there is nothing to restore", t.Name)
	}
	if !slices.ContainsFunc(t.Stored, func(s *backup.Stored) bool { return s != nil }) {
		return nil, fmt.Errorf("the bucket has no records of the topic %s", t.Name)
	}
	if err := checkNames(report.Topics, existing); err != nil {
		return nil, err
	}
	if err := backup.Hold(ctx, r.Store, t.Topic, time.Now()); err != nil {
		return nil, fmt.Errorf("topic %s: %w", t.Name, err)
	}
	return report, r.create(ctx, t, report)
}

func warningsOf(report *Report) (err error) {
	for _, warning := range report.Warnings {
		err = errors.Join(err, errors.New(warning))
	}
	return err
}

// choose returns the topic that has the given name or id. It prefers one that does not exist.
func choose(topics []*Topic, nameOrID string, existing map[string]metadata.UUID) (*Topic, error) {
	var live *Topic
	gone := map[string]*Topic{}
	for _, t := range topics {
		switch id := t.ID.String(); {
		case t.Name != nameOrID && id != nameOrID:
		case existing[t.Name] == t.ID:
			live = t
		case gone[id] == nil:
			gone[id] = t
		}
	}
	switch ids := slices.Sorted(maps.Keys(gone)); {
	case len(ids) == 1:
		return gone[ids[0]], nil
	case len(ids) > 1:
		return nil, fmt.Errorf("%d deleted topics had the name %s: give one of the ids %s instead", len(ids), nameOrID, strings.Join(ids, ", "))
	case live != nil:
		return live, nil
	}
	return nil, fmt.Errorf("the bucket has no deleted topic %s: kserver restore list shows what it has", nameOrID)
}

// existingTopics returns the ids of the cluster's topics, by name.
func (r *Restorer) existingTopics(ctx context.Context) (map[string]metadata.UUID, error) {
	topics, err := ask(ctx, r, func(ctx context.Context) (kadm.TopicDetails, error) { return kadm.NewClient(r.Client).ListTopics(ctx) })
	ids := make(map[string]metadata.UUID, len(topics))
	for name, t := range topics {
		ids[name] = metadata.UUID(t.ID)
	}
	return ids, err
}

// checkNames refuses topics whose names other topics have taken. A topic is never restored under another
// name, because other ACLs would then apply to its records.
func checkNames(topics []*Topic, existing map[string]metadata.UUID) error {
	var taken []string
	for _, t := range topics {
		if id, ok := existing[t.Name]; ok && id != t.ID {
			taken = append(taken, t.Name)
		}
	}
	if len(taken) > 0 {
		return fmt.Errorf("the cluster has other topics with the same names: delete %s first, and stop the clients that create them",
			strings.Join(taken, ", "))
	}
	return nil
}

// create creates a topic under its old id. The cluster must not have it: its leaders would be writing.
func (r *Restorer) create(ctx context.Context, t *Topic, report *Report) error {
	errs := make([]error, t.Partitions)
	eachPartition([]*Topic{t}, func(_ int, p manifest.Partition) {
		if s := t.Stored[p.Index]; s != nil && !s.Snapshot {
			errs[p.Index] = backup.AbortOpen(ctx, r.Store, p)
		}
	})
	if err := cmp.Or(errs...); err != nil {
		return fmt.Errorf("topic %s: %w", t.Name, err)
	}
	want := operations.RestoredTopic{
		Name: t.Name, ID: t.ID.String(), Configs: maps.Clone(t.Configs), ReplicationFactor: t.ReplicationFactor, LeaderEpoch: t.LeaderEpoch,
	}
	// These name the old brokers.
	delete(want.Configs, "leader.replication.throttled.replicas")
	delete(want.Configs, "follower.replication.throttled.replicas")
	for i, s := range t.Stored {
		if want.Ends = append(want.Ends, t.End(int32(i))); s != nil {
			want.LeaderEpoch = max(want.LeaderEpoch, s.LeaderEpoch)
		}
	}
	want.LeaderEpoch += epochMargin
	result, err := r.send(ctx, "topic "+t.Name, operations.Restore{Topic: &want})
	for _, change := range result.Changes {
		report.warnf("topic %s: %s", t.Name, change)
	}
	return err
}

func (r *Restorer) send(ctx context.Context, subject string, what operations.Restore) (operations.Restored, error) {
	return ask(ctx, r, func(ctx context.Context) (operations.Restored, error) {
		return client.Restore(ctx, r.Client, subject, what)
	})
}
