package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/bucket"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// readers is the number of partitions whose objects are read at a time.
const readers = 16

// pointAttempts bounds the attempts to read a recovery point, which a running cluster may replace.
const pointAttempts = 10

var errNoBackup = errors.New("the bucket has no backup of a cluster: check remote.log.storage.url")

// List describes what the bucket holds.
func (r *Restorer) List(ctx context.Context) (*Report, error) {
	m, err := r.loadMetadata(ctx)
	if err != nil {
		return nil, err
	}
	report := r.describeBucket(ctx, m)
	points, err := r.loadPoints(ctx)
	if err != nil && !r.At.IsZero() {
		return nil, err
	} else if err := cmp.Or(err, points.Damage); err != nil {
		report.warnf("%v", err)
	}
	report.returnTo(points, m)
	report.describePoints(points)
	r.measureHistory(ctx, m, report)
	for _, err := range report.eachStored(func(t *Topic, p manifest.Partition) (*backup.Stored, error) {
		return r.followPoints(ctx, points, func(now *backup.Points) (*backup.Stored, error) { return r.listStored(ctx, p, t.markIn(now, p)) })
	}) {
		report.warnf("%v", err)
	}
	for _, c := range points.Copies {
		report.warnf("kserver restore topic %s --as %s has not finished: if it no longer runs, repeat it before %s",
			c.Source, c.Name, c.Until.Format(time.RFC3339))
	}
	if points.Safe != nil {
		return report, nil
	}
	if safe, err := backup.LoadCheckpoint(ctx, r.Store, m.Image); err != nil {
		report.warnf("%v", err)
	} else if safe != nil {
		report.OffsetsAsOf = safe.Taken
	}
	return report, nil
}

// listStored describes a partition at a mark, which may be nil. For the newest point, it reads more than the
// manifest only if records were deleted since.
func (r *Restorer) listStored(ctx context.Context, p manifest.Partition, at *operations.Mark) (*backup.Stored, error) {
	s, err := backup.LoadStored(ctx, r.Store, p)
	switch {
	case s == nil || at == nil:
	case at.Start < s.Start || !r.At.IsZero():
		return backup.LoadStoredAt(ctx, r.Store, p, at)
	default:
		s.Newer, s.Start, s.End = s.After(at.End), at.Start, at.End
	}
	return s, err
}

// followPoints calls load, and after an error again if a running cluster has changed the points.
func (r *Restorer) followPoints(ctx context.Context, points *backup.Points, load func(*backup.Points) (*backup.Stored, error)) (
	s *backup.Stored, err error,
) {
	for range pointAttempts {
		if s, err = load(points); err == nil {
			break
		} else if points = r.laterPoints(ctx, points); points == nil {
			break
		}
	}
	return s, err
}

// markIn returns the mark of a partition in the safe point, or nil if the topic returns to no point.
func (t *Topic) markIn(points *backup.Points, p manifest.Partition) *operations.Mark {
	if t.point == nil {
		return nil
	}
	return markIn(points.Safe, p)
}

// Verify is List, but reads and checks every object that a restore needs, and fails if one is missing or damaged.
func (r *Restorer) Verify(ctx context.Context) (*Report, error) {
	m, err := r.loadMetadata(ctx)
	if err != nil {
		return nil, err
	}
	report := r.describeBucket(ctx, m)
	var unreadable error
	if len(report.Warnings) > 0 {
		unreadable = errors.New("the warnings above name objects that cannot be read")
	}
	offsets, err := r.loadOffsets(ctx, m, true)
	if err != nil {
		return report, err
	}
	report.returnTo(offsets.points, m)
	report.describePoints(offsets.points)
	r.measureHistory(ctx, m, report)
	verify := func(t *Topic, p manifest.Partition) (*backup.Stored, error) {
		return r.followPoints(ctx, offsets.points, func(now *backup.Points) (*backup.Stored, error) {
			return backup.Verify(ctx, r.Store, p, t.markIn(now, p), backup.Downloaded, olderMarks(now, p)...)
		})
	}
	errs := append(report.eachStored(verify), offsets.points.Damage)
	if len(offsets.points.History) > 0 && offsets.damage == nil {
		errs = append(errs, (&Report{Topics: withOffsets(nil, m)}).eachStored(verify)...)
	}
	report.OffsetsAsOf = offsets.asOf()
	return report, errors.Join(errors.Join(errs...), unreadable, offsets.check(m, report.Topics))
}

