package sim

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/bucket"
	"kserver/cluster/tier/manifest"
	"kserver/protocol/recordbatch"
)

var copiedLayouts = [][]role{layout(0, 1, 0), layout(0, 3, 0), layout(1, 0, 2)}

// uploading starts a cluster whose producers write to a tiered topic, and waits for its first uploads.
func (w *world) uploading(roles []role) {
	s := plainShape(1)
	s.Roles, s.Tiered, s.MinISR = roles, true, 1
	s.Replicas = len(slices.DeleteFunc(slices.Clone(roles), func(r role) bool { return !r.broker() }))
	w.pace, w.checks.off = 200*time.Millisecond, true // a copy has none of the cluster's guarantees
	w.begin(s)
	w.createTopic(newTopic(topicName, partitions, -1, w.drawTiering()...))
	w.write()
	w.awaitUploads()
}

func (w *world) write() {
	for i := range int32(partitions) {
		w.flow(partition{topicName, i})
	}
}

// flow sends one record after the other to a partition's leader, and checks nothing.
func (w *world) flow(to partition) {
	if t, ok := w.checks.newest.Topic(to.topic); ok && t.Partitions[to.index].Leader > 0 {
		w.operator.send(t.Partitions[to.index].Leader, plainProduce(to, w.Now(), fmt.Sprint(w.rand.Uint64())), func(kmsg.Response) {})
	}
	w.AfterFunc(w.upTo(w.pace), func() { w.flow(to) })
}

func plainProduce(to partition, now time.Time, value string) kmsg.Request {
	builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: -1})
	builder.Append(now.UnixMilli(), []byte(value), []byte(value))
	batch, _ := builder.Build()
	return &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: adminTimeoutMs, Topics: []kmsg.ProduceRequestTopic{{
		Topic: to.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: to.index, Records: batch}},
	}}}
}

// uploaded returns the segments that the manifests name, with their records.
func (w *world) uploaded() map[string]string {
	w.store.inspected = true
	defer func() { w.store.inspected = false }()
	all := map[string]string{}
	t, _ := w.checks.newest.Topic(topicName)
	for i := range int32(partitions) {
		p := manifest.Partition{TopicID: t.ID, Index: i}
		_, segments, _ := loadSegments(w.store, p)
		for _, s := range segments {
			all[p.LogKey(s)] = string(w.store.Bytes(p.LogKey(s)))
		}
	}
	return all
}

func (w *world) awaitUploads() {
	before := len(w.uploaded())
	if !w.await(2*time.Minute, func() bool { return len(w.uploaded()) > before+4 }) {
		w.failf("nothing is uploaded: %+v", w.status().Health)
	}
}

// expectUploaded checks that the manifests still have the bytes of each segment, by itself or in a merged one.
func (w *world) expectUploaded(want map[string]string) {
	have := w.uploaded()
	for _, key := range slices.Sorted(maps.Keys(want)) {
		holds := func(other string) bool {
			return path.Dir(other) == path.Dir(key) && strings.Contains(have[other], want[key])
		}
		if !slices.ContainsFunc(slices.Collect(maps.Keys(have)), holds) {
			w.failf("the bucket has lost %s", key)
		}
	}
}

// onSameStore returns a cluster that has no nodes yet.
func (w *world) onSameStore() *world {
	c := newWorld(Config{Seed: w.cfg.Seed + 1<<32, Log: w.cfg.Log})
	c.shape, c.pace, c.checks.off, c.checks.newest = w.shape, w.pace, true, metadata.NewImage("")
	c.operator, c.store = c.newAdmin(), c.newStore()
	c.store.Store = w.store.Store
	c.heal()
	return c
}

// copyDisks returns a cluster on snapshots of the disks, with the same store. Its nodes are down.
func (w *world) copyDisks(stopped bool) *world {
	c := w.onSameStore()
	for _, m := range slices.Backward(w.machines) { // controllers last
		if stopped {
			m.afterStop = m.cancelPendingStart
			m.leave()
			if !w.await(5*time.Minute, func() bool { return !m.up() }) {
				w.failf("node %d does not stop", m.id)
			}
		}
	}
	for _, m := range w.machines {
		copied := c.newMachine(m.role)
		copied.tuning, copied.disk = m.tuning, m.disk.Crash(1)
		if stopped {
			m.start()
		}
	}
	return c
}

// beside runs two clusters on one store, in turns.
func (w *world) beside(other *world, d time.Duration) {
	for end := w.Now().Add(d); w.Now().Before(end); {
		until := w.Now().Add(100 * time.Millisecond)
		for _, x := range []*world{other, w} {
			x.store.SetFaults(x.store.call)
			x.run(until.Sub(x.Now()), nil)
		}
	}
}

// startBeside starts a copy that wants to delete all records.
func (w *world) startBeside(original *world) {
	w.run(original.Now().Sub(w.Now()), nil)
	for _, m := range w.machines {
		m.start()
	}
	original.beside(w, 15*time.Second)
	w.write()
	w.operator.order(alterTopic(topicName, "local.retention.ms", "1"), alterTopic(topicName, "retention.ms", "1"))
}

// TestCopiesOfTheDisks starts a second cluster from volume snapshots, beside the original or in its place.
func TestCopiesOfTheDisks(t *testing.T) {
	t.Parallel()
	for seed := range variants(12) {
		roles, stopped, replaces := copiedLayouts[seed%3], seed/3%2 == 1, seed/6 == 1
		r := simulate(Config{Seed: seed}, func(w *world) {
			w.uploading(roles)
			c := w.copyDisks(stopped)
			w.awaitUploads()
			if w.run(2*bucket.HeartbeatInterval, nil); replaces {
				for _, m := range w.machines {
					m.die(true)
					m.cancelPendingStart()
				}
			}
			want := w.uploaded()
			c.startBeside(w)
			w.beside(c, 2*bucket.Lease)
			if w.expectUploaded(want); !replaces {
				w.awaitUploads()
			}
			c.store.SetFaults(c.store.call)
			if problems := strings.Join(c.status().Health.Problems, "; "); !strings.Contains(problems, bucket.ErrOtherCopy.Error()) {
				w.failf("the copy reports the problems %q", problems)
			}
		})
		if r.Err != nil {
			t.Errorf("%v, copied while stopped %t, replaces the original %t: %v", roles, stopped, replaces, r.Err)
		}
	}
}
