package replica_test

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	. "kserver/cluster/replica"
	"kserver/cluster/replica/fetcher"
	"kserver/cluster/replica/session"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/peer/peertest"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// simulation runs only the replication layer of a few brokers, in virtual time and in one goroutine.
// The same seed gives the same run.
type simulation struct {
	t     *testing.T
	clock *clock.Manual
	net   *peertest.Network
	rand  *rand.Rand
	nodes []*simNode              // broker i+1 at i
	image *metadata.MetadataImage // the controller's
	// logger uses the simulated time. Its output is shown when the test fails.
	logger *slog.Logger
	acked  []map[int64]string // by partition: value by offset
	sent   int
	total  int     // acknowledged
	latest []int64 // by partition: the latest offset that a client has seen
	// restore is Config.Restore of the brokers that start from now on.
	restore func(*Partition)
	// idleDisks lists the brokers whose disks do not sync.
	idleDisks []int32
	// deaf lists the brokers that receive no metadata. While mute is set, the controller's
	// AlterPartition responses are lost.
	deaf  []int32
	mute  bool
	asked int // ISR changes that the controller has accepted
	// minISR is the controller's min.insync.replicas. A replica enters the ELR if the ISR is smaller
	// than this after it leaves.
	minISR int
	// startFaults are injected into the disk of each broker that starts.
	startFaults []vfs.Rule
	// producers send continuously. No records are deleted while there are any.
	producers []*simProducer
	settings  Settings
	// remote is what tiered storage has of partition 0. It cannot be read while it is nil.
	remote *fetcher.RemoteState
}

// simNode is one incarnation of a broker.
type simNode struct {
	s         *simulation
	id        int32
	epoch     int64
	fs        *vfs.Mem
	disk      *vfs.Fault // fs, with errors
	logs      *engine.LogManager
	m         *Manager
	sessions  *session.Cache
	image     *metadata.MetadataImage // the latest that it has received
	crashed   bool
	executors []*simExecutor // of its fetchers
}

var testID = [16]byte{1}

var simFeatures = metadata.BrokerFeatures()

func simulate(t *testing.T, seed uint64, brokers, partitions int) *simulation {
	c := clock.NewManual(time.Unix(1_700_000_000, 0))
	s := &simulation{
		t: t, clock: c, net: peertest.NewNetwork(c, seed), rand: rand.New(rand.NewPCG(seed, 5)),
		image: metadata.NewImage(""), acked: make([]map[int64]string, partitions),
		latest: make([]int64, partitions),
	}
	s.settings = Settings{Log: engine.DefaultLogConfig(), MinISR: 2}
	s.settings.Log.SegmentBytes = 4 << 10
	s.logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Duration("at", c.Now().Sub(time.Unix(1_700_000_000, 0)))
		}
		return a
	}}))
	s.net.SetDelay(50*time.Microsecond, 500*time.Microsecond)
	var all []int32
	for id := range int32(brokers) {
		all = append(all, id+1)
	}
	s.nodes = make([]*simNode, brokers)
	for _, id := range all {
		s.change(&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: id, Epoch: s.image.Version + 1, Features: simFeatures}})
	}
	s.change(&metadata.TopicRecord{Name: "t", ID: testID})
	for i := range partitions {
		s.acked[i] = map[int64]string{}
		s.change(&metadata.PartitionRecord{TopicID: testID, Index: int32(i), Partition: metadata.Partition{
			Leader: all[i%brokers], LeaderEpoch: 1, Replicas: all, ISR: all,
		}})
	}
	for _, id := range all {
		s.start(id, vfs.NewMem())
	}
	t.Cleanup(func() {
		for _, n := range s.nodes {
			if !n.crashed {
				n.m.Close()
				if err := n.logs.Close(); err != nil {
					t.Error(err)
				}
			}
		}
	})
	return s
}

