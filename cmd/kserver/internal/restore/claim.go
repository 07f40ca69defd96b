package restore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/bucket"
	"kserver/engine/objstore"
	"kserver/protocol/operations"
)

// Claim lets a running cluster write to a store that it has refused: one without its id, or one that holds what the
// cluster lacks. It deletes nothing. The brokers then cut their partitions' backups back to their own logs, and keep
// the objects for the grace period.
func (r *Restorer) Claim(ctx context.Context) (*Report, error) {
	target, err := r.inspect(ctx)
	if err != nil {
		return nil, err
	}
	if target.StoreID == "" {
		return nil, errors.New("there is nothing to claim: the cluster has not used a store yet")
	}
	if _, err := r.checkBrokers(ctx); err != nil {
		return nil, err
	}
	const attempts = 5 // the cluster's own heartbeats change the owner
	var owner bucket.Owner
	for range attempts {
		if owner, err = r.claim(ctx, target.Identity, target.position); !errors.Is(err, objstore.ErrConflict) {
			break
		}
	}
	if err == nil && !r.DryRun {
		err = r.adoptStore(ctx, target)
	}
	return &Report{Owner: owner.Cluster, Heartbeat: owner.Heartbeat, Topics: []*Topic{}}, err
}

// adoptStore makes this bucket the one that the cluster uses. Whatever other store it has used keeps its own id.
func (r *Restorer) adoptStore(ctx context.Context, target *target) error {
	if target.StoreID == "" {
		return nil
	}
	id, err := bucket.ReadID(ctx, r.Store)
	if err == nil && id == "" {
		if r.Rehearse {
			return errors.New("this cluster has used another store: start it again on empty disks")
		}
		id, err = bucket.NameStore(ctx, r.Store, rand.Reader)
	}
	if err == nil && id != target.StoreID {
		_, err = r.send(ctx, "the cluster", operations.Restore{StoreID: id})
	}
	return err
}

// claim replaces the owner with a later generation of the same cluster.
func (r *Restorer) claim(ctx context.Context, identity string, position metadata.Position) (owner bucket.Owner, _ error) {
	old, version, err := bucket.ReadOwner(ctx, r.Store)
	switch {
	case errors.Is(err, objstore.ErrNotFound):
	case err != nil:
		return owner, fmt.Errorf("cannot read the owner of the bucket: %w", err)
	case old.Cluster != identity:
		return owner, fmt.Errorf("the bucket belongs to the cluster %s, and this is %s: use kserver restore cluster", old.Cluster, identity)
	case old.Position.Timeline != position.Timeline:
		if err := r.awaitSilence(ctx, old, version); err != nil {
			return owner, err
		}
	}
	if r.DryRun {
		return bucket.Owner{Cluster: identity}, nil
	}
	if err := backup.Disown(ctx, r.Store); err != nil {
		return owner, err
	}
	now := time.Now() // the generation of a lost owner is unknown, but less than the time
	owner = bucket.Owner{Cluster: identity, Generation: max(old.Generation+1, now.Unix()), Heartbeat: now, Position: position}
	_, err = bucket.WriteOwner(ctx, r.Store, owner, version)
	return owner, err
}

// Forget confirms that a topic of the bucket was deleted, so that it is removed after the grace period.
func (r *Restorer) Forget(ctx context.Context, nameOrID string) (*Report, error) {
	report := &Report{}
	var chosen []*Topic
	for _, t := range r.deleted(ctx, report) {
		if t.Unconfirmed && (t.Name == nameOrID || t.ID.String() == nameOrID) {
			chosen = append(chosen, t)
		}
	}
	if len(chosen) != 1 {
		return nil, fmt.Errorf("%d unknown topics match %s: give an id that kserver restore list shows as unknown", len(chosen), nameOrID)
	}
	if report.Topics = chosen; r.DryRun {
		return report, nil
	}
	return report, backup.ConfirmDeletion(ctx, r.Store, chosen[0].ID, time.Now())
}
