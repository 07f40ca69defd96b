package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/bucket"
	"kserver/engine/objstore"
	"kserver/protocol/operations"
)

const (
	// producerIDMargin is added to the next producer id of the backup. The old cluster may have handed
	// out more ids after it.
	producerIDMargin = 1 << 32
	// silence is the time after the last heartbeat in which a node of the old cluster may begin a write.
	silence = bucket.Lease + bucket.HeartbeatInterval
	// minWatch is long enough to see a heartbeat of a running cluster, whatever its clock says.
	minWatch = 2*bucket.HeartbeatInterval + 5*time.Second
	// maxClockSkew is the age from which a heartbeat is trusted to be old.
	maxClockSkew = 24 * time.Hour
)

// RestoreCluster restores the backup into a new cluster, and makes that the owner of the bucket. It leaves
// out the topics that are named in without.
func (r *Restorer) RestoreCluster(ctx context.Context, without []string) (*Report, error) {
	target, err := r.send(ctx, "the cluster", operations.Restore{})
	if err != nil {
		return nil, err
	}
	if _, _, err := r.plan(ctx, target.Identity, without); err != nil { // refuse before anything changes
		return nil, err
	}
	if err := r.takeOver(ctx, target.Identity); err != nil {
		return nil, err
	}
	// Only now is the bucket final.
	m, report, err := r.plan(ctx, target.Identity, without)
	if err != nil {
		return nil, err
	}
	if err := r.loadStored(ctx, report.Topics); err != nil {
		return nil, fmt.Errorf("%w\nif the objects cannot be repaired, leave the topic out with --without", err)
	}
	// The ACLs come before the topics, which must never be without them.
	if err := r.restoreSettings(ctx, m.Image, report); err != nil {
		return nil, err
	}
	if _, err := r.send(ctx, "producer ids", operations.Restore{NextProducerID: m.Image.NextProducerID + producerIDMargin}); err != nil {
		return nil, err
	}
	existing, err := r.existingTopics(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range report.Topics {
		if existing[t.Name] == t.ID {
			continue
		}
		if err := r.create(ctx, t, report); err != nil {
			return nil, err
		}
	}
	if err := r.restoreOffsets(ctx, m.Image, report); err != nil {
		return nil, err
	}
	if target, err = r.send(ctx, "the cluster", operations.Restore{}); err != nil {
		return nil, err
	}
	return report, m.HandOver(ctx, r.Store, target.Identity, target.Offset)
}

// plan reads the backup, and checks that the cluster can take it.
func (r *Restorer) plan(ctx context.Context, identity string, without []string) (*backup.Metadata, *Report, error) {
	m, err := r.loadMetadata(ctx)
	if err != nil {
		return nil, nil, err
	}
	if m.Cluster == identity {
		return nil, nil, errors.New("the backup is of this cluster, or has been restored into it completely: there is nothing to restore")
	}
	report := describe(m)
	for _, name := range without {
		if _, ok := m.Image.Topic(name); !ok {
			return nil, nil, fmt.Errorf("--without %s: the backup has no such topic", name)
		}
	}
	report.Topics = slices.DeleteFunc(report.Topics, func(t *Topic) bool { return slices.Contains(without, t.Name) })
	existing, err := r.existingTopics(ctx)
	if err == nil {
		err = checkNames(report.Topics, existing)
	}
	if err == nil {
		err = checkNew(m.Image, existing)
	}
	if err == nil {
		err = r.checkDefaults(ctx, m, report.Topics)
	}
	if err == nil && report.ACLs > 0 {
		err = r.checkAuthorizer(ctx)
	}
	return m, report, err
}

// checkNew refuses a cluster that is in use: the stored ACLs, users and settings would apply to its topics too.
func checkNew(stored *metadata.MetadataImage, existing map[string]metadata.UUID) error {
	for _, name := range slices.Sorted(maps.Keys(existing)) {
		if _, ok := stored.Topic(name); !ok {
			return fmt.Errorf("the cluster is not new: it has the topic %s, which the backup does not have: "+
				"connect to the new cluster, or delete such topics first", name)
		}
	}
	return nil
}

// takeOver makes a cluster the owner of the bucket, once the old owner has been silent for long enough.
// The nodes of the old cluster write no more if they ever return.
func (r *Restorer) takeOver(ctx context.Context, identity string) error {
	old, version, err := bucket.ReadOwner(ctx, r.Store)
	switch {
	case errors.Is(err, bucket.ErrOtherOwner):
		return errors.New(`the object "owner" in the bucket is damaged: make sure that the old cluster has stopped, and delete the object`)
	case err != nil:
		return fmt.Errorf("cannot read the owner of the bucket: %w", err)
	case old.Cluster == identity && old.Generation == 1:
		return r.raiseGeneration(ctx, old, version)
	case old.Cluster == identity:
		return nil
	}
	alive := fmt.Errorf("the cluster %s still writes to the bucket: stop all its nodes first", old.Cluster)
	if age := time.Since(old.Heartbeat); age < maxClockSkew {
		watch := max(minWatch, silence-max(age, 0))
		r.Progress(fmt.Sprintf("Watching the bucket for %v to make sure that the old cluster has stopped.", watch.Round(time.Second)))
		for end := time.Now().Add(watch); time.Now().Before(end); {
			if err := sleep(ctx, time.Second); err != nil {
				return err
			}
			if _, now, err := bucket.ReadOwner(ctx, r.Store); err != nil {
				return err
			} else if now != version {
				return alive
			}
		}
	}
	_, err = bucket.WriteOwner(ctx, r.Store, bucket.Owner{Cluster: identity, Generation: old.Generation + 1, Heartbeat: time.Now()}, version)
	if errors.Is(err, objstore.ErrConflict) {
		return alive
	}
	return err
}

// raiseGeneration repairs the claim of a cluster that found no owner. With the first generation, its leaders
// could never replace the manifests of the old cluster. The lost generation is unknown, but less than the time.
func (r *Restorer) raiseGeneration(ctx context.Context, owner bucket.Owner, version string) error {
	owner.Generation = time.Now().Unix()
	if _, err := bucket.WriteOwner(ctx, r.Store, owner, version); err != nil {
		return fmt.Errorf("cannot replace the owner of the bucket: %w", err)
	}
	return errors.New(`the bucket had lost its object "owner", which is now repaired: restart all brokers, and repeat the restore`)
}
