package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/cluster/configs"
	"kserver/cluster/tier/backup"
	"kserver/internal/clock"
)

// Rewound is an offset that a restore has moved back, so that the group processes the records up to Newest again.
type Rewound struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Newest    int64  `json:"newest"`
}

// restoreOffsets commits the offsets of the recovery point. The topics may lack what a group has written since then, so a
// group that had no offset then starts at the beginning of the partition.
func (r *Restorer) restoreOffsets(ctx context.Context, stored *storedOffsets, report *Report) error {
	safe := stored.safe
	report.OffsetsAsOf = stored.asOf()
	switch {
	case r.NewestOffsets:
		safe = stored.newest
	case !report.OffsetsAsOf.IsZero():
	case stored.earlierRelease && len(stored.newest) > 0:
		safe = stored.newest
		report.warnf("an earlier release wrote the group offsets, so they may be newer than the records. Before you start an application " +
			"that writes to this cluster, move its group back with kserver group reset-offsets, to before the UNTIL of its output")
	}
	for _, t := range report.Topics {
		if configs.Tiered(t.Configs) && configs.ProtectionOf(t.Configs, false) != configs.Protected && len(safe) > 0 {
			report.warnf("topic %s: its uploads were disabled, so no group repeats the work that it lacks", t.Name)
		}
	}
	groups := safeOffsets(stored.newest, safe, report)
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		if err := r.commit(ctx, group, groups[group], report); errors.Is(err, errHasMembers) {
			return fmt.Errorf("group %s: %w: stop its consumers, and repeat the restore", group, err)
		} else if err != nil {
			return fmt.Errorf("group %s: %w", group, err)
		}
		report.Groups++
	}
	slices.SortFunc(report.Rewound, func(a, b Rewound) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return nil
}

// commitKey identifies an offset of a group.
type commitKey struct {
	group     string
	topic     *Topic
	partition int32
}

// restoredCommits returns the commits that are in restored partitions.
func restoredCommits(commits []backup.Commit, restored []*Topic) map[commitKey]backup.Commit {
	topics, byKey := make(map[string]*Topic, len(restored)), map[commitKey]backup.Commit{}
	for _, t := range restored {
		topics[t.Name] = t
	}
	for _, c := range commits {
		if t := topics[c.Topic]; t != nil && c.Partition >= 0 && c.Partition < t.Partitions && (c.TopicID == [16]byte{} || c.TopicID == t.ID) {
			byKey[commitKey{c.Group, t, c.Partition}] = c
		}
	}
	return byKey
}

// safeOffsets returns the offsets to commit. A topic at the recovery point has exactly the safe ones. In another, a group that
// has gone back since stays there. It warns of the groups that have no safe offset, and of the work that cannot be repeated.
func safeOffsets(newest, safe []backup.Commit, report *Report) groupOffsets {
	now, then := restoredCommits(newest, report.Topics), restoredCommits(safe, report.Topics)
	for k, old := range then {
		if old.Offset < 0 {
			delete(then, k)
		} else if k.topic.point != nil && min(now[k].Offset, k.topic.End(k.partition)) <= old.Offset {
			now[k] = old
		}
	}
	groups, restarted, skipped := groupOffsets{}, map[string]bool{}, map[string]bool{}
	for k, c := range now {
		t, o := k.topic, kadm.Offset{Partition: c.Partition, At: c.Offset, Metadata: c.Metadata}
		old, checked := then[k]
		if s := t.Stored[c.Partition]; s != nil && old.Offset < s.Start {
			if old.Offset < c.Offset && t.point == nil {
				skipped[c.Group+" in "+c.Topic] = true
			}
			old.Offset = s.Start
		}
		if last := min(c.Offset, t.End(c.Partition)); old.Offset < last {
			o.At, o.Metadata = old.Offset, old.Metadata
			report.Rewound = append(report.Rewound, Rewound{c.Group, c.Topic, c.Partition, o.At, last})
			if !checked {
				restarted[c.Group] = true
			}
		}
		groups.add(c.Group, t, o, report)
	}
	if len(restarted) > 0 {
		report.warnf("these groups have only newer offsets for some partitions, and read them again from the beginning: %s",
			strings.Join(slices.Sorted(maps.Keys(restarted)), ", "))
	}
	if len(skipped) > 0 {
		report.warnf("these groups cannot repeat all work whose output may be lost, because its input has been deleted: %s",
			strings.Join(slices.Sorted(maps.Keys(skipped)), ", "))
	}
	return groups
}

// groupOffsets holds the offsets to commit, by group.
type groupOffsets map[string]kadm.Offsets

// add adds an offset in a restored topic. It is never after the end of its partition: the group would skip the new records
// that get these offsets. Nor is it before the start, where auto.offset.reset might move it to the end.
func (groups groupOffsets) add(group string, t *Topic, o kadm.Offset, report *Report) {
	if s := t.Stored[o.Partition]; s != nil && o.At >= 0 {
		o.At = max(o.At, s.Start)
	}
	if o.At > t.End(o.Partition) {
		o.At = t.End(o.Partition)
		report.OffsetsCut++
	}
	o.Topic, o.LeaderEpoch = t.Name, -1
	offsets := groups[group]
	offsets.Add(o)
	groups[group] = offsets
}

var errHasMembers = errors.New("it has members")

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
			return errHasMembers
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
		if !kerr.IsRetriable(err) || clock.Wait(ctx, retryPause) != nil {
			return err
		}
	}
}
