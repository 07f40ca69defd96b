package observer

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/snapshots"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/peer/peertest"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/protocol/recordbatch"
)

// memLog is a metadata log in memory. It implements Log and SourceLog.
type memLog struct {
	start   int64
	batches []recordbatch.Batch
	before  []string // values of the records that only a snapshot has
}

func (l *memLog) Start() int64 { return l.start }

func (l *memLog) End() int64 {
	if len(l.batches) == 0 {
		return l.start
	}
	return l.batches[len(l.batches)-1].NextOffset()
}

func (l *memLog) Size() (n int64) {
	for _, b := range l.batches {
		n += int64(len(b))
	}
	return n
}

func (l *memLog) DropBefore(offset int64) error {
	l.batches = slices.DeleteFunc(l.batches, func(b recordbatch.Batch) bool { return b.BaseOffset() < offset })
	l.start = max(l.start, offset)
	return nil
}

func (l *memLog) Append(b []byte, epoch int32) error {
	for b = bytes.Clone(b); len(b) > 0; {
		batch, rest, err := recordbatch.Next(b)
		if err != nil || batch.BaseOffset() != l.End() || batch.PartitionLeaderEpoch() > epoch {
			return fmt.Errorf("batch %d of epoch %d behind %d, from the leader of epoch %d: %v", batch.BaseOffset(), batch.PartitionLeaderEpoch(), l.End(), epoch, err)
		}
		l.batches, b = append(l.batches, batch), rest
	}
	return nil
}

func (l *memLog) Truncate(offset int64) error {
	for l.End() > offset && len(l.batches) > 0 {
		l.batches = l.batches[:len(l.batches)-1]
	}
	return nil
}

func (l *memLog) TruncateFullyAndStartAt(offset int64) error {
	l.start, l.batches = offset, nil
	return nil
}

func (l *memLog) Read(offset int64, maxBytes int) (out []byte, _ error) {
	for _, b := range l.batches {
		if b.BaseOffset() >= offset && (len(out) == 0 || len(out)+len(b) <= maxBytes) {
			out = append(out, b...)
		}
	}
	return out, nil
}

func (l *memLog) LatestEpoch() int32 {
	if len(l.batches) == 0 {
		return -1
	}
	return l.batches[len(l.batches)-1].PartitionLeaderEpoch()
}

func (l *memLog) EndOffsetForEpoch(epoch int32) (int32, int64) {
	for _, b := range slices.Backward(l.batches) {
		if b.PartitionLeaderEpoch() <= epoch {
			return b.PartitionLeaderEpoch(), b.NextOffset()
		}
	}
	return -1, -1
}