// start starts an incarnation of a broker on a disk.
func (s *simulation) start(id int32, fs *vfs.Mem) {
	broker, _ := s.image.Broker(id)
	n := &simNode{s: s, id: id, fs: fs, disk: vfs.NewFault(fs), epoch: broker.Epoch, image: s.image}
	s.nodes[id-1] = n
	for _, r := range s.startFaults {
		n.disk.AddRule(r)
	}
	logs, err := engine.OpenLogManager(engine.Config{
		Dirs: []string{"/data"}, FS: n.disk, Clock: s.clock, NodeID: id, ClusterID: "AAAAAAAAAAAAAAAAAAAAAA", DiskReserveBytes: -1,
		Stepped: true, SyncThreads: 1, JournalBytes: -1,
	})
	if err != nil {
		s.t.Fatal(err)
	}
	n.logs, n.sessions = logs, session.NewCache(session.Config{Slots: 10, Now: s.clock.Now})
	n.m = NewManager(Config{
		NodeID: id, Logs: logs, Logger: s.logger, Clock: s.clock,
		Peers: s.net.Join(id, n.serve), Nodes: func(id int32) (peer.Node, bool) { return peer.Node{ID: id}, true },
		BrokerEpoch:  func() int64 { return n.epoch },
		Image:        func() *metadata.MetadataImage { return n.image },
		Alter:        n,
		RemoteStates: s,
		Restore:      s.restore,
		Executor:     n.newExecutor,
		Replication: configs.Replication{
			FetchWaitMax: 500 * time.Millisecond, FetchMinBytes: 1, FetchMaxBytes: 1 << 20, FetchResponseMaxBytes: 10 << 20,
			FetchBackoff: time.Second, SocketTimeout: 30 * time.Second, LagTimeMax: 200 * time.Millisecond,
		},
	})
	n.publish()
	logs.SetBrokerEpoch(n.epoch)
}

// Post implements serial.Executor.
func (n *simNode) Post(f func()) {
	n.s.clock.AfterFunc(0, func() {
		if !n.crashed {
			f()
		}
	})
}

// simExecutor runs functions on its broker, or keeps them while it is held.
type simExecutor struct {
	n      *simNode
	held   bool
	posted []func()
}

func (n *simNode) newExecutor() serial.Executor {
	n.executors = append(n.executors, &simExecutor{n: n})
	return n.executors[len(n.executors)-1]
}

func (e *simExecutor) Post(f func()) {
	if e.posted = append(e.posted, f); !e.held {
		e.release()
	}
}

func (e *simExecutor) release() {
	for _, f := range e.posted {
		e.n.Post(f)
	}
	e.held, e.posted = false, nil
}

// whenReached adapts a function to purgatory.Reached.
type whenReached func(error)

func (f whenReached) Reached(_ int32, err error) { f(err) }

// publish applies the newest metadata to a broker.
func (n *simNode) publish() {
	image := n.s.image
	t, _ := image.Topic("t")
	n.m.SetMoves(image)
	if err := n.m.Apply(t, n.s.settings, true); err != nil {
		n.s.t.Fatal(err)
	}
	n.image = image
	n.m.BrokersChanged(image)
}

// change commits controller records. Each broker receives them after its own delay.
func (s *simulation) change(records ...metadata.Record) {
	d := metadata.NewDelta(s.image)
	if err := d.ApplyAll(records); err != nil {
		s.t.Fatal(err)
	}
	s.image = d.Image()
	for _, r := range records {
		switch r := r.(type) {
		case *metadata.PartitionChangeRecord:
			state := s.state(int(r.Index))
			s.logger.Info("changed", "partition", r.Index, "leader", state.Leader, "epoch", state.LeaderEpoch, "isr", state.ISR)
		case *metadata.BrokerRegistrationChangeRecord:
			s.logger.Info("changed", "broker", r.ID, "fenced", *r.Fenced)
		}
	}
	for _, n := range s.nodes {
		if n != nil && !n.crashed {
			delay := time.Duration(s.rand.IntN(20)) * time.Millisecond
			if s.rand.IntN(20) == 0 {
				delay *= 20 // its disks are busy
			}
			s.clock.AfterFunc(delay, func() {
				if !n.crashed && !slices.Contains(s.deaf, n.id) {
					n.publish()
				}
			})
		}
	}
}

