//go:build e2e

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/coordinator/txn"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/protocol"
)

// gatedDisk is a file system whose syncs can be held back, and made to fail.
type gatedDisk struct {
	vfs.FS
	gate   sync.RWMutex
	broken atomic.Bool
}

func (d *gatedDisk) sync() error {
	d.gate.RLock()
	defer d.gate.RUnlock()
	if d.broken.Load() {
		return syscall.EIO
	}
	return nil
}

func (d *gatedDisk) wrap(path string, durable bool, f vfs.File, err error) (vfs.File, error) {
	if err != nil || !strings.HasPrefix(path, "/data/") {
		return f, err
	}
	return &gatedFile{f, d, durable}, nil
}

func (d *gatedDisk) Create(path string) (vfs.File, error) {
	f, err := d.FS.Create(path)
	return d.wrap(path, false, f, err)
}

func (d *gatedDisk) CreateDurable(path string) (vfs.File, error) {
	f, err := d.FS.CreateDurable(path)
	return d.wrap(path, true, f, err)
}

func (d *gatedDisk) OpenReadWrite(path string, create bool) (vfs.File, error) {
	f, err := d.FS.OpenReadWrite(path, create)
	return d.wrap(path, false, f, err)
}

type gatedFile struct {
	vfs.File
	d       *gatedDisk
	durable bool // each write is a sync
}

func (f *gatedFile) Sync() error {
	if err := f.d.sync(); err != nil {
		return err
	}
	return f.File.Sync()
}

func (f *gatedFile) WriteAt(b []byte, off int64) (int, error) {
	if f.durable {
		if err := f.d.sync(); err != nil {
			return 0, err
		}
	}
	return f.File.WriteAt(b, off)
}

// pipelineRig is a broker on a gatedDisk, with the topic t and one connection. The group g has committed the offset 0 there.
type pipelineRig struct {
	t    *testing.T
	disk *gatedDisk
	b    *Broker
	stop func()
	cl   *kgo.Client
	c    *rawConn
	// sent holds the requests without a response, oldest first, and answered counts the others.
	sent     []kmsg.Request
	answered int32
}

func newPipelineRig(t *testing.T, settings ...string) *pipelineRig {
	t.Parallel()
	r := &pipelineRig{t: t, disk: &gatedDisk{FS: vfs.NewMem()}}
	r.b = serveOn(t, r.disk, "/data", append([]string{
		"num.network.threads", "1", "metadata.log.dir", "/metadata", "offsets.commit.timeout.ms", "600000",
		"offsets.topic.num.partitions", "1", "transaction.state.log.num.partitions", "1",
		"share.coordinator.state.topic.num.partitions", "1",
	}, settings...)...)
	r.stop = stopLater(t, r.b)
	var login []kgo.Opt
	if slices.Contains(settings, "sasl.enabled.mechanisms") {
		login = append(login, adminLogin)
	}
	r.cl = client(t, r.b, login...)
	createTopic(t, r.cl, "t", 1, nil)
	r.request(commitOf(0))
	r.c = dialRaw(t, r.b)
	return r
}

// request sends a request on another connection, and retries until its coordinator is loaded.
func (r *pipelineRig) request(req kmsg.Request) kmsg.Response {
	r.t.Helper()
	resp, err := r.cl.Request(testContext(r.t), req)
	if err != nil {
		r.t.Fatal(err)
	}
	return resp
}

// holdSyncs makes all syncs wait until release is called.
func (r *pipelineRig) holdSyncs() (release func()) {
	r.disk.gate.Lock()
	release = sync.OnceFunc(r.disk.gate.Unlock)
	r.t.Cleanup(release)
	return release
}

func (r *pipelineRig) send(requests ...kmsg.Request) {
	for _, req := range requests {
		r.c.send(r.answered+int32(len(r.sent)), req)
		r.sent = append(r.sent, req)
	}
}

func (r *pipelineRig) receive() kmsg.Response {
	r.t.Helper()
	resp := r.sent[0].ResponseKind()
	r.c.receive(r.answered, resp)
	r.sent, r.answered = r.sent[1:], r.answered+1
	return resp
}

// wantCommits receives the responses to n commits.
func (r *pipelineRig) wantCommits(n int, want protocol.ErrorCode) {
	r.t.Helper()
	for range n {
		if code := commitCode(r.receive()); code != want {
			r.t.Fatalf("request %d: %v, want %v", r.answered-1, code, want)
		}
	}
}