// add appends a batch of n records.
func (l *memLog) add(t *testing.T, epoch int32, n int) {
	t.Helper()
	text := fmt.Sprint(epoch, " ", l.End())
	records := []metadata.Record{&metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceBroker}, Name: "k", Value: &text}}
	for len(records) < n {
		records = append(records, metadata.NoOpRecord{})
	}
	b, err := metadata.EncodeBatches(records, l.End(), epoch, 0)
	if err == nil {
		err = l.Append(b, epoch)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// world is an observer, node 9, and two controllers in virtual time.
type world struct {
	t       *testing.T
	clock   *clock.Manual
	network *peertest.Network
	sources map[int32]*Source
	logs    map[int32]*memLog
	leader  int32
	epoch   int32

	log      *memLog // the observer's
	fs       vfs.FS
	observer *Observer
	policy   snapshots.Policy
	version  int64    // offset of the last committed record since the last start
	got      []string // values of the records committed since the last start
	current  int
	failed   error
	wrong    bool // the observer belongs to another cluster

	knownCommitted int64 // at the next start
}

func (w *world) Post(f func()) { w.clock.AfterFunc(0, f) }

func newWorld(t *testing.T, seed uint64) *world {
	now := clock.NewManual(time.Unix(1_700_000_000, 0))
	w := &world{
		t: t, clock: now, network: peertest.NewNetwork(now, seed), leader: 1, epoch: 1,
		sources: map[int32]*Source{}, logs: map[int32]*memLog{}, log: &memLog{}, fs: vfs.NewMem(),
	}
	w.network.SetDelay(time.Millisecond, 3*time.Millisecond)
	for id := int32(1); id <= 2; id++ {
		w.logs[id] = &memLog{}
		w.sources[id] = &Source{
			Log: w.logs[id], Leadership: func() Leadership { return Leadership{w.leader, w.leader == id, w.epoch} },
			Node: func(id int32) (peer.Node, bool) { return controller(id), true }, ClusterID: func() string { return "c" }, Clock: now,
			Dir: fmt.Sprint("/", id), FS: w.fs,
		}
		if err := w.fs.MkdirAll(w.sources[id].Dir); err != nil {
			t.Fatal(err)
		}
		w.serve(id)
	}
	if err := w.fs.MkdirAll("/d"); err != nil {
		t.Fatal(err)
	}
	return w
}

func controller(id int32) peer.Node { return peer.Node{ID: id, Host: fmt.Sprint("c", id), Port: 1} }

// serve makes a controller respond to the observer's requests.
func (w *world) serve(id int32) {
	w.network.Join(id, func(req kmsg.Request, answer func(kmsg.Response)) {
		switch req := req.(type) {
		case *kmsg.DescribeClusterRequest:
			resp := kmsg.NewPtrDescribeClusterResponse()
			resp.ClusterID = "c"
			answer(resp)
		case *kmsg.FetchRequest:
			w.sources[id].Fetch(req, func(r *kmsg.FetchResponse) { answer(r) })
		case *kmsg.FetchSnapshotRequest:
			req.MaxBytes = 100
			answer(w.sources[id].FetchSnapshot(req))
		}
	})
}

// start starts the observer.
func (w *world) start() {
	w.t.Helper()
	w.got, w.current, w.failed = nil, 0, nil
	client := w.network.Join(9, nil)
	var err error
	w.observer, err = Open(Config{
		NodeID: 9, Voters: []peer.Node{controller(1), controller(2)}, Log: w.log, Dir: "/d", FS: w.fs, KnownCommitted: w.knownCommitted,
		Found: func(id string) error {
			if w.wrong {
				return errors.New("another cluster")
			}
			return nil
		},
		Snapshots: w.policy, Image: w.image, Background: w,
		Committed: func(c metadata.Committed) {
			w.version = c.LastOffset
			for _, r := range c.Records {
				if r, ok := r.(*metadata.ConfigRecord); ok {
					w.got = append(w.got, *r.Value)
				}
			}
		},
		Restored: func(image *metadata.MetadataImage) {
			w.version = image.Version
			w.got = strings.Split(image.Configs(metadata.ConfigResource{Type: metadata.ResourceBroker})["k"], ",")
		},
		Current: func() { w.current++ }, Failed: func(err error) { w.failed = err },
		Peers: client, Clock: w.clock, Executor: w,
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.observer.Start()
}

// image returns an image with the values that the observer has received.
func (w *world) image() *metadata.MetadataImage {
	d := metadata.NewDelta(metadata.NewImage("c"))
	key := metadata.ConfigResource{Type: metadata.ResourceBroker}
	if err := d.Apply(w.version, &metadata.ConfigRecord{Resource: key, Name: "k", Value: new(strings.Join(w.got, ","))}); err != nil {
		w.t.Fatal(err)
	}
	return d.Image()
}

// stop stops the observer.
func (w *world) stop() {
	w.network.Crash(9)
	w.observer.Close(func() {})
	w.clock.Advance(0)
}

// values returns the values of the records before an offset.
func (l *memLog) values(t *testing.T, before int64) (out []string) {
	out = slices.Clone(l.before)
	for _, b := range l.batches {
		if b.NextOffset() > before {
			break
		}
		c, err := metadata.DecodeBatch(b)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, *c.Records[0].(*metadata.ConfigRecord).Value)
	}
	return out
}

// TestFollow changes the leader, kills and isolates controllers, and restarts the observer. The
// observer always receives the committed records in order, within a second of the last fault.
func TestFollow(t *testing.T) {
	for seed := range uint64(200) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 7))
			w := newWorld(t, seed)
			if seed%2 == 1 {
				w.policy = snapshots.Policy{Bytes: 300, RetentionBytes: 1}
			}
			w.start()
			up := true
			for range 60 {
				lead := w.logs[w.leader]
				switch rnd.IntN(10) {
				case 0, 1, 2, 3:
					lead.add(t, w.epoch, 1+rnd.IntN(4))
					other := w.logs[3-w.leader]
					if err := other.Append(other.missing(lead), w.epoch); err != nil {
						t.Fatal(err)
					}
					w.sources[w.leader].Committed(lead.End())
					w.sources[3-w.leader].Committed(lead.End())
				case 4: // the observer has records that were never committed, as it may from Kafka's controllers
					if !up {
						if w.log.End() == lead.End() {
							w.log.add(t, w.epoch, 1+rnd.IntN(3))
						}
						w.change()
						w.logs[w.leader].add(t, w.epoch, 2) // another record has its offset
						other := w.logs[3-w.leader]
						if err := other.Append(other.missing(w.logs[w.leader]), w.epoch); err != nil {
							t.Fatal(err)
						}
						w.sources[1].Committed(w.logs[1].End())
						w.sources[2].Committed(w.logs[1].End())
					}
				case 5:
					w.change()
				case 6:
					w.network.Crash(w.leader)
					w.serve(w.leader)
				case 7:
					w.network.Isolate([]int32{1, 2, 9}[rnd.IntN(3)])
				case 8:
					if up {
						w.stop()
					} else {
						w.start()
					}
					up = !up
				case 9:
					w.snapshot(rnd.IntN(2) == 0)
				}
				w.clock.Advance(time.Duration(rnd.IntN(300)) * time.Millisecond)
				if rnd.IntN(3) == 0 {
					w.network.Heal()
				}
				if w.failed != nil {
					t.Fatal(w.failed)
				}
			}
			w.network.Heal()
			if !up {
				w.start()
			}
			w.clock.Advance(2 * time.Second)
			lead := w.logs[w.leader]
			if want := lead.values(t, lead.End()); !slices.Equal(w.got, want) || w.current != 1 || w.failed != nil {
				t.Fatalf("got %q, want %q; current %d times, failed: %v", w.got, want, w.current, w.failed)
			}
			lead.add(t, w.epoch, 1)
			w.sources[w.leader].Committed(lead.End())
			w.clock.Advance(15 * time.Millisecond) // two round trips
			if len(w.got) != len(lead.before)+len(lead.batches) {
				t.Error("a committed record takes more than 15 ms")
			}
			if s := w.observer.Status(); !s.Known || s.Leader.ID != w.leader || s.Epoch != w.epoch || s.Committed != lead.End() {
				t.Errorf("%+v", s)
			}
		})
	}
}

