package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/bucket"
	"kserver/cluster/tier/manifest"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// application writes to one output topic after the other. After each record, the group with the topic's name commits the
// number of records that the topic then has.
type application struct {
	*admin
	output partition
	acked  map[string]map[int64]string // the values by topic and offset
}

func (a *application) nextOutput() {
	a.output.topic = fmt.Sprint("out-", len(a.acked))
	a.acked[a.output.topic] = map[int64]string{}
	settings := pick(a.w, a.w.drawTiering(), []string{"cleanup.policy", "compact"})
	a.order(createTopics(newTopic(a.output.topic, 1, -1, settings...)))
	a.w.AfterFunc(a.w.upTo(20*time.Second), a.nextOutput)
}

func (a *application) work() {
	to, value := a.output, fmt.Sprint(a.w.rand.Uint64())
	t, ok := a.w.checks.newest.Topic(to.topic)
	if !ok || t.Partitions[0].Leader == metadata.NoLeader {
		a.again(a.work)
		return
	}
	a.send(t.Partitions[0].Leader, plainProduce(to, a.w.Now(), value), func(r kmsg.Response) {
		response, _ := r.(*kmsg.ProduceResponse)
		if response == nil || response.Topics[0].Partitions[0].ErrorCode != 0 {
			a.again(a.work)
			return
		}
		offset := response.Topics[0].Partitions[0].BaseOffset
		a.acked[to.topic][offset] = value
		a.askCoordinator(coordinator.KeyGroup, to.topic, func() kmsg.Request { return commitRequest(to.topic, offset+1) }, func(kmsg.Response) {
			a.lose(coordinator.KeyGroup, to.topic)
			a.w.AfterFunc(a.w.upTo(a.w.pace), a.work)
		})
	})
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(finding{err})
	}
	return value
}

// restorable is what a restore would find in the store.
type restorable struct {
	image   *metadata.MetadataImage
	stored  map[string]*backup.Stored // of the first partition of each topic
	commits []backup.Commit
	point   *backup.Point
}

func (w *world) restorable() restorable {
	w.store.inspected = true
	defer func() { w.store.inspected = false }()
	ctx := context.Background()
	r := restorable{image: must(backup.LoadMetadata(ctx, w.store)).Image, stored: map[string]*backup.Stored{}}
	points, _ := backup.LoadPoints(ctx, w.store) // empty before the first one
	if r.point = points.Safe; r.point == nil {
		return r
	}
	for t := range r.image.Topics() {
		p := manifest.Partition{TopicID: t.ID}
		if s := must(backup.Verify(ctx, w.store, p, new(r.point.Mark(p)), backup.Listed)); s != nil && !t.Internal {
			r.stored[t.Name] = s
		}
	}
	for i := range int32(len(r.point.Topics[r.point.Offsets])) {
		r.commits = append(r.commits, must(r.point.GroupOffsets(ctx, w.store, i))...)
	}
	return r
}

// expectSafeOffsets checks the store again and again, for a time in which all disks may be lost at any moment.
func (w *world) expectSafeOffsets(d time.Duration) {
	for end := w.Now().Add(d); w.Now().Before(end); w.run(200*time.Millisecond, nil) {
		r := w.restorable()
		for _, c := range r.commits {
			if s := r.stored[c.Group]; s == nil || s.End < c.Offset {
				w.failf("a restore would skip work: the group %s has the offset %d, and its output is %+v", c.Group, c.Offset, s)
			}
		}
	}
}

// restoreRequest repeats a request until it succeeds.
func (w *world) restoreRequest(what operations.Restore) (result operations.Restored) {
	w.expect("the controller does not restore", func() string {
		r, _ := w.call(w.operator.anyNode(), clientPort, &protocol.RestoreRequest{Arguments: must(json.Marshal(what))}).(*protocol.RestoreResponse)
		if r == nil || r.ErrorCode != 0 || json.Unmarshal(r.Result, &result) != nil {
			return fmt.Sprintf("%+v", r)
		}
		return ""
	})
	return result
}