func (r *pipelineRig) logEnd(topic string) int64 {
	log, _ := r.b.logs.Log(engine.TopicPartition{Topic: topic})
	return log.LogEndOffset()
}

func (r *pipelineRig) awaitLogEnd(topic string, end int64) {
	r.t.Helper()
	waitFor(r.t, fmt.Sprint(topic, " to end at ", end), func() bool { return r.logEnd(topic) >= end })
}

// awaitFrames waits until the broker has taken the given number of requests since it had taken before.
func (r *pipelineRig) awaitFrames(before, n int64) {
	r.t.Helper()
	waitFor(r.t, "the requests to arrive", func() bool { return r.b.front.Stats().Frames >= before+n })
}

// wantSharedSyncs sends requests that append one record each to a topic. All must reach the log while no sync completes, and then
// become durable together: in the round that was held back, and the next.
func (r *pipelineRig) wantSharedSyncs(topic string, requests []kmsg.Request) {
	r.t.Helper()
	rounds := func() int64 { return int64(r.b.logs.PartitionDirs()[0].Commits.Rounds) }
	release := r.holdSyncs()
	end, before := r.logEnd(topic), rounds()
	r.send(requests...)
	r.awaitLogEnd(topic, end+int64(len(requests)))
	release()
	for range requests {
		r.receive()
	}
	const lateRound = 1 // a round is counted after its acknowledgements
	if n := rounds() - before; n > 2+lateRound {
		r.t.Errorf("%d commit rounds for %d requests", n, len(requests))
	}
}

func commitOf(offset int64) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group = 8, "g"
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}}
	return req
}

// largeCommitOf returns a commit that is too large to be decoded on an event loop.
func largeCommitOf(offset int64) *kmsg.OffsetCommitRequest {
	req := commitOf(offset)
	req.UnknownTags.Set(99, make([]byte, 20<<10))
	return req
}

// commitsUpTo returns the commits of the offsets 1 to n. The ninth is large.
func commitsUpTo(n int64) (requests []kmsg.Request) {
	for offset := int64(1); offset <= n; offset++ {
		if offset == 9 {
			requests = append(requests, largeCommitOf(offset))
		} else {
			requests = append(requests, commitOf(offset))
		}
	}
	return requests
}

func commitCode(resp kmsg.Response) protocol.ErrorCode {
	return protocol.ErrorCode(resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}

func fetchOfCommit() *kmsg.OffsetFetchRequest {
	return &kmsg.OffsetFetchRequest{Version: 7, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
}

func (r *pipelineRig) wantOffset(want int64) {
	r.t.Helper()
	if got := r.receive().(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset; got != want {
		r.t.Errorf("the committed offset is %d, want %d", got, want)
	}
}

func TestPipelinedCommitsShareSyncs(t *testing.T) {
	r := newPipelineRig(t)
	r.wantSharedSyncs(group.TopicName, commitsUpTo(50))
	r.send(fetchOfCommit())
	r.wantOffset(50)
}

func TestPipelinedCommitsPassAHeartbeat(t *testing.T) {
	r := newPipelineRig(t)
	release, end := r.holdSyncs(), r.logEnd(group.TopicName)
	r.send(commitOf(1), &kmsg.HeartbeatRequest{Group: "g", MemberID: "m"}, commitOf(2))
	r.awaitLogEnd(group.TopicName, end+2)
	release()
	r.wantCommits(1, protocol.None)
	r.receive()
	r.wantCommits(1, protocol.None)
}

// Other requests see the commits before them, and not those after them.
func TestPipelinedCommitsKeepTheirOrder(t *testing.T) {
	r := newPipelineRig(t)
	deleteOffset := &kmsg.OffsetDeleteRequest{
		Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}}},
	}
	for _, deletion := range []kmsg.Request{deleteOffset, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}} {
		for range 20 {
			r.send(largeCommitOf(7), commitOf(3), fetchOfCommit(), commitOf(4), largeCommitOf(5), deletion, fetchOfCommit())
			r.wantCommits(2, protocol.None)
			r.wantOffset(3)
			r.wantCommits(2, protocol.None)
			r.receive()
			r.wantOffset(-1)
		}
	}
}