// change makes the other controller the leader.
func (w *world) change() {
	w.leader, w.epoch = 3-w.leader, w.epoch+1
	w.sources[1].Changed()
	w.sources[2].Changed()
}

// snapshot makes both controllers write a snapshot and delete its records from their logs. With
// keepOld, one of them keeps an older snapshot.
func (w *world) snapshot(keepOld bool) {
	w.t.Helper()
	text := strings.Join(w.logs[1].values(w.t, w.logs[1].End()), ",")
	draft := metadata.NewDelta(metadata.NewImage("c"))
	key := metadata.ConfigResource{Type: metadata.ResourceBroker}
	if err := draft.ApplyAll([]metadata.Record{&metadata.ConfigRecord{Resource: key, Name: "k", Value: &text}}); err != nil {
		w.t.Fatal(err)
	}
	for id, log := range w.logs {
		if len(log.batches) == 0 {
			continue
		}
		at := metadata.SnapshotID{EndOffset: log.End(), Epoch: log.LatestEpoch()}
		var b []byte
		if err := (metadata.Snapshot{Image: draft.Image()}).Encode(at, 0, func(one recordbatch.Batch) error { b = append(b, one...); return nil }); err != nil {
			w.t.Fatal(err)
		}
		dir := w.sources[id].Dir
		old, err := w.fs.List(dir)
		if err != nil {
			w.t.Fatal(err)
		}
		for _, e := range old {
			if keepOld {
				break
			}
			if err := w.fs.Remove(dir + "/" + e.Name); err != nil {
				w.t.Fatal(err)
			}
		}
		if err := vfs.WriteFile(w.fs, dir+"/"+at.FileName(), b); err != nil {
			w.t.Fatal(err)
		}
		log.before, log.start, log.batches = strings.Split(text, ","), log.End(), nil
	}
}

// missing returns the batches of other that come after the end of l.
func (l *memLog) missing(other *memLog) (out []byte) {
	for _, b := range other.batches[len(l.batches):] {
		out = append(out, b...)
	}
	return out
}

