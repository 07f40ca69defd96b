package metadata

import (
	"slices"
	"testing"
)

func TestUsage(t *testing.T) {
	replicas := []ReplicaSize{{PartitionID{UUID{1}, 7}, 5 << 30}, {PartitionID{UUID{2}, 0}, 300}, {PartitionID{UUID{1}, 0}, 20}}
	dirs := []DirUsage{{ID: UUID{8}, Used: 5 << 30, Free: 1 << 39, Deleted: 9}, {ID: UUID{9}, Used: 320, Free: 7, Cordoned: true}}
	const figures = 7 * 28
	for limit, listed := range map[int]int{1 << 20: 3, 16 + figures + 2*28: 2, 16 + figures + 2*28 - 1: 1, 16 + 28: 1, 0: 0} {
		u, err := DecodeUsage(EncodeUsage(dirs, replicas, limit))
		if err != nil {
			t.Fatal(err)
		}
		want := dirs
		if limit < figures { // the report of an earlier release
			want = []DirUsage{{Used: 5<<30 + 320, Free: 1 << 39}}
		}
		if !slices.Equal(u.Dirs, want) || len(u.Sizes) != listed {
			t.Errorf("limit %d: %+v", limit, u)
		}
		for _, r := range replicas[:listed] {
			if u.Size(r.PartitionID) != r.Bytes {
				t.Errorf("limit %d: %+v has %d bytes", limit, r, u.Size(r.PartitionID))
			}
		}
	}
	for _, size := range []int{0, 15, 17, 16 + 27, 16 + 28*(MaxUsageReplicas+1)} {
		if _, err := DecodeUsage(make([]byte, size)); err == nil {
			t.Errorf("a report of %d bytes is accepted", size)
		}
	}
}