// restoreInto does what the command does to bring the topics into a new cluster, with faults between its steps.
func (w *world) restoreInto(r restorable, possible []fault) {
	identity := w.restoreRequest(operations.Restore{}).Identity
	w.store.inspected = true
	old, version, _ := bucket.ReadOwner(context.Background(), w.store)
	must(bucket.WriteOwner(context.Background(), w.store, bucket.Owner{Cluster: identity, Generation: old.Generation + 1}, version))
	w.store.inspected = false
	for t := range r.image.Topics() {
		if s := r.stored[t.Name]; s != nil && len(t.Partitions) == 1 {
			w.restoreRequest(operations.Restore{Topic: &operations.RestoredTopic{
				Name: t.Name, ID: t.ID.String(), Configs: t.Configs, ReplicationFactor: -1, LeaderEpoch: s.LeaderEpoch + 1, Ends: []int64{s.End},
				Marks: []operations.Mark{r.point.Mark(manifest.Partition{TopicID: t.ID})},
			}})
			w.fail(pick(w, possible...))
			w.run(w.upTo(time.Second), nil)
			w.relieve()
		}
	}
}

// unserved is met when a leader serves the acknowledged values below the offset end.
func (w *world) unserved(topic string, end int64, acked map[int64]string) string {
	for next := int64(0); next < end; {
		t, _ := w.checks.newest.Topic(topic)
		p := t.Partitions[0]
		if p.Leader == metadata.NoLeader {
			return topic + " has no leader"
		}
		req := (&consumer{from: partition{topic, 0}, next: next, epoch: -1}).request(leader{p.Leader, p.LeaderEpoch})
		r, _ := w.call(p.Leader, clientPort, req).(*kmsg.FetchResponse)
		if r == nil || len(r.Topics) == 0 || len(r.Topics[0].Partitions[0].RecordBatches) == 0 {
			return fmt.Sprintf("%s has no records at offset %d of %d: %+v", topic, next, end, r)
		}
		for b, rest, err := recordbatch.Next(r.Topics[0].Partitions[0].RecordBatches); err == nil; b, rest, err = recordbatch.Next(rest) {
			if b.BaseOffset() != next || next >= end || !bytes.Contains(b, []byte(acked[next])) {
				w.failf("%s: the record at offset %d is lost, has changed, or is after the point", topic, next)
			}
			next = b.NextOffset()
		}
	}
	return ""
}

// TestRestoreUnderFaults loses all disks of a cluster with faults, and restores its bucket into another with faults.
func TestRestoreUnderFaults(t *testing.T) {
	t.Parallel()
	names := []string{
		"power loss", "kill", "controlled stop", "process freezes", "thread stalls", "cut off", "cut from the controller",
		"store calls fail", "slow store", "cut from the store", "store is not mounted", "writes are denied",
	}
	possible := slices.DeleteFunc(slices.Concat(faults, storeFaults), func(f fault) bool { return !slices.Contains(names, f.name) })
	commits := 0
	for seed := range variants(9) {
		r := simulate(Config{Seed: seed}, func(w *world) {
			w.uploading(copiedLayouts[seed%3])
			app := &application{admin: w.newAdmin(), acked: map[string]map[int64]string{}}
			app.nextOutput()
			app.work()
			w.expectSafeOffsets(10 * time.Second)
			w.store.denied = deniedPrefixes[seed/3%3] // for several points
			w.expectSafeOffsets(40 * time.Second)
			w.heal()
			for range 10 {
				w.fail(pick(w, possible...))
				w.expectSafeOffsets(w.upTo(5 * time.Second))
				if w.chance(0.6) {
					w.relieve()
					w.expectSafeOffsets(w.upTo(10 * time.Second))
				}
			}
			found := w.restorable()
			commits += len(found.commits)

			next := w.successor()
			next.restoreInto(found, possible)
			for i := range len(app.acked) {
				if topic := fmt.Sprint("out-", i); found.stored[topic] != nil {
					next.expect("a restored topic is not served", func() string {
						return next.unserved(topic, found.stored[topic].End, app.acked[topic])
					})
				}
			}
		})
		if r.Err != nil {
			t.Errorf("seed %d: %v", seed, r.Err)
		}
	}
	if commits == 0 {
		t.Error("no restore had offsets")
	}
}

// successor returns a new cluster with the same store.
func (w *world) successor() *world {
	c := w.onSameStore()
	c.store.SetFaults(c.store.call)
	c.run(w.Now().Sub(c.Now()), nil)
	c.startNodes(w.shape.Roles)
	return c
}