// TestOtherCluster: an observer does not follow the controllers of another cluster, and reports the mismatch.
func TestOtherCluster(t *testing.T) {
	w := newWorld(t, 1)
	w.wrong = true
	w.start()
	w.clock.Advance(time.Second)
	if w.failed == nil || !strings.Contains(w.failed.Error(), "c1:1: another cluster") {
		t.Errorf("failed: %v", w.failed)
	}
}

// TestLostDisk: the observer keeps its committed records even if the controllers have lost them.
func TestLostDisk(t *testing.T) {
	w := newWorld(t, 1)
	for range 3 {
		w.logs[1].add(t, 1, 2)
	}
	w.sources[1].Committed(6)
	w.start()
	w.clock.Advance(time.Second)
	*w.logs[2] = memLog{}
	w.logs[2].add(t, 1, 1)
	w.logs[2].add(t, 2, 1) // a leader begins its epoch with a record
	w.sources[2].Committed(2)
	w.change()
	w.clock.Advance(time.Second)
	if !errors.Is(w.failed, ErrOtherLog) || w.log.End() != 6 {
		t.Errorf("failed: %v; the log ends at %d", w.failed, w.log.End())
	}
	w.stop()
	w.knownCommitted = 4
	w.start()
	w.clock.Advance(5 * time.Second)
	if !errors.Is(w.failed, ErrOtherLog) || w.log.End() != 6 {
		t.Errorf("after a restart, failed: %v; the log ends at %d", w.failed, w.log.End())
	}
}

// behindLeader returns a world where the observer has six committed records. Controller 2 has all six,
// but knows only that the first two are committed.
func behindLeader(t *testing.T) *world {
	w := newWorld(t, 1)
	for range 3 {
		w.logs[1].add(t, 1, 2)
		w.logs[2].add(t, 1, 2)
	}
	w.sources[1].Committed(6)
	w.sources[2].Committed(2)
	w.start()
	w.clock.Advance(time.Second)
	return w
}

// firstCommit lets controller 2 commit in its epoch, and checks that the observer has lost nothing and
// keeps following.
func (w *world) firstCommit() {
	w.t.Helper()
	w.logs[2].add(w.t, w.epoch, 1)
	w.sources[2].Committed(7)
	w.clock.Advance(time.Second)
	if w.failed != nil || len(w.got) != 4 {
		w.t.Errorf("failed: %v; got %q", w.failed, w.got)
	}
}

// TestLeaderBeforeFirstCommit checks that a high watermark below the observer's is not treated as divergence.
func TestLeaderBeforeFirstCommit(t *testing.T) {
	w := behindLeader(t)
	w.change()
	w.sources[2].Fetch(fetchOf(w.observer, w.epoch), func(resp *kmsg.FetchResponse) {
		if d := resp.Topics[0].Partitions[0].DivergingEpoch; d.Epoch >= 0 {
			t.Errorf("equal logs diverge at %+v", d)
		}
	})
	w.clock.Advance(time.Second)
	w.firstCommit()
}

func fetchOf(o *Observer, epoch int32) *kmsg.FetchRequest {
	req := o.fetchRequest()
	req.Topics[0].Partitions[0].CurrentLeaderEpoch = epoch
	return req
}

// commit commits n batches on controller 1, and gives the observer time to fetch each.
func (w *world) commit(n int) {
	for range n {
		w.logs[1].add(w.t, 1, 1)
		w.sources[1].Committed(w.logs[1].End())
		w.clock.Advance(time.Second)
	}
}

// TestTrim checks each setting of the policy, and that the observer starts from what it has kept.
func TestTrim(t *testing.T) {
	for name, c := range map[string]struct {
		policy          snapshots.Policy
		snapshots, trim bool
	}{
		"defaults":      {},
		"by bytes":      {snapshots.Policy{Bytes: 500, RetentionBytes: 1000}, true, true},
		"by interval":   {snapshots.Policy{Interval: 5 * time.Second, RetentionBytes: 1000}, true, true},
		"without bound": {snapshots.Policy{Bytes: 500, RetentionBytes: -1, Retention: -1}, true, false},
	} {
		w := newWorld(t, 1)
		w.policy = c.policy
		w.start()
		w.commit(50)
		ids, err := w.observer.dir.List()
		if err != nil || len(ids) > 0 != c.snapshots || w.log.Start() > 0 != c.trim || c.trim && (w.log.Size() > 1000 || len(ids) > 2) {
			t.Errorf("%s: snapshots %v, %v; the log starts at %d and has %d bytes", name, ids, err, w.log.Start(), w.log.Size())
		}
		w.restart()
	}
}