func (s *simulation) state(partition int) *metadata.Partition {
	t, _ := s.image.Topic("t")
	return t.Partitions[partition]
}

// AlterISR implements ISRAlterer. The controller handles the change later.
func (n *simNode) AlterISR(c ISRChange, done func(ISRResult)) {
	n.s.clock.AfterFunc(time.Duration(n.s.rand.IntN(10))*time.Millisecond, func() {
		r := n.s.alter(n.id, c)
		if n.s.mute || n.s.rand.IntN(10) == 0 {
			r = ISRResult{Err: protocol.Errorf(protocol.RequestTimedOut, "the answer was lost")}
		}
		if !n.crashed {
			done(r)
		}
	})
}

// alter handles AlterPartition at the controller.
func (s *simulation) alter(from int32, c ISRChange) ISRResult {
	state := s.state(int(c.Partition))
	refuse := func(code protocol.ErrorCode) ISRResult { return ISRResult{Err: protocol.Errorf(code, "refused")} }
	switch {
	case state.LeaderEpoch != c.LeaderEpoch || state.Leader != from:
		return refuse(protocol.FencedLeaderEpoch)
	case state.PartitionEpoch != c.PartitionEpoch:
		return refuse(protocol.InvalidUpdateVersion)
	}
	var isr []int32
	for _, m := range c.ISR {
		if !slices.Contains(state.Replicas, m.ID) {
			return refuse(protocol.InvalidRequest)
		}
		if b, _ := s.image.Broker(m.ID); !b.Active() || m.Epoch >= 0 && m.Epoch != b.Epoch {
			return refuse(protocol.IneligibleReplica)
		}
		isr = append(isr, m.ID)
	}
	s.asked++
	change := &metadata.PartitionChangeRecord{TopicID: testID, Index: c.Partition, ISR: isr}
	if len(state.Adding) > 0 && !slices.ContainsFunc(state.Adding, func(id int32) bool { return !slices.Contains(isr, id) }) {
		leaves := func(id int32) bool { return slices.Contains(state.Removing, id) }
		change.ISR, change.Replicas = slices.DeleteFunc(isr, leaves), slices.DeleteFunc(slices.Clone(state.Replicas), leaves)
		change.Adding, change.Removing = []int32{}, []int32{}
	}
	if change.ELR = []int32{}; len(change.ISR) < s.minISR {
		change.ELR = slices.DeleteFunc(slices.Concat(state.ISR, state.ELR), func(id int32) bool { return slices.Contains(change.ISR, id) })
	}
	s.change(change)
	state = s.state(int(c.Partition))
	return ISRResult{ISR: state.ISR, PartitionEpoch: state.PartitionEpoch}
}

// crash kills a broker, discards its unsynced data, and elects new leaders.
func (s *simulation) crash(id int32) {
	n := s.nodes[id-1]
	n.crashed = true
	s.net.Crash(id)
	fenced := true
	s.change(&metadata.BrokerRegistrationChangeRecord{ID: id, Epoch: n.epoch, Fenced: &fenced})
	for i := range s.acked {
		state := s.state(i)
		isr := slices.DeleteFunc(slices.Clone(state.ISR), func(m int32) bool { return m == id })
		if len(isr) == 0 {
			isr = state.ISR // the last one stays
		}
		c := &metadata.PartitionChangeRecord{TopicID: testID, Index: int32(i), ISR: isr}
		if state.Leader == id {
			c.Leader = new(s.candidate(isr))
		}
		s.change(c)
	}
}

// candidate returns a member of the ISR that can be elected.
func (s *simulation) candidate(isr []int32) int32 {
	for _, i := range s.rand.Perm(len(isr)) {
		if b, _ := s.image.Broker(isr[i]); b.Active() {
			return isr[i]
		}
	}
	return metadata.NoLeader
}

