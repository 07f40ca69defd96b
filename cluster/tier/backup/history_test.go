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

// Release 0.6 knows no History, and removes the expired copies before it deletes any object.
func TestEarlierBrokerEndsTheHistory(t *testing.T) {
	store, _ := pointsOf(t, 3)
	for _, isBroker := range []bool{false, true} {
		var old Points
		version, err := get(t.Context(), store, pointsKey, &old)
		if isBroker && !old.DropExpiredCopies(time.Unix(0, 0)) {
			t.Fatal("the broker has no reason to write the points")
		}
		if err == nil {
			_, err = put(t.Context(), store, pointsKey, &old, version)
		}
		if err == nil {
			err = SweepHistory(t.Context(), store)
		}
		points, _ := LoadPoints(t.Context(), store)
		if ended := len(points.History)+len(store.Keys(historyPrefix)) == 0; err != nil || ended != isBroker || points.Safe == nil {
			t.Errorf("a broker: %t, history: %v, %v", isBroker, points.History, err)
		}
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
		read, old := &Archive{prefix: "p/"}, plainArchive{}
		if err := json.Unmarshal(b, read); err != nil || !reflect.DeepEqual(read, a) {
			t.Fatalf("%d parts: the head has changed: %v", parts, err)
		}
		if json.Unmarshal(b, &old) != nil || len(b) > 1<<20 || (len(old.Earlier) == len(a.Earlier)) != (parts == 10) {
			t.Errorf("%d parts: %d bytes, of which earlier releases read %d versions", parts, len(b), len(old.Earlier))
		}
	}
}

func TestThinningKeepsTheLastPointBeforeALoss(t *testing.T) {
	type offsets [2]int64 // the start and the end; zero if the point lacks the topic
	for name, c := range map[string]struct {
		marks []offsets // of points five minutes apart, from a full hour on
		kept  []int
	}{
		"nothing is deleted":   {[]offsets{{0, 1}, {0, 2}, {0, 3}, {0, 4}}, []int{0}},
		"a wrong retention":    {[]offsets{{0, 1}, {0, 2}, {0, 3}, {3, 4}}, []int{0, 2}},
		"a newly tiered topic": {[]offsets{{}, {10, 50}, {10, 90}, {90, 90}}, []int{0, 2}},
		"an earlier trim":      {[]offsets{{0, 1}, {15, 15}, {15, 90}, {90, 90}}, []int{0, 2}},
		"a deletion":           {[]offsets{{}, {10, 50}, {10, 90}, {}}, []int{0, 2}},
		"three purges":         {[]offsets{{0, 1}, {0, 5}, {6, 7}, {6, 9}, {10, 11}, {10, 15}, {16, 17}}, []int{0, 1, 3, 5}},
		"an unclean election":  {[]offsets{{0, 1}, {0, 5}, {0, 9}, {0, 6}}, []int{0, 2}},
	} {
		begin, all := time.Unix(1_800_000_000, 0).Truncate(time.Hour), []*Point{}
		for i, m := range c.marks {
			all = append(all, &Point{Taken: begin.Add(time.Duration(i) * 5 * time.Minute)})
			if m != (offsets{}) {
				all[i].Topics = map[metadata.UUID][]operations.Mark{topicID: {{Start: m[0], End: m[1]}}}
			}
		}
		points := &Points{History: slices.Clone(all[:len(all)-1]), Safe: all[len(all)-1]}
		points.Thin(begin.Add(9 * time.Hour))
		var kept []int
		for _, point := range points.History {
			kept = append(kept, slices.Index(all, point))
		}
		if !slices.Equal(kept, c.kept) {
			t.Errorf("%s: the points %v are kept, want %v", name, kept, c.kept)
		}
	}
}

// A wrong retention lasts all night, beside a busy topic that keeps its records only for moments.
func TestShortLivedRecordsCrowdOutNoBridge(t *testing.T) {
	const mistake, busy = 5, 1_000_000
	begin, points := time.Unix(1_800_000_000, 0).Truncate(time.Hour), &Points{}
	for i := range int64(2 * maxBridges) {
		orders := operations.Mark{End: 10 * i}
		if i > mistake {
			orders.Start = orders.End - 10
		}
		points.Pending = &Point{Taken: begin.Add(time.Duration(i) * time.Minute), Topics: map[metadata.UUID][]operations.Mark{
			topicID: {orders}, {9}: {{Start: busy * i, End: busy*i + busy/2}},
		}}
		points.Publish(true)
		points.Thin(points.Safe.Taken)
	}
	whole := func(p *Point) bool { return p.Mark(partition) == operations.Mark{End: 10 * mistake} }
	if n := len(points.History); !slices.ContainsFunc(points.History, whole) || n > 60+10+2*bridgesPerTopic {
		t.Errorf("%d points are kept, and the last before the mistake: %t", n, slices.ContainsFunc(points.History, whole))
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
