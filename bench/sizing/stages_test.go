package sizing

import (
	"context"
	"log/slog"
	"math"
	"net"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kserver/cluster/api/front"
	"kserver/cluster/api/quota"
	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/replica/session"
	"kserver/engine"
	"kserver/netio"
	"kserver/pagecache"
	"kserver/protocol/recordbatch"
)

// threadTime returns the CPU time of the calling thread, in the kernel and outside it.
func threadTime() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts); err != nil {
		panic(err)
	}
	return time.Duration(ts.Nano())
}

// cpuTime returns the CPU time of f. Goroutines that f starts run on other threads and do not count.
func cpuTime(f func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	began := threadTime()
	f()
	return threadTime() - began
}

// timeEach returns the average CPU time of a fast function.
func timeEach(f func(i int)) time.Duration {
	const n = 200_000
	return cpuTime(func() {
		for i := range n {
			f(i)
		}
	}) / n
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// node holds the partitions of one topic. Its background work runs only when it is called, on the
// caller's thread.
type node struct {
	t          testing.TB
	dir        string
	logs       *engine.LogManager
	replicas   *replica.Manager
	partitions []*replica.Partition
}

// newNode returns a node that leads all partitions.
func newNode(t testing.TB, partitions int, cfg engine.Config, followers ...int32) *node {
	dir, err := os.MkdirTemp("/dev/shm", "kserver-sizing-")
	check(t, err)
	cfg.Dirs, cfg.Stepped, cfg.CheckpointBytes, cfg.DiskReserveBytes = []string{dir}, true, math.MaxInt64, -1
	logs, err := engine.OpenLogManager(cfg)
	check(t, err)
	n := &node{t: t, dir: dir, logs: logs}
	n.replicas = replica.NewManager(replica.Config{NodeID: 1, Logs: logs, Logger: slog.New(slog.DiscardHandler)})
	all := append([]int32{1}, followers...)
	led := &metadata.Partition{Leader: 1, LeaderEpoch: 1, Replicas: all, ISR: all}
	topic := &metadata.Topic{Name: "events", ID: [16]byte{1}, Partitions: slices.Repeat([]*metadata.Partition{led}, partitions)}
	check(t, n.replicas.Apply(topic, replica.Settings{Log: engine.DefaultLogConfig(), MinISR: 1}, false))
	hosted, _ := n.replicas.Topic(topic.Name)
	n.partitions = hosted.Partitions
	return n
}

func (n *node) close() {
	n.replicas.Close()
	check(n.t, n.logs.Close())
	check(n.t, os.RemoveAll(n.dir))
}

// batchOf returns a batch of about the given size. It has one record, so validation costs little.
func batchOf(t testing.TB, bytes int) []byte {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: -1})
	b.Append(time.Now().UnixMilli(), nil, make([]byte, max(1, bytes-70)))
	batch, err := b.Build()
	check(t, err)
	return batch
}

// producer stands for a Produce request that waits for its acknowledgement.
type producer struct{}

func (producer) Reached(_ int32, err error) {
	if err != nil {
		panic(err)
	}
}

// produce appends the batch to the partitions, as one request with acks=all for each.
func (n *node) produce(batch []byte, partitions []*replica.Partition) {
	for _, p := range partitions {
		recordbatch.Batch(batch).SetBaseOffset(0)
		info, err := p.Append(batch, replica.AnyEpoch, true, engine.AppendOptions{})
		if err == nil {
			_, err = p.WaitAppended(info, true, producer{}, 0)
		}
		if err != nil {
			n.t.Fatal(err)
		}
	}
}

// commit runs a commit round, and no other background work.
func (n *node) commit() {
	l := n.partitions[0].Log()
	check(n.t, l.WaitDurable(context.Background(), l.LogEndOffset()))
}

// passBytes is how much a measurement appends.
const passBytes = 64 << 20

// rounds describes commit rounds that cover the same number of batches for each partition.
type rounds struct {
	partitions, batches, batchBytes, threads int
	journaled                                bool // the rounds are expected to use the commit journal
}

// committer returns the CPU time per batch of the committer's own thread.
func (r rounds) committer(t testing.TB) (took time.Duration) {
	n := newNode(t, r.partitions, engine.Config{CommitThreads: r.threads})
	defer n.close()
	journaled := func() int { return int(n.logs.Dirs()[0].Commits.Journal.Rounds) }
	for small := batchOf(t, 0); journaled() == 0; n.logs.Step() { // the journal is created on demand
		n.produce(small, n.partitions[:2])
	}
	n.produce(batchOf(t, 0), n.partitions) // the first round of a partition also creates its files
	n.logs.Step()
	targets := slices.Repeat(n.partitions, r.batches)
	batch, count, before := batchOf(t, r.batchBytes), passBytes/r.batchBytes/len(targets), journaled()
	for range count {
		n.produce(batch, targets)
		took += cpuTime(n.commit)
		n.logs.Step()
	}
	if got := journaled() - before; got > count/2 != r.journaled {
		t.Fatalf("%d of %d rounds used the journal", got, count)
	}
	return took / time.Duration(count*len(targets))
}

