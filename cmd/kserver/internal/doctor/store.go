package doctor

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/tier/bucket"
	"kserver/cluster/tier/stores"
	"kserver/engine/objstore"
)

const storeCheck = "object store"

// objectStore tests the store of tiered storage as the broker would, with one small object that it deletes again.
func objectStore(ctx context.Context, b *configs.Broker) []Finding {
	if b.Remote.URL == "" || !b.Roles.Broker {
		return nil
	}
	store, err := stores.Open(b.Remote)
	if err != nil {
		return []Finding{{Problem, storeCheck, err.Error(), "correct " + configs.RemoteURL}}
	}
	if connections, ok := store.(io.Closer); ok {
		defer connections.Close()
	}
	ctx, cancel := context.WithTimeout(ctx, b.Remote.RequestTimeout)
	defer cancel()
	clusterID := storedClusterID(b)
	findings := examineStore(ctx, store, clusterID)
	if clusterID == "" || findings[len(findings)-1].Level != OK {
		return findings
	}
	return append(append(findings, protection(ctx, store)...), backupAge(ctx, b))
}

// examineStore checks the access, the conditional writes and the owner. clusterID is "" on empty disks.
func examineStore(ctx context.Context, store objstore.Store, clusterID string) []Finding {
	failure := func(err error) []Finding {
		if errors.Is(err, context.DeadlineExceeded) {
			err = bucket.ErrTimeout
		}
		return []Finding{{Problem, storeCheck, err.Error(), bucket.Advice(err)}}
	}
	owner, _, err := bucket.ReadOwner(ctx, store)
	unused := errors.Is(err, objstore.ErrNotFound)
	if err != nil && !unused {
		return failure(err)
	}
	if err := bucket.CheckConditions(ctx, store, "doctor-"+rand.Text()); err != nil {
		return failure(err)
	}
	const check = "store owner"
	works := ok(storeCheck, "reads, writes, conditional writes, listing and deletion work")
	ownerID, _, _ := strings.Cut(owner.Cluster, "@") // see metadata.MetadataImage.Identity
	ownedBy := fmt.Sprintf("cluster %s, which last wrote at %s", ownerID, owner.Heartbeat.Format(time.RFC3339))
	switch {
	case unused && clusterID != "":
		return []Finding{works, {Warning, check, "none: the store is empty", "if the cluster has used a store before: " + bucket.Advice(bucket.ErrWrongStore)}}
	case unused:
		return []Finding{works, ok(check, "none yet")}
	case clusterID == "":
		return []Finding{works, {Warning, check, ownedBy, "unless this node joins that cluster: " + bucket.Advice(bucket.ErrOtherOwner)}}
	case ownerID != clusterID:
		return []Finding{works, {Problem, check, ownedBy + "; this node is in " + clusterID, bucket.Advice(bucket.ErrOtherOwner)}}
	}
	return []Finding{works, ok(check, ownedBy)}
}
