package bucket

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"kserver/cluster/metadata"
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
	// startInterval is the time between two looks at whether the broker has registered.
	startInterval = 20 * time.Millisecond

	ownerKey      = "owner"
	maxOwnerBytes = 4096
)

// Owner is the content of the object "owner", as JSON. It is replaced only by conditional writes.
type Owner struct {
	// Cluster is the id of the only cluster that may write.
	Cluster string `json:"cluster"`
	// Generation is 1 for the first cluster on a prefix. A restore adds 1, and a claim raises it to the time in Unix seconds.
	Generation int64 `json:"generation"`
	// Heartbeat is the time of the last write, by the writer's clock. It makes each version differ from the last.
	Heartbeat time.Time `json:"heartbeat"`
	// Position is the newest metadata that a writer has had.
	Position metadata.Position `json:"position,omitzero"`
	// Places has a hash of the Config.Place of up to maxPlaces brokers, by their id. A claim removes it.
	Places map[int32]uint32 `json:"places,omitempty"`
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
	next := startInterval
	if b.cfg.Registered() { // an older image may end in the timeline of the disks that these are a copy of
		next = b.renew()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.closed {
		b.stopTimer = b.cfg.Clock.AfterFunc(next, b.postCheck)
	}
}

// renew verifies the store once, and returns the time until the next check.
func (b *Bucket) renew() time.Duration {
	began := b.cfg.Clock.Now()
	id, generation, err := b.verify(context.Background())
	for _, verdict := range []error{ErrOtherOwner, ErrIgnoresConditions, ErrWrongStore, ErrOtherCopy} {
		if errors.Is(err, verdict) {
			b.refuse(err)
			return HeartbeatInterval
		}
	}
	b.mu.Lock()
	before, first := b.problem, b.generation == 0
	if b.problem = err; err == nil {
		b.id, b.generation, b.leaseEnd = id, generation, began.Add(Lease)
	}
	b.mu.Unlock()
	switch {
	case err == ErrWatching && before != err:
		b.cfg.Logger.Info("not writing to the object store yet: "+err.Error(), "for", Silence)
	case err == nil && (before != nil || first):
		b.cfg.Logger.Info("the object store is ready", "generation", generation)
	}
	if err != nil {
		return retryInterval
	}
	if image, writes := b.cfg.Image(), b.Writes(); image.StoreID() != id || writes != b.reported || before != nil {
		b.reported = writes
		b.cfg.Report()
		if image.Position().Timeline == "" && first { // the owner needs the first timeline soon
			return retryInterval / 10
		}
	}
	return HeartbeatInterval
}

// refuse ends the lease at once.
func (b *Bucket) refuse(verdict error) {
	b.report(verdict)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.problem, b.leaseEnd = verdict, time.Time{}
}

// verify returns the id of the store and the generation of this cluster, if it may write. It claims a store that has no
// owner, unless the cluster has used another.
func (b *Bucket) verify(ctx context.Context) (id string, generation int64, err error) {
	if id, err = b.identify(ctx); err != nil {
		return "", 0, err
	}
	image := b.cfg.Image()
	owner, version, err := b.readOwner(ctx, image)
	if err != nil {
		return "", 0, err
	}
	if !b.conditionsHold {
		if err := CheckConditions(ctx, timed{b}, fmt.Sprint(b.cluster, "-", b.cfg.NodeID)); err != nil {
			return "", 0, err
		}
		b.conditionsHold = true
	}
	descent, _ := image.Locate(owner.Position)
	newer := descent == metadata.Past && image.Position().Timeline != owner.Position.Timeline
	if descent == metadata.Past {
		owner.Position = image.Position()
	}
	// One heartbeat is enough for the cluster: a node writes only if no other has since its last check.
	if b.notePlace(&owner, image) || newer || version == "" || b.ownerVersion == "" || version == b.ownerVersion {
		owner.Heartbeat = b.cfg.Clock.Now()
		if version, err = WriteOwner(ctx, timed{b}, owner, version); errors.Is(err, objstore.ErrConflict) {
			owner, version, err = b.readOwner(ctx, image)
			if err == nil && (version == "" || owner.Position.Timeline != "" && owner.Position.Timeline != image.Position().Timeline) {
				err = errUnchecked
			}
		}
		if err != nil {
			return "", 0, err
		}
	}
	if b.ownerVersion = version; id == "" {
		id, err = NameStore(ctx, timed{b}, b.cfg.Random)
	}
	return id, owner.Generation, err
}

// readOwner fails unless the owner is this cluster. If there is none, it returns the owner to write, and no version.
func (b *Bucket) readOwner(ctx context.Context, image *metadata.MetadataImage) (Owner, string, error) {
	known := b.Generation()
	owner, version, err := ReadOwner(ctx, timed{b})
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return Owner{Cluster: b.cluster, Generation: max(1, known, image.StoreGeneration())}, "", b.checkRead(ctx, true)
	case err != nil:
		return Owner{}, "", err
	case owner.Cluster != b.cluster:
		return Owner{}, "", fmt.Errorf("%w: its owner is %s, and this cluster is %s", ErrOtherOwner, owner.Cluster, b.cluster)
	case known != 0 && owner.Generation != known && owner.Position.Timeline == "": // a claim has a position
		return Owner{}, "", fmt.Errorf("%w: a restore has changed its generation from %d to %d", ErrOtherOwner, known, owner.Generation)
	}
	return owner, version, b.checkSuccession(image, owner, version)
}
