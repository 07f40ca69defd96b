package restore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/internal/clock"
	"kserver/internal/retention"
	"kserver/protocol/operations"
)

// RestoreTopicAs restores a topic under another name, with the deleted records that the bucket still has. The copy ends at the
// recovery point if the topic is live or r.At is set, and otherwise with the newest records. It continues the copy of an earlier
// call. The report may be set in spite of an error.
func (r *Restorer) RestoreTopicAs(ctx context.Context, nameOrID, name string) (*Report, error) {
	existing, m, err := r.inspectOwner(ctx)
	if err != nil {
		return nil, err
	}
	report := &Report{}
	source, err := r.chooseSource(ctx, m, nameOrID, name, existing, report)
	if err != nil {
		return report, err
	}
	report.Topics = []*Topic{source}
	liveID, taken := existing[source.Name]
	live := liveID == source.ID
	if taken && !live {
		report.warnf("this is the deleted topic %s; for the live topic of that name, give its id %s", source.Name, liveID)
	}
	if live && r.At.IsZero() {
		if err := r.awaitDeletedRecords(ctx, source, m, report); err != nil {
			return report, err
		}
	}
	c, err := r.beginCopy(ctx, m, source, name, live)
	if err != nil {
		return report, err
	}
	if err := r.loadSource(ctx, c, live, report); err != nil {
		return report, err
	}
	t := source.copiedAs(c)
	if report.Topics = []*Topic{t}; r.DryRun {
		return report, nil
	}
	if err := r.writeCopy(ctx, c, report); err != nil {
		return report, fmt.Errorf("%w\nto continue, run the command again before %s", err, c.Until.Format(time.RFC3339))
	}
	return report, errors.Join(r.endCopy(ctx, c), r.awaitServed(ctx, report.Topics))
}

// awaitDeletedRecords waits while the leaders upload what a live topic has deleted. It sets t.Stored, for pointOf.
func (r *Restorer) awaitDeletedRecords(ctx context.Context, t *Topic, m *backup.Metadata, report *Report) error {
	var starts kadm.ListedOffsets
	if r.uploadsDeleted(ctx, t, m) {
		var err error
		starts, err = ask(ctx, r, func(ctx context.Context) (kadm.ListedOffsets, error) {
			return kadm.NewClient(r.Client).ListStartOffsets(ctx, t.Name)
		})
		if err = cmp.Or(err, starts.Error()); err != nil {
			report.warnf("the copy may lack records that were deleted just now: cannot read the first offsets of the topic: %v", err)
		}
	}
	for began, told := time.Now(), false; ; {
		var uploading atomic.Bool
		_ = (&Report{Topics: []*Topic{t}}).eachStored(func(_ *Topic, p manifest.Partition) (*backup.Stored, error) {
			s, err := backup.LoadStored(ctx, r.Store, p)
			start := starts[t.Name][p.Index].Offset
			if err == nil && start > cmp.Or(s, &backup.Stored{}).End {
				uploading.Store(true)
			} else if s != nil {
				s.Start = max(s.Start, start) // the manifest follows later
			}
			return s, err // loadSource reports it
		})
		switch waited := time.Since(began); {
		case !uploading.Load():
			return nil
		case waited > backup.DeletionTimeout:
			return errors.New("the leaders have not uploaded all deleted records: see kserver cluster health and repeat the command, " +
				"or copy a recovery point with --at")
		case waited > noticeTime && !told:
			r.Progress("Waiting for the brokers to upload the deleted records.")
			told = true
		}
		if err := clock.Wait(ctx, retryPause); err != nil {
			return err
		}
	}
}

// uploadsDeleted reports whether it is worth waiting for the leaders of a topic. If the bucket keeps no deleted records, the next
// snapshot would replace the only one that has any.
func (r *Restorer) uploadsDeleted(ctx context.Context, t *Topic, m *backup.Metadata) bool {
	if configs.Tiered(t.Configs) {
		return configs.ProtectionOf(t.Configs, false) == configs.Protected
	}
	status, err := ask(ctx, r, func(ctx context.Context) (*operations.Status, error) { return client.DescribeStatus(ctx, r.Client) })
	if err != nil || status.Health.Backup == nil { // checkCopy reports the error
		return false
	}
	point := status.Health.Backup.RecoveryPoint
	return protected(t, m) && (point == nil || point.KeepsDeleted)
}