// restart restarts the observer and checks that it receives all records of controller 1.
func (w *world) restart() {
	w.t.Helper()
	w.stop()
	w.start()
	w.commit(1)
	if want := w.logs[1].values(w.t, w.logs[1].End()); !slices.Equal(w.got, want) || w.failed != nil {
		w.t.Errorf("got %q, want %q; failed: %v", w.got, want, w.failed)
	}
}

// TestDamagedSnapshot checks that an observer fetches again what its damaged snapshot held.
func TestDamagedSnapshot(t *testing.T) {
	w := newWorld(t, 1)
	w.policy = snapshots.Policy{Bytes: 500, RetentionBytes: 1}
	w.start()
	w.commit(20)
	if err := w.observer.dir.Write(w.observer.snapshot, []byte("damaged")); err != nil {
		t.Fatal(err)
	}
	w.restart()
}

// TestAddressOfAnotherCluster: while its leader is down, the observer contacts an address where a
// controller of another cluster responds. It accepts neither a leader nor records from that
// controller.
func TestAddressOfAnotherCluster(t *testing.T) {
	w := newWorld(t, 1)
	w.logs[1].add(t, 1, 1)
	w.sources[1].Committed(1)
	w.logs[2].add(t, 1, 1)
	w.logs[2].add(t, 5, 1)
	w.sources[2].ClusterID = func() string { return "other" }
	w.sources[2].Leadership = func() Leadership { return Leadership{2, true, 5} }
	w.sources[2].Committed(2)
	w.start()
	w.clock.Advance(time.Second)
	w.network.Crash(1)
	w.clock.Advance(time.Second)
	w.serve(1)
	w.logs[1].add(t, 1, 1)
	w.sources[1].Committed(2)
	w.clock.Advance(time.Second)
	if want := w.logs[1].values(t, 2); !slices.Equal(w.got, want) || w.failed != nil {
		t.Errorf("got %q, want %q; failed: %v", w.got, want, w.failed)
	}
}

// TestDamagedDownload: an observer keeps its log when the controller's snapshot is damaged, and fetches the replacement.
func TestDamagedDownload(t *testing.T) {
	for _, inTransit := range []bool{false, true} {
		w := newWorld(t, 1)
		w.start()
		w.commit(2)
		w.stop()
		w.commit(2)
		w.snapshot(false)
		id, dir := metadata.SnapshotID{EndOffset: 4, Epoch: 1}, snapshots.Dir{FS: w.fs, Path: "/1"}
		file, err := dir.Read(id)
		if err == nil && !inTransit {
			err = dir.Write(id, file[:len(file)-1])
		}
		if err != nil {
			t.Fatal(err)
		}
		var reported metadata.SnapshotID
		w.sources[1].Damaged = func(id metadata.SnapshotID, _ error) { reported = id }
		corrupt := inTransit // as from a controller that does not check its file
		w.network.Crash(1)
		w.network.Join(1, func(req kmsg.Request, answer func(kmsg.Response)) {
			switch req := req.(type) {
			case *kmsg.DescribeClusterRequest:
				answer(&kmsg.DescribeClusterResponse{ClusterID: "c"})
			case *kmsg.FetchRequest:
				w.sources[1].Fetch(req, func(r *kmsg.FetchResponse) { answer(r) })
			case *kmsg.FetchSnapshotRequest:
				resp := w.sources[1].FetchSnapshot(req)
				if corrupt {
					resp.Topics[0].Partitions[0].Bytes[len(file)-1] ^= 1
				}
				answer(resp)
			}
		})
		w.start()
		w.clock.Advance(time.Second)
		if ids, _ := w.observer.dir.List(); w.failed != nil || len(ids) > 0 || w.log.End() != 2 || (reported == id) == inTransit {
			t.Errorf("in transit %v: failed: %v; snapshots %v, log end %d, reported %v", inTransit, w.failed, ids, w.log.End(), reported)
		}
		corrupt = false
		if err := dir.Write(id, file); err != nil {
			t.Fatal(err)
		}
		w.clock.Advance(5 * time.Second)
		if len(w.got) != 4 || w.failed != nil {
			t.Errorf("in transit %v: got %q; failed: %v", inTransit, w.got, w.failed)
		}
	}
}