// restart starts a new incarnation of a crashed broker.
func (s *simulation) restart(id int32) {
	disk := s.nodes[id-1].fs.Crash(s.rand.Uint64())
	broker := metadata.Broker{ID: id, Epoch: s.image.Version + 1, Fenced: true, Features: simFeatures}
	s.change(&metadata.RegisterBrokerRecord{Broker: broker})
	s.start(id, disk)
	n := s.nodes[id-1]
	s.clock.AfterFunc(30*time.Millisecond, func() {
		if n.crashed {
			return
		}
		fenced := false
		s.change(&metadata.BrokerRegistrationChangeRecord{ID: id, Epoch: n.epoch, Fenced: &fenced})
		for i := range s.acked {
			if state := s.state(i); state.Leader == metadata.NoLeader && slices.Contains(state.ISR, id) {
				s.change(&metadata.PartitionChangeRecord{TopicID: testID, Index: int32(i), Leader: &id})
			}
		}
	})
}

// run advances the clock. The disks sync at random times.
func (s *simulation) run(d time.Duration) {
	for end := s.clock.Now().Add(d); s.clock.Now().Before(end); {
		s.clock.Advance(200 * time.Microsecond)
		for _, p := range s.producers {
			if s.rand.IntN(10) == 0 {
				p.step()
			}
		}
		for _, n := range s.nodes {
			if !n.crashed && s.rand.IntN(3) > 0 && !slices.Contains(s.idleDisks, n.id) {
				n.logs.Step()
			}
		}
	}
}

// produce appends a record with acks=all on each broker that believes it leads the partition, and
// remembers the record when it is acknowledged.
func (s *simulation) produce(partition int) {
	for _, n := range s.nodes {
		p, err := n.m.Partition("t", int32(partition))
		if err == nil && p.Leadership().IsLeader && !n.crashed {
			s.produceTo(p, partition)
		}
	}
}

// record returns a batch with the next record.
func (s *simulation) record() []byte {
	s.sent++
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: -1})
	b.Append(s.clock.Now().UnixMilli(), nil, fmt.Append(nil, "record ", s.sent))
	batch, err := b.Build()
	if err != nil {
		s.t.Fatal(err)
	}
	return batch
}

func (s *simulation) produceTo(p *Partition, partition int) {
	info, err := p.Append(s.record(), AnyEpoch, true, engine.AppendOptions{})
	if err != nil {
		return
	}
	value := fmt.Sprint("record ", s.sent)
	note := func(err error) {
		if err == nil {
			s.acked[partition][info.LastOffset] = value
			s.total++
		}
	}
	if already, err := p.WaitAppended(info, true, whenReached(note), 0); already || err != nil {
		note(err)
	}
}

// values returns the records of a replica below an offset.
func (s *simulation) values(p *Partition, upTo int64) map[int64]string {
	out := map[int64]string{}
	for at := p.Log().LocalLogStartOffset(); at < upTo; {
		info, err := p.Log().Read(at, 1<<20, upTo, true)
		if err != nil {
			s.t.Fatal(err)
		}
		if info.Range == nil {
			break
		}
		b := make([]byte, info.Range.Len())
		if _, err := info.Range.ReadAt(b, info.Range.Offset()); err != nil {
			s.t.Fatal(err)
		}
		info.Range.Release()
		for len(b) > 0 {
			batch, rest, err := recordbatch.Next(b)
			if err != nil {
				break
			}
			for r, err := range batch.Records(0) {
				if err != nil {
					s.t.Fatal(err)
				}
				out[batch.BaseOffset()+int64(r.OffsetDelta)] = string(r.Value)
			}
			at, b = batch.NextOffset(), rest
		}
	}
	return out
}

// check compares the live replicas: below the high watermark they are equal, and they hold all
// acknowledged records.
func (s *simulation) check(complete bool) {
	s.t.Helper()
	for i := range s.acked {
		state := s.state(i)
		var committed map[int64]string
		var from int32
		for _, n := range s.nodes {
			if n.crashed {
				continue
			}
			p, err := n.m.Partition("t", int32(i))
			if err != nil {
				s.t.Fatal(err)
			}
			if l := p.Leadership(); l.IsLeader && l.LeaderEpoch == state.LeaderEpoch {
				s.checkLatest(i, p)
			}
			have := s.values(p, p.HighWatermark())
			for offset, value := range have {
				if other, ok := committed[offset]; ok && other != value {
					s.t.Fatalf("partition %d, offset %d: %q on broker %d, %q on broker %d", i, offset, other, from, value, n.id)
				}
			}
			if len(have) > len(committed) {
				committed, from = have, n.id
			}
			if !complete && !slices.Contains(state.ISR, n.id) {
				continue
			}
			all := s.values(p, p.Log().LogEndOffset())
			for offset, value := range s.acked[i] {
				if all[offset] != value {
					s.t.Fatalf("partition %d, offset %d: %q was acknowledged, broker %d has %q", i, offset, value, n.id, all[offset])
				}
			}
		}
	}
}