// chooseSource is chooseDeleted, but with r.At among the topics of that recovery point.
func (r *Restorer) chooseSource(ctx context.Context, m *backup.Metadata, nameOrID, name string, existing map[string]metadata.UUID,
	report *Report,
) (*Topic, error) {
	if r.At.IsZero() {
		return r.chooseDeleted(ctx, m, nameOrID, existing, report)
	}
	points, err := r.loadAllPoints(ctx)
	if err != nil {
		return nil, err
	}
	point, err := r.pointForCopy(points, name)
	if err != nil {
		return nil, err
	}
	all := append(describe(m).Topics, r.deleted(ctx, report)...)
	t, err := choose(slices.DeleteFunc(all, func(t *Topic) bool { return point.Topics[t.ID] == nil }), nameOrID, existing)
	if err != nil {
		return nil, errNotInPoint(nameOrID, point)
	}
	return t, nil
}

func errNotInPoint(topic string, point *backup.Point) error {
	return fmt.Errorf("the recovery point of %s has no records of a topic %s: see kserver restore list",
		operations.PointTime(point.Taken), topic)
}

// pointForCopy returns the point that r.At selects. An unfinished copy to the given name may have one that is no longer kept.
func (r *Restorer) pointForCopy(points *backup.Points, name string) (*backup.Point, error) {
	kept := slices.Collect(points.Kept())
	for _, c := range points.Copies {
		if c.Name == name && c.Point != nil && !slices.ContainsFunc(kept, func(p *backup.Point) bool { return p.Is(c.Point.Taken) }) {
			kept = append(kept, c.Point)
		}
	}
	slices.SortStableFunc(kept, func(a, b *backup.Point) int { return a.Taken.Compare(b.Taken) })
	return r.pointAt(kept)
}

// beginCopy checks a copy with the cluster, and notes it in the bucket. From then on, the source's leaders keep its records.
// The next recovery point may come at any moment, so nothing slow may precede this.
func (r *Restorer) beginCopy(ctx context.Context, m *backup.Metadata, source *Topic, name string, live bool) (c *backup.Copy, _ error) {
	id, err := metadata.NewUUID(rand.Reader)
	if err != nil {
		return nil, err
	}
	checked := false
	err = r.updatePoints(ctx, func(points *backup.Points) error {
		c = &backup.Copy{Name: name, ID: id, Source: source.ID}
		if !r.At.IsZero() {
			point, err := r.pointForCopy(points, name)
			if err != nil {
				return err
			} else if point.Topics[source.ID] == nil {
				return errNotInPoint(source.Name, point)
			}
			c.Point = point.Only(source.ID, source.ID)
		} else if live {
			c.Point = pointOf(source, points, m)
		}
		switch i := slices.IndexFunc(points.Copies, func(c *backup.Copy) bool { return c.Name == name && c.Source == source.ID }); {
		case i < 0:
			points.Copies = append(points.Copies, c)
		case r.At.IsZero() || points.Copies[i].Point.Is(c.Point.Taken):
			c = points.Copies[i]
		default: // the objects of the earlier attempt expire by themselves
			points.Copies[i] = c
		}
		if c.Until = time.Now().Add(backup.CopyTime).UTC(); checked {
			return nil
		}
		checked = true
		return r.checkCopy(ctx, source, c)
	})
	return c, err
}

// pointOf returns a live topic's part of the recovery point, or nil if the copy takes the newest records: List shows those, or
// they add removed records to all that the point has. newest describes them.
func pointOf(newest *Topic, points *backup.Points, m *backup.Metadata) *backup.Point {
	t := &Topic{Topic: newest.Topic}
	(&Report{Topics: []*Topic{t}}).returnTo(points, m)
	var deletedNewer, onlyInPoint bool
	for i, s := range newest.Stored {
		if mark := t.point.Mark(manifest.Partition{TopicID: t.ID, Index: int32(i)}); s != nil {
			deletedNewer = deletedNewer || s.Start > mark.End || s.HasRemoved
			onlyInPoint = onlyInPoint || mark.Start < min(mark.End, s.KeptFrom)
		}
	}
	if deletedNewer && !onlyInPoint {
		return nil
	}
	return t.point.Only(t.ID, t.ID)
}

func (r *Restorer) checkCopy(ctx context.Context, source *Topic, c *backup.Copy) error {
	status, err := ask(ctx, r, func(ctx context.Context) (*operations.Status, error) { return client.DescribeStatus(ctx, r.Client) })
	if err != nil {
		return err
	}
	if b := status.Health.Backup; b != nil {
		for _, p := range b.Problems {
			if p.Misplaced { // such as a clone of the cluster that owns the bucket
				return fmt.Errorf("broker %d writes nothing to the object store: %s", p.Broker, p.Text)
			}
		}
	}
	empty := source.copiedAs(c)
	empty.Stored, empty.point = make([]*backup.Stored, empty.Partitions), nil
	if err := r.validate(ctx, empty.request()); err != nil {
		return err
	}
	_, err = r.checkBrokers(ctx)
	return err
}

