package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol"
)

// restoreOffsets commits the offsets of the backup, one partition of __consumer_offsets at a time.
func (r *Restorer) restoreOffsets(ctx context.Context, image *metadata.MetadataImage, report *Report) error {
	offsets, ok := image.Topic(protocol.ConsumerOffsetsTopic)
	if !ok {
		return nil
	}
	topics := make(map[string]*Topic, len(report.Topics))
	for _, t := range report.Topics {
		topics[t.Name] = t
	}
	for i := range offsets.Partitions {
		a, err := backup.LoadSnapshot(ctx, r.Store, manifest.Partition{TopicID: offsets.ID, Index: int32(i)})
		if errors.Is(err, objstore.ErrNotFound) { // no group has used the partition
			continue
		}
		var commits []backup.Commit
		if err == nil {
			commits, err = a.Commits(ctx, r.Store)
		}
		if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, manifest.ErrCorrupt) {
			report.warnf("the offsets of the groups in partition %d of %s are lost: %v", i, offsets.Name, err)
			continue
		}
		if err != nil {
			return err
		}
		groups := cutOffsets(commits, topics, report)
		for _, group := range slices.Sorted(maps.Keys(groups)) {
			if err := r.commit(ctx, group, groups[group], report); err != nil {
				return fmt.Errorf("group %s: %w", group, err)
			}
			report.Groups++
		}
	}
	return nil
}

// cutOffsets returns the offsets in the restored topics by group. None is after the end of its partition:
// the group would skip the new records that get these offsets.
func cutOffsets(commits []backup.Commit, topics map[string]*Topic, report *Report) map[string]kadm.Offsets {
	groups := map[string]kadm.Offsets{}
	for _, c := range commits {
		t := topics[c.Topic]
		if t == nil || c.Partition < 0 || c.Partition >= t.Partitions || c.TopicID != [16]byte{} && c.TopicID != t.ID {
			continue
		}
		if c.Offset > t.End(c.Partition) {
			c.Offset = t.End(c.Partition)
			report.OffsetsCut++
		}
		offsets := groups[c.Group]
		offsets.Add(kadm.Offset{Topic: c.Topic, Partition: c.Partition, At: c.Offset, LeaderEpoch: -1, Metadata: c.Metadata})
		groups[c.Group] = offsets
	}
	return groups
}

// commit commits the offsets for which a group has none yet.
func (r *Restorer) commit(ctx context.Context, group string, offsets kadm.Offsets, report *Report) error {
	admin := kadm.NewClient(r.Client)
	current, err := ask(ctx, r, func(ctx context.Context) (kadm.OffsetResponses, error) { return admin.FetchOffsets(ctx, group) })
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return err
	}
	current.Each(func(o kadm.OffsetResponse) {
		if want, ok := offsets.Lookup(o.Topic, o.Partition); ok && o.Err == nil && o.At >= 0 {
			if offsets.Delete(o.Topic, o.Partition); o.At != want.At {
				report.warnf("group %s keeps its offset %d in %s-%d; the backup has %d", group, o.At, o.Topic, o.Partition, want.At)
			}
		}
	})
	for _, topic := range slices.Sorted(maps.Keys(offsets)) {
		_, err := ask(ctx, r, func(ctx context.Context) (none struct{}, _ error) {
			return none, commitWhenKnown(ctx, admin, group, kadm.Offsets{topic: offsets[topic]})
		})
		if errors.Is(err, kerr.UnknownMemberID) {
			return errors.New("it has members: stop its consumers, and repeat the restore")
		}
		if errors.Is(err, kerr.OffsetMetadataTooLarge) {
			return errors.New("its metadata is too large: raise offset.metadata.max.bytes, and repeat the restore")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// commitWhenKnown retries while the coordinator has not yet heard of the new topic.
func commitWhenKnown(ctx context.Context, admin *kadm.Client, group string, offsets kadm.Offsets) error {
	for {
		err := admin.CommitAllOffsets(ctx, group, offsets)
		if !kerr.IsRetriable(err) || sleep(ctx, retryPause) != nil {
			return err
		}
	}
}
