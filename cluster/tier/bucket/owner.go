package bucket

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"kserver/engine/objstore"
)

const (
	// HeartbeatInterval is the time between two checks of the owner by one node. While a cluster runs and reaches
	// the store, the object changes at least once in two intervals.
	HeartbeatInterval = 10 * time.Second
	// Lease is the time after a successful check during which a node begins writes.
	Lease = 6 * HeartbeatInterval
	// retryInterval is the time after a check that failed for a reason that may pass.
	retryInterval = 2 * time.Second

	ownerKey      = "owner"
	maxOwnerBytes = 4096
)

// Owner is the content of the object "owner", as JSON. It is replaced only by conditional writes.
type Owner struct {
	// Cluster is the id of the only cluster that may write.
	Cluster string `json:"cluster"`
	// Generation is 1 for the first cluster on a prefix. Each restore raises it.
	Generation int64 `json:"generation"`
	// Heartbeat is the time of the last write, by the writer's clock. It makes each version differ from the last.
	Heartbeat time.Time `json:"heartbeat"`
}

// ReadOwner returns the owner and the version of its object, or objstore.ErrNotFound if no cluster has used the store.
func ReadOwner(ctx context.Context, s objstore.Store) (o Owner, version string, err error) {
	data, info, err := objstore.ReadAll(ctx, s, ownerKey, maxOwnerBytes)
	if err != nil && !errors.Is(err, objstore.ErrTooLarge) {
		return Owner{}, "", err
	}
	if json.Unmarshal(data, &o) != nil || o.Cluster == "" || o.Generation < 1 {
		return Owner{}, "", fmt.Errorf("%w, or its object %q is damaged", ErrOtherOwner, ownerKey)
	}
	return o, info.Version, nil
}

// WriteOwner replaces the given version of the owner, or creates the object if version is empty. It returns the new
// version, or objstore.ErrConflict if another writer came first.
func WriteOwner(ctx context.Context, s objstore.Store, o Owner, version string) (string, error) {
	o.Heartbeat = o.Heartbeat.UTC()
	data, err := json.Marshal(o)
	if err != nil {
		return "", err
	}
	return s.Put(ctx, ownerKey, bytes.NewReader(data), int64(len(data)), objstore.Condition{Absent: version == "", Version: version})
}

// check renews the lease, and schedules the next check. It runs on the executor.
func (b *Bucket) check() {
	began := b.cfg.Clock.Now()
	generation, err := b.verify(context.Background())
	verdict := errors.Is(err, ErrOtherOwner) || errors.Is(err, ErrIgnoresConditions)
	if verdict {
		b.report(err)
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return
	}
	next := HeartbeatInterval
	switch {
	case err == nil:
		if b.problem != nil || b.generation == 0 {
			b.cfg.Logger.Info("the object store is ready", "generation", generation)
		}
		b.generation, b.leaseEnd = generation, began.Add(Lease)
	case verdict:
		b.leaseEnd = time.Time{}
	default:
		next = retryInterval
	}
	b.problem = err
	b.stopTimer = b.cfg.Clock.AfterFunc(next, b.postCheck)
}

// verify returns the generation of this cluster if it owns the store. It claims a store that has no owner.
func (b *Bucket) verify(ctx context.Context) (generation int64, err error) {
	owner, version, err := b.readOwner(ctx)
	if err != nil {
		return 0, err
	}
	if !b.conditionsHold {
		if err := CheckConditions(ctx, timed{b}, fmt.Sprint(b.cluster, "-", b.cfg.NodeID)); err != nil {
			return 0, err
		}
		b.conditionsHold = true
	}
	// One heartbeat is enough for the cluster: a node writes only if no other has since its last check.
	if version == "" || b.ownerVersion == "" || version == b.ownerVersion {
		owner.Heartbeat = b.cfg.Clock.Now()
		if version, err = WriteOwner(ctx, timed{b}, owner, version); errors.Is(err, objstore.ErrConflict) {
			if owner, version, err = b.readOwner(ctx); err == nil && version == "" {
				err = errUnchecked
			}
		}
		if err != nil {
			return 0, err
		}
	}
	b.ownerVersion = version
	return owner.Generation, nil
}

// readOwner fails unless the owner is this cluster. If there is none, it returns the owner to write, and no version.
func (b *Bucket) readOwner(ctx context.Context) (Owner, string, error) {
	known := b.Generation()
	owner, version, err := ReadOwner(ctx, timed{b})
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return Owner{Cluster: b.cluster, Generation: max(1, known)}, "", nil
	case err != nil:
		return Owner{}, "", err
	case owner.Cluster != b.cluster:
		return Owner{}, "", fmt.Errorf("%w: its owner is %s, and this cluster is %s", ErrOtherOwner, owner.Cluster, b.cluster)
	case known != 0 && owner.Generation != known:
		return Owner{}, "", fmt.Errorf("%w: a restore has changed its generation from %d to %d", ErrOtherOwner, known, owner.Generation)
	}
	return owner, version, nil
}
