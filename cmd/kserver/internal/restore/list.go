package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/bucket"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol"
)

// readers is the number of partitions whose objects are read at a time.
const readers = 16

var errNoBackup = errors.New("the bucket has no backup of a cluster: check remote.log.storage.url")

// List describes what the bucket holds.
func (r *Restorer) List(ctx context.Context) (*Report, error) {
	m, err := r.loadMetadata(ctx)
	if err != nil {
		return nil, err
	}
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
	if err := r.loadStored(ctx, report.Topics); err != nil {
		report.warnf("%v", err)
	}
	return report, nil
}

func (r *Restorer) loadMetadata(ctx context.Context) (*backup.Metadata, error) {
	m, err := backup.LoadMetadata(ctx, r.Store)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, errNoBackup
	}
	return m, err
}

// describe reports the content of a backup, without the records of the topics.
func describe(m *backup.Metadata) *Report {
	report := &Report{Metadata: m.Written, ACLs: m.Image.ACLs().Len(), Topics: []*Topic{}}
	for t := range m.Image.Topics() {
		if !t.Internal {
			report.Topics = append(report.Topics, &Topic{Topic: backup.TopicOf(t)})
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
			topics = append(topics, &Topic{Topic: d.Topic, Deleted: d.At})
		}
	}
	slices.SortFunc(topics, func(a, b *Topic) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.Deleted.Compare(b.Deleted)) })
	return topics
}

// loadStored finds the records of all partitions. It returns the first error of each topic.
func (r *Restorer) loadStored(ctx context.Context, topics []*Topic) error {
	for _, t := range topics {
		t.Stored = make([]*backup.Stored, t.Partitions)
	}
	var mu sync.Mutex
	errs := make([]error, len(topics))
	eachPartition(topics, func(n int, p manifest.Partition) {
		stored, err := backup.LoadStored(ctx, r.Store, p)
		mu.Lock()
		defer mu.Unlock()
		t := topics[n]
		if t.Stored[p.Index] = stored; err != nil && !t.Damaged {
			t.Damaged, errs[n] = true, fmt.Errorf("topic %s: %w", t.Name, err)
		}
	})
	return errors.Join(errs...)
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
