package restore

import (
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kserver/cluster/tier/bucket"
	"kserver/engine/objstore/objstoretest"
	"kserver/protocol/operations"
)

var newCluster = &target{Restored: operations.Restored{Identity: "new"}}

func TestTakeOver(t *testing.T) {
	for _, c := range []struct {
		name  string
		skew  time.Duration // of the old cluster's clock
		alive bool
		takes time.Duration
	}{
		{name: "running", alive: true},
		{name: "running with a slow clock", skew: -time.Hour, alive: true},
		{name: "just stopped", takes: silence},
		{name: "stopped with a fast clock", skew: time.Hour, takes: silence},
		{name: "stopped an hour ago", skew: -time.Hour, takes: bucket.Silence},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, store, began := t.Context(), objstoretest.New(nil), time.Now()
				version := ""
				beat := func() {
					version, _ = bucket.WriteOwner(ctx, store, bucket.Owner{Cluster: "old", Generation: 3, Heartbeat: time.Now().Add(c.skew)}, version)
				}
				beat()
				if c.alive {
					time.AfterFunc(2*bucket.HeartbeatInterval, beat)
				}
				r := &Restorer{Store: store, Progress: func(string) {}}
				err := r.claimBucket(ctx, newCluster)
				owner, _, _ := bucket.ReadOwner(ctx, store)
				if c.alive {
					if err == nil || !strings.Contains(err.Error(), "still writes") || owner.Cluster != "old" {
						t.Fatalf("error %v, owner %+v: want a refusal", err, owner)
					}
					return
				}
				if err != nil || owner.Cluster != "new" || owner.Generation != 4 || time.Since(began) != c.takes {
					t.Fatalf("error %v, owner %+v after %v: want generation 4 after %v", err, owner, time.Since(began), c.takes)
				}
				err = r.claimBucket(ctx, newCluster)
				if again, _, _ := bucket.ReadOwner(ctx, store); err != nil || !reflect.DeepEqual(again, owner) {
					t.Fatalf("a repeated claim: error %v, owner %+v", err, again)
				}
			})
		})
	}
}

// TestTakeOverAfterTheOwnerWasLost starts from a new cluster that found no owner, and so claimed the first generation.
func TestTakeOverAfterTheOwnerWasLost(t *testing.T) {
	ctx, store := t.Context(), objstoretest.New(nil)
	if _, err := bucket.WriteOwner(ctx, store, bucket.Owner{Cluster: "new", Generation: 1}, ""); err != nil {
		t.Fatal(err)
	}
	r := &Restorer{Store: store}
	err := r.claimBucket(ctx, newCluster)
	if owner, _, _ := bucket.ReadOwner(ctx, store); err == nil || !strings.Contains(err.Error(), "restart") || owner.Generation < 1000 {
		t.Fatalf("error %v, owner %+v: want a generation above that of any manifest", err, owner)
	}
	if err := r.claimBucket(ctx, newCluster); err != nil {
		t.Fatal(err)
	}
}

func TestOwnedBucketWithoutABackup(t *testing.T) {
	r := &Restorer{Store: objstoretest.New(time.Now)}
	if _, err := r.List(t.Context()); err != errNoBackup {
		t.Errorf("an unused bucket: %v", err)
	}
	if _, err := bucket.WriteOwner(t.Context(), r.Store, bucket.Owner{Cluster: "new", Generation: 1}, ""); err != nil {
		t.Fatal(err)
	}
	if _, err := r.List(t.Context()); err == nil || !strings.Contains(err.Error(), "belongs to the cluster new") {
		t.Errorf("an owned bucket: %v", err)
	}
}