// checkLatest asks a leader for its latest offset. The offset may be unavailable, but it never decreases.
func (s *simulation) checkLatest(partition int, p *Partition) {
	s.t.Helper()
	found, err := p.ListOffset(protocol.LatestTimestamp, AnyEpoch, ReadUncommitted)
	if err != nil {
		return
	}
	if found.Offset < s.latest[partition] {
		s.t.Fatalf("partition %d: the latest offset is %d on broker %d, and was %d", partition, found.Offset, p.Broker(), s.latest[partition])
	}
	s.latest[partition] = found.Offset
}

// simFetch is a fetch from a simulated broker.
type simFetch struct {
	n      *simNode
	req    *kmsg.FetchRequest
	ctx    session.Fetch
	parts  []*Partition
	bytes  int64
	over   bool
	answer func(kmsg.Response)
}

func (n *simNode) serve(req kmsg.Request, answer func(kmsg.Response)) {
	if req, ok := req.(*kmsg.ListOffsetsRequest); ok {
		answer(n.listOffsets(req))
		return
	}
	if req, ok := req.(*kmsg.OffsetForLeaderEpochRequest); ok {
		answer(n.offsetForLeaderEpoch(req))
		return
	}
	f := &simFetch{n: n, req: req.(*kmsg.FetchRequest), answer: answer}
	head := session.Head{SessionID: f.req.SessionID, SessionEpoch: f.req.SessionEpoch, UsesTopicID: true, Isolation: ReadLogEnd}
	for _, t := range f.req.Topics {
		for _, p := range t.Partitions {
			head.Partitions = append(head.Partitions, session.Partition{
				Key: session.Key{ID: t.TopicID, Partition: p.Partition},
				FetchRequest: FetchRequest{
					Offset: p.FetchOffset, MaxBytes: int(p.PartitionMaxBytes), CurrentLeaderEpoch: p.CurrentLeaderEpoch,
					LastFetchedEpoch: p.LastFetchedEpoch, Isolation: ReadLogEnd, Replica: f.req.ReplicaState.ID, ReplicaEpoch: f.req.ReplicaState.Epoch,
					LogStartOffset: p.LogStartOffset,
				},
			})
		}
	}
	unsynced, _ := protocol.Tag(&f.req.UnknownTags, protocol.TagUnsynced)
	_, isReport := protocol.Tag(&f.req.UnknownTags, protocol.TagSyncReport)
	head.ApplySyncTags(unsynced, isReport)
	for _, t := range f.req.ForgottenTopics {
		for _, p := range t.Partitions {
			head.Forgotten = append(head.Forgotten, session.Key{ID: t.TopicID, Partition: p})
		}
	}
	if err := n.sessions.Begin(&head, &f.ctx); err != nil {
		f.fail(int16(err.Code))
		return
	}
	results := f.read()
	if f.req.MaxWaitMillis == 0 || slices.ContainsFunc(results, func(r FetchResult) bool { return r.Err != nil || r.Range != nil || r.Diverging != nil }) {
		f.reply(results)
		return
	}
	wait := time.Duration(f.req.MaxWaitMillis) * time.Millisecond
	for _, r := range results {
		if r.Throttled > 0 {
			wait = min(wait, r.Throttled)
		}
	}
	n.s.clock.AfterFunc(wait, func() { f.Counted(0, true) })
	f.ctx.Wait(f, f.parts)
}