// loadSource finds the records of the report's only topic. It ends the copy if there are none.
func (r *Restorer) loadSource(ctx context.Context, c *backup.Copy, live bool, report *Report) error {
	t := report.Topics[0]
	if t.point = c.Point; t.point != nil {
		report.RecoveryPoint = t.point.Taken
	}
	if !r.At.IsZero() {
		t.Partitions = int32(len(t.point.Topics[t.ID])) // its keys were placed for that number
		r.warnOfOtherPoint(t.point, report)
	}
	err := r.loadStored(ctx, report)
	if err == nil && !live && t.point == nil {
		_, err = r.awaitDeletion(ctx, t, report)
	}
	if err == nil {
		err = errors.Join(report.eachStored(func(_ *Topic, p manifest.Partition) (*backup.Stored, error) {
			return c.Stored(ctx, r.Store, p.Index)
		})...)
	}
	r.warnOfMissed(t, report)
	r.warnOfEarlier(ctx, t, report)
	warnOfTombstones(t, report)
	switch {
	case errors.Is(err, backup.ErrIncomplete):
		return fmt.Errorf("%w, which works only for a deleted topic and without --as", err)
	case err != nil:
		return err
	case !t.hasRecords(true) && !t.hasRecords(false):
		return errors.Join(fmt.Errorf("the backup has no records of the topic %s: see kserver restore list", t.Name), r.endCopy(ctx, c))
	case live || r.DryRun:
		return nil
	}
	return backup.Hold(ctx, r.Store, t.Topic, time.Now())
}

// warnOfMissed counts the deleted offsets of a topic that its copy lacks.
func (r *Restorer) warnOfMissed(t *Topic, report *Report) {
	if slices.ContainsFunc(t.Stored, func(s *backup.Stored) bool { return s != nil && s.Start > 0 && (!s.Snapshot || r.At.IsZero()) }) {
		report.warnf("the copy lacks the records before FIRST-OFFSETS, which were deleted before their upload, or too long ago")
	}
	for i, s := range t.Stored {
		if s != nil && s.Gaps > 0 {
			report.warnf("partition %d: the copy lacks %d offsets before %d, which were deleted before their upload, or whose objects are lost",
				i, s.Gaps, s.End)
		}
		switch {
		case s == nil || s.Missed == 0:
		case t.point == nil:
			report.warnf("partition %d: the offsets %d to %d were deleted before their upload, so neither topic has them",
				i, s.End, s.End+s.Missed-1)
		case r.At.IsZero():
			report.warnf("partition %d: the offsets %d to %d are deleted and newer than the recovery point, so neither topic has them",
				i, s.End, s.End+s.Missed-1)
		default:
			report.warnf("partition %d: the offsets %d to %d are deleted and newer than the recovery point: a copy without --at may have them",
				i, s.End, s.End+s.Missed-1)
		}
	}
}

// warnOfTombstones warns if a copy joins snapshots between which compaction may have removed tombstones and transaction markers.
func warnOfTombstones(t *Topic, report *Report) {
	const kafkaDefault = 24 * time.Hour
	keptMs := retention.Limit(cmp.Or(t.Configs[retention.TombstoneMs], fmt.Sprint(kafkaDefault.Milliseconds())))
	if slices.ContainsFunc(t.Stored, func(s *backup.Stored) bool { return s != nil && s.Spans.Milliseconds() > keptMs }) {
		report.warnf("the copy joins snapshots that are more than %s apart, so deleted keys and aborted records may be back; "+
			"--at copies a single snapshot", retention.TombstoneMs)
	}
}

// warnOfEarlier names the newest point with records that the copy lacks. There is one only if the topic has changed its cleanup.policy,
// or if a manifest or a snapshot has not noted a deletion: an earlier release has written it, or it was lost.
func (r *Restorer) warnOfEarlier(ctx context.Context, t *Topic, report *Report) {
	points, err := backup.LoadPoints(ctx, r.Store)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		report.warnf("older recovery points may have more records: %v", err)
	}
	wasCompacted := func(s *backup.Stored) bool { return s != nil && !s.Snapshot && !s.Compacted.IsZero() }
	if r.At.IsZero() && slices.ContainsFunc(t.Stored, wasCompacted) {
		report.warnf("this copy lacks what was removed while the topic was compacted; to get that back, set cleanup.policy=compact "+
			"and min.compaction.lag.ms=%d, and copy the topic again after its next snapshot", int64(retention.Unlimited))
	}
	for _, point := range slices.Backward(slices.Collect(points.Kept())) {
		for i, s := range t.Stored {
			m := point.Mark(manifest.Partition{TopicID: t.ID, Index: int32(i)})
			switch at := operations.PointTime(point.Taken); {
			case s == nil || m.End == 0:
			case !s.Snapshot && r.At.IsZero() && point.Taken.Before(s.Compacted):
				report.warnf("for the records before the topic was compacted, add --at %s", at)
				return
			case m.Snapshot != 0 && (!s.Snapshot || !r.At.IsZero()):
			case m.Snapshot == 0 && s.Snapshot && !s.HasRemoved:
				report.warnf("this copy lacks what was deleted or compacted since the topic was tiered; for its tiered records, add --at %s", at)
				return
			case m.Start < min(m.End, s.Start):
				report.warnf("an older recovery point has deleted records that this copy lacks: --at %s", at)
				return
			}
		}
	}
}