// A commit that follows a Produce says that its records are stored, so it must not reach the log before they are durable.
func TestPipelinesDoNotOverlap(t *testing.T) {
	r := newPipelineRig(t)
	r.send(produceOf(t, -1, 1))
	r.receive()
	release, end, frames := r.holdSyncs(), r.logEnd(group.TopicName), r.b.front.Stats().Frames
	r.send(produceOf(t, -1, 1), commitOf(1))
	r.awaitFrames(frames, 2)
	r.passLoop()
	if r.logEnd(group.TopicName) != end {
		t.Error("the commit has overtaken the Produce")
	}
	release()
	r.receive()
	r.wantCommits(1, protocol.None)
}

// passLoop returns when the broker's only event loop has completed its current turn.
func (r *pipelineRig) passLoop() { dialRaw(r.t, r.b).wantServed() }

// No commit is acknowledged before its sync, so all fail with it.
func TestPipelinedCommitsFailTogether(t *testing.T) {
	r := newPipelineRig(t)
	const n = 20
	release, end := r.holdSyncs(), r.logEnd(group.TopicName)
	r.send(commitsUpTo(n)...)
	r.awaitLogEnd(group.TopicName, end+n)
	r.disk.broken.Store(true)
	release()
	r.wantCommits(n, protocol.NotCoordinator)
}

// The commits that a coordinator had accepted fail when it moves, and do not overwrite what the next one accepts.
func TestPipelinedCommitsAcrossALoad(t *testing.T) {
	r := newPipelineRig(t)
	const n = 20
	release, end := r.holdSyncs(), r.logEnd(group.TopicName)
	r.send(commitsUpTo(n)...)
	r.awaitLogEnd(group.TopicName, end+n)
	r.b.groups.Unload(0, 0)
	r.wantCommits(n, protocol.NotCoordinator)
	r.b.groups.Load(0, 0)
	release()
	offset := int64(100)
	waitFor(t, "the coordinator to accept commits", func() bool {
		offset += 2
		r.send(largeCommitOf(offset-1), commitOf(offset))
		r.receive()
		return commitCode(r.receive()) == protocol.None
	})
	r.send(fetchOfCommit())
	r.wantOffset(offset)
}

func TestPipelinedCommitsAreBounded(t *testing.T) {
	const limit, n = 8, 100
	r := newPipelineRig(t, "connection.max.pending.requests", fmt.Sprint(limit))
	release, end := r.holdSyncs(), r.logEnd(group.TopicName)
	for range n {
		r.send(commitOf(1))
	}
	r.awaitLogEnd(group.TopicName, end+limit)
	r.passLoop()
	if got := r.logEnd(group.TopicName) - end; got != limit {
		t.Errorf("%d commits wait for the disk, want %d", got, limit)
	}
	release()
	r.wantCommits(n, protocol.None)
	waitFor(t, "nothing to be charged", func() bool { return r.b.front.Stats().InputBytes == 0 })
}