func (n *simNode) listOffsets(req *kmsg.ListOffsetsRequest) kmsg.Response {
	resp := kmsg.NewPtrListOffsetsResponse()
	for _, t := range req.Topics {
		out := kmsg.NewListOffsetsResponseTopic()
		out.Topic = t.Topic
		for _, p := range t.Partitions {
			part := kmsg.NewListOffsetsResponseTopicPartition()
			part.Partition = p.Partition
			on, err := n.m.Partition(t.Topic, p.Partition)
			var found OffsetAndTimestamp
			if err == nil {
				found, err = on.ListOffset(p.Timestamp, p.CurrentLeaderEpoch, ReadUncommitted)
			}
			if part.Offset = found.Offset; err != nil {
				part.ErrorCode = int16(err.Code)
			}
			out.Partitions = append(out.Partitions, part)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// deleteRecords deletes all committed records of a partition.
func (s *simulation) deleteRecords(partition int) {
	leader := s.state(partition).Leader
	if leader == metadata.NoLeader || s.nodes[leader-1].crashed {
		return
	}
	p, perr := s.nodes[leader-1].m.Partition("t", int32(partition))
	if perr != nil {
		s.t.Fatal(perr)
	}
	start, err := p.DeleteBelow(ToHighWatermark)
	if err != nil {
		return
	}
	s.logger.Info("deleted", "partition", partition, "start", start)
	maps.DeleteFunc(s.acked[partition], func(offset int64, _ string) bool { return offset < start })
}

// Counted implements Waiter.
func (f *simFetch) Counted(more int64, over bool) bool {
	f.bytes += more
	if !f.over && (over || f.bytes > 0) {
		f.over = true
		f.n.Post(func() {
			f.ctx.Unwait(f)
			if err := f.ctx.Refresh(); err != nil {
				f.fail(int16(err.Code))
				return
			}
			f.reply(f.read())
		})
	}
	return f.over
}

func (f *simFetch) read() []FetchResult {
	f.parts = make([]*Partition, len(f.ctx.Partitions))
	results := make([]FetchResult, len(f.ctx.Partitions))
	for i := range f.ctx.Partitions {
		req := &f.ctx.Partitions[i]
		t, err := f.n.m.TopicByID(req.ID)
		if err == nil {
			f.parts[i], err = t.Partition(req.Partition)
		}
		if results[i] = FailedFetch(err); err == nil {
			results[i], _ = f.parts[i].Read(&req.FetchRequest, 1<<20, true, engine.OnWorker)
		}
	}
	return results
}

func (f *simFetch) fail(code int16) {
	resp := kmsg.NewPtrFetchResponse()
	resp.ErrorCode = code
	f.answer(resp)
}

func (f *simFetch) reply(results []FetchResult) {
	told, err := f.ctx.Finish(results, f.parts)
	if err != nil {
		f.fail(int16(err.Code))
		return
	}
	resp := kmsg.NewPtrFetchResponse()
	resp.SessionID = f.ctx.SessionID()
	for _, i := range told {
		r, t, p := &results[i], kmsg.NewFetchResponseTopic(), kmsg.NewFetchResponseTopicPartition()
		t.TopicID, p.Partition = f.ctx.Partitions[i].ID, f.ctx.Partitions[i].Partition
		p.HighWatermark, p.LastStableOffset, p.LogStartOffset = r.HighWatermark, r.LastStableOffset, r.LogStartOffset
		if r.Err != nil {
			p.ErrorCode = int16(r.Err.Code)
		}
		if r.UnderReplicated {
			p.UnknownTags.Set(protocol.TagUnderReplicated, binary.BigEndian.AppendUint64(nil, uint64(r.ReplicatedTo)))
		}
		if r.Diverging != nil {
			p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset = r.Diverging.Epoch, r.Diverging.EndOffset
		}
		if r.Range != nil {
			p.RecordBatches = make([]byte, r.Range.Len())
			if _, err := r.Range.ReadAt(p.RecordBatches, r.Range.Offset()); err != nil {
				f.n.s.t.Fatal(err)
			}
			r.Range.Release()
		}
		t.Partitions = append(t.Partitions, p)
		resp.Topics = append(resp.Topics, t)
	}
	f.answer(resp)
}
