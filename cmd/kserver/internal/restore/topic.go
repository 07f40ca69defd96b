package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// RestoreTopic restores a deleted topic, given its name or id, into the cluster that owns the bucket. If an
// earlier call has created the topic, it finishes that restore. The report may be set in spite of an error.
func (r *Restorer) RestoreTopic(ctx context.Context, nameOrID string) (*Report, error) {
	existing, m, err := r.inspectOwner(ctx)
	if err != nil {
		return nil, err
	}
	report := &Report{}
	t, err := r.chooseDeleted(ctx, m, nameOrID, existing, report)
	if err != nil {
		return report, err
	}
	report.Topics = []*Topic{t}
	if existing[t.Name] == t.ID {
		return report, r.resume(ctx, t, report)
	}
	if err := r.loadStored(ctx, &Report{Topics: report.Topics}); err != nil { // its warnings come again
		return nil, err
	}
	notes, err := r.awaitDeletion(ctx, t, report)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(t.Stored, func(s *backup.Stored) bool { return s != nil }) {
		return nil, fmt.Errorf("the bucket has no records of the topic %s", t.Name)
	}
	if slices.ContainsFunc(t.Stored, func(s *backup.Stored) bool { return s != nil && !s.Snapshot && s.KeptFrom < s.Start }) {
		report.warnf("the bucket also has records that were deleted before the topic was: only --as NAME brings those back")
	}
	if err := checkNames(report.Topics, existing); err != nil {
		return nil, fmt.Errorf("%w\nor keep that topic, and restore the deleted one beside it with --as NAME", err)
	}
	if err := r.validate(ctx, t.request()); err != nil {
		return nil, err
	}
	if _, err := r.checkBrokers(ctx); err != nil {
		return nil, err
	}
	if r.DryRun {
		return report, nil
	}
	if err := backup.Hold(ctx, r.Store, t.Topic, time.Now()); err != nil {
		return nil, fmt.Errorf("topic %s: %w", t.Name, err)
	}
	if t.Name == protocol.SchemasTopic {
		if err := r.reserveSchemaIDs(ctx, m.Image, t.ID, report); err != nil {
			return nil, err
		}
	}
	if err := r.create(ctx, t.request(), report); err != nil {
		return nil, err
	}
	return report, r.finish(ctx, t, notes, report)
}

// inspectOwner returns the topics of the cluster and the backup of its metadata. It fails if the backup is another cluster's.
func (r *Restorer) inspectOwner(ctx context.Context) (map[string]metadata.UUID, *backup.Metadata, error) {
	target, err := r.inspect(ctx)
	if err != nil {
		return nil, nil, err
	}
	m, err := r.loadMetadata(ctx)
	if err != nil {
		return nil, nil, err
	}
	if m.Cluster != target.Identity {
		return nil, nil, fmt.Errorf("the bucket holds the backup of the cluster %s, and this is %s: use kserver restore cluster",
			m.Cluster, target.Identity)
	}
	return target.topics, m, nil
}

// resume finishes the restore of a topic that exists. Only such a topic still has the notes of its deletion.
func (r *Restorer) resume(ctx context.Context, t *Topic, report *Report) error {
	notes, deleted := backup.DeletionNotes{}, t.Topic
	deleted.LeaderEpoch -= backup.EpochMargin // the metadata may already have the restored topic
	if err := notes.Refresh(ctx, r.Store, deleted); err != nil {
		return err
	}
	if len(notes) == 0 {
		return fmt.Errorf("the topic %s exists: there is nothing to restore under that name; --as NAME restores its backup beside it", t.Name)
	}
	if err := r.loadStored(ctx, report); err != nil {
		return err
	}
	created, err := r.send(ctx, "topic "+t.Name, operations.Restore{Topic: t.request(), ValidateOnly: true})
	if err != nil {
		return err
	}
	for i, end := range created.Ends { // newer records have the offsets of lost ones
		if i < len(t.Stored) && t.Stored[i] != nil {
			t.Stored[i].End = end
		}
	}
	if r.DryRun {
		return nil
	}
	return r.finish(ctx, t, notes, report)
}