// journalFlush measures the keeper's time for each partition of a flush. It also checks the manual's rule that a journal at its
// limit is flushed about twice while its size is written.
func journalFlush(t testing.TB) (took time.Duration) {
	const partitions, journalBytes, flushes = 256, 32 << 20, 4
	n := newNode(t, partitions, engine.Config{CommitThreads: 1, JournalBytes: journalBytes})
	defer n.close()
	batch, stats := batchOf(t, kib), n.logs.Dirs()[0].Commits.Journal
	runUntil := func(flushed uint64) {
		for round := 0; stats.Flushes < flushed; round++ {
			if round*partitions*kib > 2*flushes*journalBytes {
				t.Fatalf("the journal is not flushed: %+v", stats)
			}
			n.produce(batch, n.partitions)
			n.commit()
			took += cpuTime(n.logs.Step)
			stats = n.logs.Dirs()[0].Commits.Journal
		}
	}
	runUntil(1) // creates the files
	before := stats
	took = 0
	runUntil(before.Flushes + flushes)
	if each := (stats.Bytes - before.Bytes) / flushes; each < journalBytes*2/5 {
		t.Errorf("a journal of %d bytes is flushed every %d bytes; correct the rule in %s", journalBytes, each, guide)
	}
	return took / (flushes * partitions)
}

// checkpoint measures a checkpoint of 10,000 partitions that have all changed.
func checkpoint(t testing.TB) (took time.Duration) {
	n := newNode(t, 10_000, engine.Config{CommitThreads: 1})
	defer n.close()
	for range 2 { // the first checkpoint also writes the leader epoch files
		n.produce(batchOf(t, 0), n.partitions)
		n.logs.Step()
		took = cpuTime(func() { check(t, n.logs.Checkpoint()) })
	}
	return took
}

// appendOf measures a whole append, including the validation that runs before the lock is taken.
func appendOf(batchBytes int) func(testing.TB) time.Duration {
	return func(t testing.TB) time.Duration {
		n := newNode(t, 1, engine.Config{CommitThreads: 1})
		defer n.close()
		batch, count := batchOf(t, batchBytes), passBytes/batchBytes
		return cpuTime(func() {
			for range count {
				n.produce(batch, n.partitions)
			}
		}) / time.Duration(count)
	}
}

// followerFetch measures the leader's read of one new batch for one of two followers, which also advances the high watermark.
func followerFetch(t testing.TB) (took time.Duration) {
	const count = 5000
	followers := []int32{2, 3}
	n := newNode(t, 1, engine.Config{CommitThreads: 1}, followers...)
	defer n.close()
	batch, p := batchOf(t, kib), n.partitions[0]
	req := replica.FetchRequest{MaxBytes: mib, CurrentLeaderEpoch: 1, LastFetchedEpoch: -1, Isolation: replica.ReadLogEnd}
	fetch := func() {
		for _, req.Replica = range followers {
			res, _ := p.Read(&req, mib, true, engine.OnWorker)
			if res.Range == nil {
				t.Fatalf("no records at offset %d: %v", req.Offset, res.Err)
			}
			res.Range.Release()
		}
	}
	for ; req.Offset < count; req.Offset, req.LastFetchedEpoch = req.Offset+1, 1 {
		n.produce(batch, n.partitions)
		n.commit()
		took += cpuTime(fetch) - cpuTime(func() {})
	}
	for _, req.Replica = range followers { // acknowledges the last batch
		p.Read(&req, mib, true, engine.OnWorker)
	}
	if got := p.Log().HighWatermark(); got != count {
		t.Fatalf("the high watermark is %d, want %d", got, count)
	}
	return took / time.Duration(count*len(followers))
}

func topicLookup(t testing.TB) time.Duration {
	n := newNode(t, 1, engine.Config{CommitThreads: 1})
	defer n.close()
	name := []byte("events")
	return timeEach(func(int) {
		if _, err := n.replicas.Topic(n.replicas.NameOf(name)); err != nil {
			t.Fatal(err)
		}
	})
}

// sessionLookup measures the start of an incremental fetch, with 1,000 sessions in the cache.
func sessionLookup(t testing.TB) time.Duration {
	heads := make([]session.Head, 1000)
	cache := session.NewCache(session.Config{Slots: len(heads), Now: time.Now})
	var x session.Fetch
	next := func(i int) {
		h := &heads[i%len(heads)]
		if err := cache.Begin(h, &x); err != nil {
			t.Fatal(err)
		}
		h.SessionID, h.SessionEpoch, h.Partitions = x.SessionID(), h.SessionEpoch+1, nil
	}
	for i := range heads {
		heads[i].Partitions = []session.Partition{{Key: session.Key{Topic: "events"}}}
		next(i)
	}
	return timeEach(next)
}