// A commit that is not authorized is answered at once, but in its turn, and a new login waits for the commits of the old one.
func TestPipelinedCommitsBeforeANewLogin(t *testing.T) {
	r := newPipelineRig(t, withSASL("connections.max.reauth.ms", "3600000", "super.users", "User:admin",
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")...)
	acls := kadm.NewACLs().Allow("User:alice").Topics("t").Groups("g").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
	if _, err := kadm.NewClient(r.cl).CreateACLs(testContext(t), acls); err != nil {
		t.Fatal(err)
	}
	logIn := []kmsg.Request{
		&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"},
		&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte("\x00alice\x00a")},
	}
	denied := commitOf(2)
	denied.Group = "other"
	release, end := r.holdSyncs(), r.logEnd(group.TopicName)
	for range 2 {
		r.send(logIn...)
		r.send(commitOf(1), denied, commitOf(3))
	}
	r.awaitLogEnd(group.TopicName, end+2)
	release()
	for range 2 {
		r.receive()
		r.receive()
		r.wantCommits(1, protocol.None)
		r.wantCommits(1, protocol.GroupAuthorizationFailed)
		r.wantCommits(1, protocol.None)
	}
}

// The request after a commit waits for the commit's throttle time, although it has arrived before that was known.
func TestPipelinedCommitsAreThrottled(t *testing.T) {
	r := newPipelineRig(t)
	setQuota(t, r.cl, "request_percentage", 1e-9)
	release, frames := r.holdSyncs(), r.b.front.Stats().Frames
	r.send(commitOf(1), fetchOfCommit())
	r.awaitFrames(frames, 2)
	release()
	if ms := r.receive().(*kmsg.OffsetCommitResponse).ThrottleMillis; ms == 0 {
		t.Error("the commit has no throttle time")
	}
	waitFor(t, "a throttled request", func() bool { return r.b.front.Throttled() == 1 })
}

// Otherwise each end of a pause would admit a whole pipeline.
func TestThrottledCommitsDoNotOverlap(t *testing.T) {
	r := newPipelineRig(t)
	setQuota(t, r.cl, "request_percentage", 1e-9)
	r.send(commitOf(1))
	r.receive()
	release, end := r.holdSyncs(), r.logEnd(group.TopicName)
	r.send(commitsUpTo(3)...)
	r.awaitLogEnd(group.TopicName, end+1)
	r.request(&kmsg.MetadataRequest{}) // the only loop has then had its turn for the other commits
	if n := r.logEnd(group.TopicName) - end; n != 1 {
		t.Errorf("%d commits have passed after one pause", n)
	}
	release()
}

func TestLargeCommitsOverlapLittle(t *testing.T) {
	r := newPipelineRig(t)
	release, end := r.holdSyncs(), r.logEnd(group.TopicName)
	const n, fit = 20, 9 // eight are within 32 KiB, and the next one holds the connection
	for i := range n {
		commit := commitOf(int64(i))
		commit.Topics[0].Partitions[0].Metadata = new(strings.Repeat("x", 4000))
		r.send(commit)
	}
	r.awaitLogEnd(group.TopicName, end+fit)
	r.request(&kmsg.MetadataRequest{}) // the only loop has then had its turn for the other commits
	if got := r.logEnd(group.TopicName) - end; got != fit {
		t.Errorf("%d commits wait", got)
	}
	release()
	r.wantCommits(n, protocol.None)
}

// A shutdown closes the group coordinator first, which sends the clients of all waiting commits to its successor.
func TestPipelinedCommitsEndAtShutdown(t *testing.T) {
	r := newPipelineRig(t)
	const n = 20
	release, end := r.holdSyncs(), r.logEnd(group.TopicName)
	r.send(commitsUpTo(n)...)
	r.awaitLogEnd(group.TopicName, end+n)
	var stopping sync.WaitGroup
	defer stopping.Wait()
	defer release()
	stopping.Go(r.stop)
	r.wantCommits(n, protocol.NotCoordinator)
}

// A broker sends the requests of all its transactional producers on one connection.
func TestPipelinedAdditionsShareSyncs(t *testing.T) {
	r := newPipelineRig(t)
	var requests []kmsg.Request
	for i := range 20 {
		id := fmt.Sprint("id-", i)
		p := r.request(&kmsg.InitProducerIDRequest{
			TransactionalID: &id, TransactionTimeoutMillis: 600_000, ProducerID: -1, ProducerEpoch: -1,
		}).(*kmsg.InitProducerIDResponse)
		requests = append(requests, &kmsg.AddPartitionsToTxnRequest{Version: 4, Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{{
			TransactionalID: id, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{0}}},
		}}})
	}
	r.wantSharedSyncs(txn.TopicName, requests)
}

func TestPipelinedMarkersShareSyncs(t *testing.T) {
	r := newPipelineRig(t)
	r.send(produceOf(t, -1, 1)) // creates the segment
	r.receive()
	var requests []kmsg.Request
	for id := range int64(20) {
		requests = append(requests, &kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
			ProducerID: id, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}},
		}}})
	}
	r.wantSharedSyncs("t", requests)
}

func TestPipelinedShareStatesShareSyncs(t *testing.T) {
	r := newPipelineRig(t)
	topics, err := kadm.NewClient(r.cl).ListTopics(testContext(t), "t")
	if err != nil {
		t.Fatal(err)
	}
	key, initialized := state.Key{Group: "s", Topic: topics["t"].ID}, make(chan *protocol.Error, 1)
	r.b.shareClient.Initialize(key, 0, 0, func(err *protocol.Error) { initialized <- err })
	if err := <-initialized; err != nil {
		t.Fatal(err)
	}
	var requests []kmsg.Request
	for start := range int64(20) {
		requests = append(requests, &kmsg.WriteShareGroupStateRequest{GroupID: key.Group, Topics: []kmsg.WriteShareGroupStateRequestTopic{{
			TopicID: key.Topic, Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{{StartOffset: start + 1}},
		}}})
	}
	r.wantSharedSyncs(state.TopicName, requests)
}