// finish restores the group offsets of a topic that has been created, and waits until it is served.
func (r *Restorer) finish(ctx context.Context, t *Topic, notes backup.DeletionNotes, report *Report) error {
	complete := r.restoreSavedOffsets(ctx, t, notes, report)
	if err := r.awaitServed(ctx, report.Topics); err != nil || !complete {
		return err
	}
	if err := notes.Delete(ctx, r.Store); err != nil {
		report.warnf("cannot delete the notes of the deletion from the bucket: %v", err)
	}
	return nil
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
	case existing[nameOrID] != metadata.UUID{}:
		return nil, fmt.Errorf("the backup of the metadata does not have the new topic %s yet: try again in a minute", nameOrID)
	}
	return nil, fmt.Errorf("the bucket has no deleted topic %s: kserver restore list shows what it has", nameOrID)
}

// checkNames refuses topics whose names other topics have taken.
func checkNames(topics []*Topic, existing map[string]metadata.UUID) error {
	var taken []string
	for _, t := range topics {
		if id, ok := existing[t.Name]; ok && id != t.ID {
			taken = append(taken, t.Name)
		}
	}
	if len(taken) > 0 {
		return fmt.Errorf("the cluster has other topics with the same names: delete %s first, and stop what creates them: clients, or topics at startup",
			strings.Join(taken, ", "))
	}
	return nil
}

// request returns what the controller needs to create the topic under its id in the bucket.
func (t *Topic) request() *operations.RestoredTopic {
	want := operations.RestoredTopic{
		Name: t.Name, ID: t.ID.String(), Configs: maps.Clone(t.Configs), ReplicationFactor: t.ReplicationFactor, LeaderEpoch: t.LeaderEpoch,
		CopyOf: t.CopyOf,
	}
	// These name the old brokers.
	delete(want.Configs, "leader.replication.throttled.replicas")
	delete(want.Configs, "follower.replication.throttled.replicas")
	for i, s := range t.Stored {
		if want.Ends = append(want.Ends, t.End(int32(i))); s != nil {
			want.LeaderEpoch = max(want.LeaderEpoch, s.LeaderEpoch)
		}
		if t.point != nil {
			want.Marks, want.Commits = append(want.Marks, t.markOf(int32(i))), t.point.Commits
		}
	}
	want.Ends = want.Ends[:len(want.Ends)-int(t.added)]
	if t.point != nil { // with these marks, such partitions begin empty if they are added again
		want.Marks = append(want.Marks, make([]operations.Mark, t.leftOut)...)
	}
	want.LeaderEpoch += backup.EpochMargin
	return &want
}

// markOf returns the state to which a partition returns. A copy has more than its point: the records that were deleted before.
func (t *Topic) markOf(partition int32) operations.Mark {
	if s := t.Stored[partition]; t.CopyOf != "" && s != nil && !s.Snapshot {
		return operations.Mark{Start: s.Start, End: s.End, LastEpoch: s.LastEpoch}
	}
	return t.point.Mark(manifest.Partition{TopicID: t.ID, Index: partition})
}

// validate asks the controller whether it would create a topic.
func (r *Restorer) validate(ctx context.Context, t *operations.RestoredTopic) error {
	before, err := r.send(ctx, "topic "+t.Name, operations.Restore{Topic: t, ValidateOnly: true})
	if t.Marks != nil && errors.Is(err, kerr.InvalidRequest) {
		return fmt.Errorf("%w\na restore to the recovery point needs this release on all nodes", err)
	}
	if err == nil && t.Marks != nil && before.Ends != nil && !slices.Equal(before.Ends, t.Ends) {
		return fmt.Errorf("an earlier attempt has restored the topic %s to another end: go on with its --newest or --at, "+
			"or start the cluster again on empty disks", t.Name)
	}
	return err
}

// create creates a topic, unless the cluster has it.
func (r *Restorer) create(ctx context.Context, t *operations.RestoredTopic, report *Report) error {
	result, err := r.send(ctx, "topic "+t.Name, operations.Restore{Topic: t})
	for _, change := range result.Changes {
		report.warnf("topic %s: %s", t.Name, change)
	}
	return err
}