// quotas measures a request of a client with a byte rate and a request rate quota.
func quotas(testing.TB) time.Duration {
	m, all := quota.NewManager(), quota.Name{Scope: quota.Default}
	m.Update([]quota.Quota{{Kind: quota.ProducerBytes, User: all, Bound: 1e12}, {Kind: quota.RequestTime, User: all, Bound: 1e12}})
	c, now := m.Client("orders-service", "producer-1"), time.Now()
	return timeEach(func(int) {
		c.Take(quota.ProducerBytes, now, 1)
		c.Take(quota.RequestTime, now, 1)
	})
}

// pageCacheCheck measures the check that a range of 64 KiB is in the page cache.
func pageCacheCheck(t testing.TB) time.Duration {
	const rangeBytes, ranges = 64 << 10, 64
	f, err := os.CreateTemp(".", "") // not in memory: tmpfs does not support the probe
	check(t, err)
	defer f.Close()
	check(t, os.Remove(f.Name()))
	_, err = f.Write(make([]byte, ranges*rangeBytes))
	check(t, err)
	w := pagecache.NewWarmer(pagecache.Config{})
	defer w.Close()
	r := pagecache.Range{FD: int(f.Fd()), N: rangeBytes, Size: ranges * rangeBytes}
	took := timeEach(func(i int) {
		r.Off = int64(i % ranges * rangeBytes)
		w.Ready(r, func() {})
	})
	if s := w.Stats(); s.Stalled+s.Warmed > 0 {
		t.Fatalf("ranges that were just written were not found in the page cache: %+v", s)
	}
	return took
}

// workerQueue measures adding a task to the queue of the I/O threads, and taking it out.
func workerQueue(t testing.TB) time.Duration {
	cfg, err := configs.ParseBroker(configs.FlagSetting("num.io.threads", "1"))
	check(t, err)
	f, err := front.New(front.Config{Network: &cfg.Network})
	check(t, err)
	start, times := make(chan struct{}), make(chan time.Duration, 2)
	f.Do(0, func() {
		runtime.LockOSThread()
		<-start
		times <- threadTime()
	})
	var tasks time.Duration
	adding := timeEach(func(int) {
		f.Do(0, func() {})
		tasks++
	})
	f.Do(0, func() {
		times <- threadTime()
		runtime.UnlockOSThread()
	})
	close(start)
	began, ended := <-times, <-times
	check(t, f.Close())
	return adding + (ended-began)/tasks
}

// fetcher runs a case of BenchmarkFetcher, which needs the internals of package replica. The fetcher's
// steps run one after another on several threads, so that benchmark uses the CPU clock of the process.
func fetcher(name string) func(testing.TB) time.Duration {
	return func(t testing.TB) time.Duration {
		tests := built(t, "kserver/cluster/replica", "test", "-c", "-vet=off")
		cmd := exec.Command(tests, "-test.run=^$", "-test.bench=Fetcher/^"+name+"$", "-test.benchtime=1x")
		cmd.Env = append(os.Environ(), "TMPDIR=/dev/shm")
		out, err := cmd.CombinedOutput()
		found := regexp.MustCompile(`([0-9.]+) cpu-us/fetch`).FindSubmatch(out)
		if err != nil || found == nil {
			t.Fatalf("%v\n%s", err, out)
		}
		took, err := time.ParseDuration(string(found[1]) + "us")
		check(t, err)
		return took
	}
}

// silent is a netio.Handler for connections that send nothing.
type silent struct{ closed chan struct{} }

func (silent) Opened(*netio.Conn)          {}
func (silent) Request(r *netio.Request)    { r.NoResponse() }
func (silent) ShedMemory(*netio.Conn)      {}
func (s silent) Closed(*netio.Conn, error) { s.closed <- struct{}{} }

// withLoop runs measure with a server that has one event loop.
func withLoop(t testing.TB, h silent, measure func(*netio.Server, net.Addr) time.Duration) time.Duration {
	s, err := netio.New(netio.Config{Loops: 1}, h)
	check(t, err)
	defer func() { check(t, s.Close()) }()
	addr, err := s.Listen("tcp", "127.0.0.1:0", "clients", nil)
	check(t, err)
	check(t, s.Start())
	return measure(s, addr)
}

// wakeUp measures passing a response to an event loop that sleeps.
func wakeUp(t testing.TB) time.Duration {
	return withLoop(t, silent{}, func(s *netio.Server, _ net.Addr) (took time.Duration) {
		const n = 500
		post := func() { s.Loops()[0].Post(func() {}) }
		for s.Stats().Wakeups < n {
			time.Sleep(100 * time.Microsecond)
			took += cpuTime(post) - cpuTime(func() {})
		}
		return took / n
	})
}

// accept measures a connection from its accept to its close. With several loops, only the first part
// of that is serial.
func accept(t testing.TB) time.Duration {
	h := silent{make(chan struct{}, 1)}
	return withLoop(t, h, func(s *netio.Server, addr net.Addr) time.Duration {
		loopTime := func() time.Duration {
			now := make(chan time.Duration)
			s.Loops()[0].Post(func() { now <- threadTime() })
			return <-now
		}
		const n = 300
		began := loopTime()
		for range n {
			c, err := net.Dial("tcp", addr.String())
			check(t, err)
			check(t, c.Close())
			<-h.closed
		}
		return (loopTime() - began) / n
	})
}