// describeBucket is describe with the owner and the deleted topics.
func (r *Restorer) describeBucket(ctx context.Context, m *backup.Metadata) *Report {
	report := describe(m)
	if owner, _, err := bucket.ReadOwner(ctx, r.Store); err != nil {
		report.warnf("the owner of the bucket is unknown: %v", err)
	} else {
		report.Owner, report.Heartbeat = owner.Cluster, owner.Heartbeat
	}
	for _, t := range r.deleted(ctx, report) {
		if _, restored := m.Image.TopicByID(t.ID); !restored {
			report.Topics = append(report.Topics, t)
		}
	}
	return report
}

func (r *Restorer) loadMetadata(ctx context.Context) (*backup.Metadata, error) {
	m, err := backup.LoadMetadata(ctx, r.Store)
	if !errors.Is(err, objstore.ErrNotFound) {
		return m, err
	}
	if owner, _, err := bucket.ReadOwner(ctx, r.Store); err == nil {
		return nil, fmt.Errorf("the bucket belongs to the cluster %s, but has no backup of its metadata: "+
			"a running cluster writes one by itself", owner.Cluster)
	}
	return nil, errNoBackup
}

// describe reports the content of a backup, without the records of the topics.
func describe(m *backup.Metadata) *Report {
	report := &Report{Metadata: m.Written, ACLs: m.Image.ACLs().Len(), Topics: []*Topic{}}
	for t := range m.Image.Topics() {
		if !t.Internal {
			described := &Topic{Topic: backup.TopicOf(t)}
			for m.Image.Rewind(metadata.PartitionID{TopicID: t.ID, Index: described.Partitions + described.leftOut}).LeaderEpoch > 0 {
				described.leftOut++
			}
			report.Topics = append(report.Topics, described)
		}
	}
	sameUser := func(a, b *metadata.ScramCredential) bool { return a.User == b.User }
	report.Users = len(slices.CompactFunc(slices.Clone(m.Image.ScramCredentials()), sameUser))
	for range m.Image.QuotaEntities() {
		report.Quotas++
	}
	return report
}

// deleted returns the deleted topics that can be restored, by name and time.
func (r *Restorer) deleted(ctx context.Context, report *Report) (topics []*Topic) {
	for d, err := range backup.ListDeleted(ctx, r.Store) {
		if err != nil {
			report.warnf("cannot read a deleted topic: %v", err)
		} else if !d.Removing && d.Name != "" && !protocol.IsInternalTopic(d.Name) {
			topics = append(topics, &Topic{Topic: d.Topic, Deleted: d.At, Unconfirmed: d.Unconfirmed})
		}
	}
	slices.SortFunc(topics, func(a, b *Topic) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.Deleted.Compare(b.Deleted)) })
	return topics
}

// loadStored finds the records of the report's topics, and checks that the bucket has all their objects. The copy
// of a bucket that was in use may lack some.
func (r *Restorer) loadStored(ctx context.Context, report *Report) (failures error) {
	load := func(t *Topic, p manifest.Partition) (*backup.Stored, error) {
		return backup.Verify(ctx, r.Store, p, markIn(t.point, p), backup.Listed)
	}
	for _, err := range report.eachStored(load) {
		if r.AcceptDamage && errors.Is(err, backup.ErrIncomplete) {
			report.warnf("%v", err)
		} else {
			failures = errors.Join(failures, err)
		}
	}
	if errors.Is(failures, backup.ErrIncomplete) {
		return fmt.Errorf("%w\nput the objects back, or restore the other records with --accept-damage", failures)
	}
	return failures
}

// eachStored fills in the records of all partitions. It returns one error for each damaged topic: the first,
// preferably of a partition whose end is unknown.
func (r *Report) eachStored(load func(*Topic, manifest.Partition) (*backup.Stored, error)) []error {
	topics := r.Topics
	for _, t := range topics {
		t.Stored = make([]*backup.Stored, t.Partitions)
	}
	var mu sync.Mutex
	errs := make([]error, len(topics))
	eachPartition(topics, func(n int, p manifest.Partition) {
		t := topics[n]
		stored, err := load(t, p)
		mu.Lock()
		defer mu.Unlock()
		if stored != nil && t.point != nil {
			stored.Until = t.point.Taken
		}
		if t.Stored[p.Index] = stored; err != nil && (!t.Damaged || stored == nil && errors.Is(errs[n], backup.ErrIncomplete)) {
			t.Damaged, errs[n] = true, fmt.Errorf("topic %s: %w", t.Name, err)
		}
	})
	r.sumNewer()
	return slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}

// eachPartition calls f for several partitions at a time, with the index of their topic, and waits for all calls.
func eachPartition(topics []*Topic, f func(topic int, p manifest.Partition)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, readers)
	for n, t := range topics {
		for i := range t.Partitions {
			slots <- struct{}{}
			running.Go(func() {
				f(n, manifest.Partition{TopicID: t.ID, Index: i})
				<-slots
			})
		}
	}
	running.Wait()
}