// hasRecords reports whether a partition has records in a snapshot, or else in tiered segments.
func (t *Topic) hasRecords(snapshot bool) bool {
	return slices.ContainsFunc(t.Stored, func(s *backup.Stored) bool { return s != nil && s.Bytes > 0 && s.Snapshot == snapshot })
}

// copiedAs describes the topic that c makes of t. It inherits no setting that removes records, since that may be the mistake
// which the restore is to repair.
func (t *Topic) copiedAs(c *backup.Copy) *Topic {
	out := &Topic{Topic: t.Topic, CopyOf: t.Name, Stored: t.Stored, point: c.Point.Only(t.ID, c.ID)}
	tiered := t.hasRecords(false)
	out.Name, out.ID, out.Configs = c.Name, c.ID, withPolicy(t.Configs, tiered)
	out.Configs[retention.Ms], out.Configs[retention.Bytes] = "-1", "-1"
	if !tiered { // it stays a compacted topic, because only those have snapshots
		never := strconv.FormatInt(retention.Unlimited, 10)
		out.Configs[retention.CompactionLagMs], out.Configs["max.compaction.lag.ms"] = never, never
	}
	return out
}

// withPolicy returns a copy of a topic's settings that makes it tiered, or else compacted.
func withPolicy(settings map[string]string, tiered bool) map[string]string {
	out := map[string]string{}
	maps.Copy(out, settings)
	delete(out, "remote.log.copy.disable")
	delete(out, "remote.log.delete.on.disable")
	if tiered {
		out["cleanup.policy"], out["remote.storage.enable"] = "delete", "true"
	} else {
		out["cleanup.policy"] = "compact"
		delete(out, "remote.storage.enable")
	}
	return out
}

// writeCopy writes the objects of the report's only topic, checks them, and only then creates the topic.
func (r *Restorer) writeCopy(ctx context.Context, c *backup.Copy, report *Report) error {
	ctx, cancel := context.WithDeadline(ctx, c.Until.Add(-time.Hour)) // leaves time to run the command again
	defer cancel()
	r.Progress("Copying the records within the bucket.")
	if err := c.MarkUnfinished(ctx, r.Store, time.Now()); err != nil {
		return err
	}
	planned := report.Topics[0].Stored
	errs := (&Report{Topics: report.Topics}).eachStored(func(_ *Topic, p manifest.Partition) (*backup.Stored, error) {
		if err := c.WritePartition(ctx, r.Store, p.Index, rand.Reader); err != nil {
			return nil, err
		}
		written, err := backup.Verify(ctx, r.Store, p, nil, backup.Listed)
		if source := planned[p.Index]; written != nil && source != nil {
			lostMeanwhile := max(0, written.Start-source.Start)
			written.Newer, written.Dropped, written.Gaps = source.Newer, source.Dropped, source.Gaps+lostMeanwhile
			if r.At.IsZero() { // the copy was to have these too
				written.Gaps += source.Missed
			}
		}
		return written, err
	})
	if len(errs) > 0 {
		return errs[0]
	}
	return r.create(ctx, report.Topics[0].request(), report)
}

// endCopy lets the source's leaders delete the records that they have kept.
func (r *Restorer) endCopy(ctx context.Context, c *backup.Copy) error {
	return r.updatePoints(ctx, func(points *backup.Points) error {
		points.Copies = slices.DeleteFunc(points.Copies, func(other *backup.Copy) bool { return other.ID == c.ID })
		return nil
	})
}

// updatePoints applies a change to the stored points. It starts again if a broker has written them meanwhile.
func (r *Restorer) updatePoints(ctx context.Context, change func(*backup.Points) error) error {
	const attempts = 100
	for attempt := 1; ; attempt++ {
		points, err := backup.LoadPoints(ctx, r.Store)
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
		if err := change(points); err != nil || r.DryRun {
			return err
		}
		if err := points.Write(ctx, r.Store); !errors.Is(err, objstore.ErrConflict) || attempt == attempts {
			return err
		}
	}
}
