package backup

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine/objstore/objstoretest"
	"kserver/protocol/operations"
)

func pointsOf(t *testing.T, n int) (*objstoretest.Store, *Points) {
	store, points := objstoretest.New(nil), &Points{}
	for i := range n {
		points.Pending = &Point{Taken: time.Unix(int64(1+i), 1).UTC()}
		points.Publish(true)
		err := points.Write(t.Context(), store)
		if err == nil {
			points, err = LoadPoints(t.Context(), store)
		}
		if err != nil || len(points.History) != i || len(points.Copies) > 0 {
			t.Fatal(points, err)
		}
	}
	return store, points
}

// Any broker may publish a point, and the others must learn whether its predecessor is spare.
func TestOtherBrokersSeeThatAPointIsSpare(t *testing.T) {
	store, known := pointsOf(t, 1)
	points, _ := LoadPoints(t.Context(), store)
	points.Safe.Spare, points.Pending = true, &Point{Taken: time.Unix(9, 0).UTC()}
	points.Publish(true)
	if err := points.Write(t.Context(), store); err != nil {
		t.Fatal(err)
	}
	if seen, err := ReloadPoints(t.Context(), store, known); err != nil || !seen.History[0].Spare {
		t.Error(seen, err)
	}
}

func TestDamagedPointIsReported(t *testing.T) {
	store, points := pointsOf(t, 3)
	store.Remove(historyKey(points.History[0].Taken))
	if points, err := LoadPoints(t.Context(), store); err != nil || points.Damage == nil || len(points.History) != 1 {
		t.Error(points, err)
	}
}

func TestOnlyAClaimEndsTheHistory(t *testing.T) {
	for cluster, want := range map[string]int{"": 0, "restored": 3} {
		_, points := pointsOf(t, 3)
		points.Pending = &Point{Cluster: cluster, Generation: 2}
		if points.Publish(true); len(points.History) != want {
			t.Errorf("cluster %q keeps %d points", cluster, len(points.History))
		}
	}
}

func TestHeadDoesNotRepeatSharedParts(t *testing.T) {
	for _, parts := range []int{10, 2000} {
		a := &Archive{prefix: "p/"}
		for i := range parts + 40 {
			if a.Parts = append(slices.Clone(a.Parts), Part{SHA256: digest(fmt.Append(nil, i))}); i >= parts {
				a.Earlier = append(a.Earlier, Version{Sequence: int64(i), Parts: a.Parts, Content: contentOf(a.Parts)})
			}
		}
		b, _ := json.Marshal(a)
		read := &Archive{prefix: "p/"}
		if err := json.Unmarshal(b, read); err != nil || !reflect.DeepEqual(read, a) {
			t.Fatalf("%d parts: the head has changed: %v", parts, err)
		}
		if len(b) > 1<<20 {
			t.Errorf("%d parts: %d bytes", parts, len(b))
		}
	}
}

func TestThinning(t *testing.T) {
	for name, c := range map[string]struct{ notSpare, kept []int }{ // of points five minutes apart, from a full hour on
		"by age":                  {nil, []int{0, 12, 14}},
		"a change of settings":    {[]int{5}, []int{0, 4, 5, 12, 14}},
		"an earlier release's":    {[]int{0, 1, 2}, []int{0, 1, 2, 12, 14}},
		"a change after the last": {[]int{14}, []int{0, 12, 13, 14}},
	} {
		begin, all := time.Unix(1_800_000_000, 0).Truncate(time.Hour), []*Point{}
		for i := range 15 {
			all = append(all, &Point{Taken: begin.Add(time.Duration(i) * 5 * time.Minute), Spare: !slices.Contains(c.notSpare, i)})
		}
		points := &Points{History: slices.Clone(all)}
		points.Thin(begin.Add(9 * time.Hour))
		points.Thin(begin.Add(10 * time.Hour))
		var kept []int
		for _, point := range points.History {
			kept = append(kept, slices.Index(all, point))
		}
		if !slices.Equal(kept, c.kept) {
			t.Errorf("%s: the points %v are kept, want %v", name, kept, c.kept)
		}
	}
}

func TestThinningAllowsForAStaleReport(t *testing.T) {
	begin, points := time.Unix(1_800_000_000, 0).Truncate(time.Hour), &Points{}
	for i := range 30 {
		points.History = append(points.History, &Point{Taken: begin.Add(time.Duration(i) * time.Second), Spare: i != 20})
	}
	points.Thin(begin.Add(9 * time.Hour))
	if kept := points.History; len(kept) != 8 || kept[1].Taken.Sub(begin) != 15*time.Second {
		t.Errorf("%d points are kept, want the first, the last, and those from 15 to 20 s", len(kept))
	}
}

func TestFormerSnapshotLosesItsExpiredVersions(t *testing.T) {
	b := newWorld(t).newBroker()
	b.apply(&metadata.TopicRecord{Name: "t", ID: topicID}, &metadata.PartitionRecord{TopicID: topicID, Partition: ledInEpoch(0)})
	head := &Archive{prefix: snapshotPrefix(partition), Written: b.clock.Now()}
	for _, text := range []string{"expired", "needed", "last"} {
		if head.Sequence > 0 {
			head.Earlier = head.versions()
		}
		head.Sequence++
		head.Parts, head.Content = []Part{{Sequence: head.Sequence, SHA256: text}}, head.Sequence
		_, err := put(t.Context(), b.store, head.partKey(head.Parts[0]), text, "")
		b.must(err)
	}
	_, err := put(t.Context(), b.store, head.prefix+headName, head, "")
	b.must(err)
	points := &Points{Safe: &Point{Topics: map[metadata.UUID][]operations.Mark{topicID: {{End: 1, Snapshot: 2}}}}}
	b.must(points.Write(t.Context(), b.store))

	b.clock.Advance(3 * staleMargin)
	want := []string{head.prefix + "2-needed", head.prefix + "3-last", head.prefix + headName}
	if got := b.store.Keys(head.prefix); !slices.Equal(got, want) {
		t.Errorf("the bucket has %v, want %v", got, want)
	}
}
