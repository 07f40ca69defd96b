package fetcher

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/engine"
	"kserver/internal/planted"
	"kserver/internal/serial"
	"kserver/protocol"
)

// fetcher is a replica fetcher: it replicates partitions from one leader, in one fetch session (KIP-227).
//
//	assign ──> fetch ──> append, truncate ──> synced ──> fetch ...
//
// The offsets of a fetch tell the leader what is durable here, so it waits until the previous response
// is synced, unless that is slow (sync.go). If something changes while a fetch waits at the leader, for example
// when this broker starts to follow another partition, a second fetch overtakes the first. Two fetches
// are then in flight, and the leader responds to the first immediately.
//
// Fetchers come in pairs. The catch-up fetcher has its own session and connections, and replicates the
// partitions whose log ends below the leader's high watermark. So producers do not wait while the
// leader reads old records from disk and sends them.
//
// All methods run on exec, as do all functions that they post. An idle exec runs on the thread that has read a response or has finished
// its sync, so in the steady state an event loop does all the work.
type fetcher struct {
	set    *Set
	cfg    *Config // of set
	leader int32
	index  int             // among the fetchers for this leader
	exec   serial.Executor // shared by both fetchers of the pair

	pair      *fetcher
	isCatchUp bool // this is the catch-up fetcher of the pair
	// place is where responses arrive (response.go). For engine.OnLoop, loop reads and commits them; a simulation has none.
	place engine.Place
	loop  Loop

	parts     map[metadata.PartitionID]*partition
	changed   []*partition // partitions to list in the next request, each once
	forgotten []*partition // partitions to remove from the session
	stuck     []*partition // partitions that are out of range or of space; see fetchLogStartOffsets
	// truncations lists the partitions that have diverged from the leader, with the offsets to truncate to.
	// They are truncated together.
	truncations []truncation

	buffer peer.Buffer // for the responses
	// commits has the appends of the response that is being processed, and uncommitted is their size.
	commits     engine.CommitGroup
	uncommitted int

	session  int32 // session id, 0 for none
	epoch    int32 // session epoch of the next request
	sent     int   // number of fetches sent; they alternate between two connections
	inFlight int   // number of fetches in flight
	// brokerEpoch is this broker's epoch when the session was created.
	brokerEpoch int64
	// sessionless is set when the leader did not create a session.
	sessionless bool
	paused      bool // backing off after a failure
	closed      bool

	processing *syncWait // for the response that is being processed, or nil
	// syncing counts the responses whose records are not synced yet, and unsyncedBytes is the size of those.
	syncing, unsyncedBytes int
	overlaps               bool // the next fetch need not wait for them
	// ahead lists the partitions with records that the session's fetch offset does not cover yet, each once.
	ahead []*partition
}

const (
	// maxFetchesInFlight limits the in-flight fetches of one fetcher.
	maxFetchesInFlight = 2
	// smallFetchPartitions is how many partitions a request can list within 4 KiB.
	smallFetchPartitions = 64
	// minErrorBackoff is a partition's initial backoff after an error from the leader, which usually
	// does not know yet that it leads. The backoff doubles up to maxErrorBackoff.
	minErrorBackoff = time.Millisecond
	maxErrorBackoff = 50 * time.Millisecond
	// logFailureBackoff is a partition's backoff after an error of the local log, such as a full disk.
	logFailureBackoff = time.Second
	// metadataBackoff gives this broker or the leader time to apply the newest metadata.
	metadataBackoff = 100 * time.Millisecond
)

// newFetcher creates the index-th fetcher for a leader, together with its catch-up fetcher. The fetchers of an isolated directory
// stay off the event loops, because any of their writes may hang.
func (s *Set) newFetcher(leader int32, index int, isolated bool) *fetcher {
	exec := s.cfg.Executor()
	one := func(index int) *fetcher {
		return &fetcher{set: s, cfg: &s.cfg, leader: leader, index: index, exec: exec, parts: map[metadata.PartitionID]*partition{}}
	}
	f, catchUp := one(2*index), one(2*index+1)
	f.pair, catchUp.pair, catchUp.isCatchUp = catchUp, f, true
	if !isolated {
		f.place = engine.OnLoop
	}
	if loops := s.cfg.Loops; !isolated && len(loops) > 0 {
		f.loop = loops[len(s.all)%len(loops)]
	}
	return f
}

// assign starts to replicate a partition in the given leader epoch.
func (f *fetcher) assign(p Replica, epoch int32) { f.begin(f.add(p, epoch)) }

// add moves a partition to this fetcher. The caller must then call begin or backOff.
func (f *fetcher) add(p Replica, epoch int32) *partition {
	f.unassign(p)
	part := &partition{id: idOf(p), replica: p, log: p.Log(), epoch: epoch}
	f.parts[part.id] = part
	return part
}

// unassign stops replicating a partition, in whichever fetcher of the pair has it.
func (f *fetcher) unassign(p Replica) {
	f.drop(idOf(p))
	f.pair.drop(idOf(p))
}

// begin starts to fetch a partition from its log end offset, once the log is synced.
func (f *fetcher) begin(part *partition) {
	if f.set.closing.Load() > 0 { // the log's fence cannot tell two fetchers of one leader epoch apart
		f.backOff(part, maxErrorBackoff)
		return
	}
	part.state = starting
	begin := func(err error) {
		f.exec.Post(func() {
			switch {
			case part.state != starting:
			case err != nil:
				f.failed(part, err)
			default:
				part.state = fetching
				f.seekToLogEnd(part)
				f.fetch()
			}
		})
	}
	// Records that this broker appended as the previous leader may not be synced yet.
	log := part.log
	log.AwaitChanges()
	end, _, err := log.Tail()
	already := !log.Loaded()
	if err == nil && !already {
		already, err = part.replica.WaitSynced(end, whenReached(begin))
	}
	if already || err != nil {
		begin(err)
	}
}

// whenReached adapts a function to purgatory.Reached.
type whenReached func(error)

// Reached implements purgatory.Reached.
func (f whenReached) Reached(_ int32, err error) { f(err) }

// close stops the fetcher, and the steps that its partitions wait for.
func (f *fetcher) close() {
	f.closed = true
	for key := range f.parts {
		f.drop(key)
	}
}

// drop removes a partition from this fetcher.
func (f *fetcher) drop(key metadata.PartitionID) {
	part := f.parts[key]
	if part == nil {
		return
	}
	delete(f.parts, key)
	part.state = ended
	f.forget(part)
}

// forget removes a partition from the session with the next request.
func (f *fetcher) forget(part *partition) {
	if part.inSession {
		part.inSession = false
		f.forgotten = append(f.forgotten, part)
	}
}

var errFenced = protocol.Errorf(protocol.NotLeaderOrFollower, "The leader has a later epoch.")

// isSuperseded reports whether err only means that the replica has been removed, or has another leader.
func isSuperseded(err error) bool {
	return errors.Is(err, engine.ErrLogClosed) || errors.Is(err, engine.ErrFencedEpoch) || protocol.CodeOf(err) == protocol.NotLeaderOrFollower
}

// end stops replicating a partition until a metadata change assigns it again.
func (f *fetcher) end(part *partition, err error) {
	if part.state == ended {
		return
	}
	f.drop(part.id)
	if !isSuperseded(err) {
		f.cfg.Logger.Error("stopped replicating a partition", "topic", part.log.TopicPartition().Topic,
			"partition", part.id.Index, "leader", f.leader, "epoch", part.epoch, "err", err)
	}
}

// failed handles an error from a partition's log. Replication stops if the log has failed permanently
// or is closed, or if the leader has changed; the metadata then decides what comes next. Other errors
// may be temporary (a full disk, too many open files, bytes damaged in transit), so the partition is
// retried after a backoff.
func (f *fetcher) failed(part *partition, err error) {
	if part.log.Err() != nil || isSuperseded(err) {
		f.end(part, err)
		return
	}
	if !part.failing {
		f.cfg.Logger.Warn("cannot replicate a partition: retrying", "topic", part.log.TopicPartition().Topic,
			"partition", part.id.Index, "leader", f.leader, "err", err)
	}
	part.failing = true
	if errors.Is(err, engine.ErrDiskFull) {
		f.set.outOfSpace.Store(part, nil)
		f.cfg.Clock.AfterFunc(logFailureBackoff, func() { f.set.outOfSpace.Delete(part) })
	}
	f.backOff(part, logFailureBackoff)
}

// backOff leaves a partition out of the fetches for the duration d, and until its reservation is due if it is arriving.
func (f *fetcher) backOff(part *partition, d time.Duration) {
	part.state = backingOff
	f.forget(part)
	serial.After(f.cfg.Clock, f.exec, d, func() {
		switch left := f.pauseLeft(part); {
		case part.state != backingOff:
		case left > 0:
			f.backOff(part, left)
		case part.hasRoom != nil && !part.hasRoom():
			f.awaitRoom(part)
		default:
			part.hasRoom = nil
			f.begin(part)
		}
	})
}

// seekToLogEnd sets a partition's fetch position to the end of its log, which must be synced.
func (f *fetcher) seekToLogEnd(part *partition) {
	if planted.Is(planted.CutToWatermark) && part.log.Loaded() {
		_ = part.writer().TruncateTo(part.log.HighWatermark())
		part.replica.Truncated()
	}
	end, epoch, err := part.log.Tail()
	if err != nil {
		f.failed(part, err)
		return
	}
	part.moveTo(end, epoch)
	f.markChanged(part)
}

// markChanged adds a partition to the next fetch request.
func (f *fetcher) markChanged(part *partition) {
	if !part.listed {
		part.listed = true
		f.changed = append(f.changed, part)
	}
}

// fetch sends the next request, if one is due.
func (f *fetcher) fetch() {
	if f.closed || f.paused || f.waitsForSync() || f.inFlight == maxFetchesInFlight {
		return
	}
	if f.inFlight > 0 && f.session == 0 { // before the loop: thousands of partitions may be assigned meanwhile, one by one
		return
	}
	f.changed = slices.DeleteFunc(f.changed, func(part *partition) bool {
		part.listed = part.ready(f.overlaps)
		return !part.listed
	})
	if f.inFlight > 0 && len(f.changed) == 0 && len(f.forgotten) == 0 {
		return
	}
	node, ok := f.cfg.Nodes(f.leader)
	if !ok {
		f.pause()
		return
	}
	if epoch := f.cfg.BrokerEpoch(); epoch > f.brokerEpoch && f.inFlight == 0 {
		// The leader keeps the old broker epoch for each partition until a request lists it again, and
		// does not admit that epoch to the ISR. A new session lists all partitions.
		f.session, f.brokerEpoch = 0, epoch
	}
	f.relistAhead()
	if f.session == 0 {
		f.markAllChanged()
	}
	if len(f.changed) == 0 && !f.hasSessionPartitions() {
		return // no partitions, or all are backing off
	}
	cfg := &f.cfg.Replication
	f.inFlight++
	f.sent++
	small := len(f.changed)+len(f.forgotten) <= smallFetchPartitions
	r := &response{number: f.sent, request: &peer.BufferedRequest{Request: f.request(), Buffer: &f.buffer, Small: small, Loop: f.loop}}
	class := "fetch-" + strconv.Itoa(f.index*maxFetchesInFlight+r.number%maxFetchesInFlight)
	f.cfg.Contacts.Asked(f.leader)
	f.cfg.Peers.Send(node, class, r.request, cfg.FetchWaitMax+cfg.SocketTimeout, func(body kmsg.Response, err error) {
		r.body, _ = body.(*kmsg.FetchResponse)
		r.err = err
		f.receive(r)
	})
}

// hasSessionPartitions reports whether the session has a partition.
func (f *fetcher) hasSessionPartitions() bool {
	for _, part := range f.parts {
		if part.inSession {
			return true
		}
	}
	return false
}

// markAllChanged adds all partitions that are ready to the next request, which starts a new session.
func (f *fetcher) markAllChanged() {
	for _, part := range f.parts {
		part.inSession, part.size = false, fetchSize{}
		if part.ready(f.overlaps) {
			f.markChanged(part)
		}
	}
	f.forgotten = nil
}

func byID(a, b *partition) int { return a.id.Compare(b.id) }

// newRequest returns a fetch request that lists parts, which must be ready. It sorts them.
func (f *fetcher) newRequest(parts []*partition) *kmsg.FetchRequest {
	cfg := &f.cfg.Replication
	req := kmsg.NewPtrFetchRequest()
	req.Version = 17
	req.ReplicaState.ID, req.ReplicaState.Epoch = f.cfg.NodeID, f.cfg.BrokerEpoch()
	req.MaxBytes = int32(cfg.FetchResponseMaxBytes)
	slices.SortFunc(parts, byID)
	for _, part := range parts {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicID != part.id.TopicID {
			t := kmsg.NewFetchRequestTopic()
			t.TopicID = part.id.TopicID
			req.Topics = append(req.Topics, t)
		}
		t := &req.Topics[len(req.Topics)-1]
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.FetchOffset = part.id.Index, part.epoch, part.synced
		p.LastFetchedEpoch, p.LogStartOffset = part.lastEpoch, part.start
		p.PartitionMaxBytes = int32(cfg.FetchMaxBytes)
		if part.size.large {
			p.PartitionMaxBytes = int32(max(cfg.FetchMaxBytes, cfg.LargeFetchBytes))
		}
		t.Partitions = append(t.Partitions, p)
		part.told = part.synced
	}
	tagUnsynced(req, parts)
	return req
}

// request builds the next fetch request from the changed and removed partitions.
func (f *fetcher) request() *kmsg.FetchRequest {
	for _, part := range f.changed {
		part.start, part.listed, part.inSession = part.log.LogStartOffset(), false, true
		if part.requestedIn == 0 {
			part.requestedIn = f.sent
		}
	}
	cfg, req := &f.cfg.Replication, f.newRequest(f.changed)
	req.MaxWaitMillis, req.MinBytes = int32(cfg.FetchWaitMax.Milliseconds()), int32(cfg.FetchMinBytes)
	req.SessionID, req.SessionEpoch = f.session, f.epoch
	if f.session == 0 {
		req.SessionEpoch = protocol.InitialSessionEpoch
		if !f.sessionless {
			req.MaxWaitMillis = 0 // without a session id, no later fetch could interrupt this fetch's wait
		}
	} else if f.epoch++; f.epoch < 0 {
		f.epoch = protocol.InitialSessionEpoch + 1
	}
	slices.SortFunc(f.forgotten, byID)
	for _, part := range f.forgotten {
		if f.parts[part.id] != nil && f.parts[part.id].inSession {
			continue // the partition was added again
		}
		if n := len(req.ForgottenTopics); n == 0 || req.ForgottenTopics[n-1].TopicID != part.id.TopicID {
			t := kmsg.NewFetchRequestForgottenTopic()
			t.TopicID = part.id.TopicID
			req.ForgottenTopics = append(req.ForgottenTopics, t)
		}
		t := &req.ForgottenTopics[len(req.ForgottenTopics)-1]
		t.Partitions = append(t.Partitions, part.id.Index)
	}
	f.changed, f.forgotten = f.changed[:0], f.forgotten[:0]
	return req
}

// pause stops fetching for the backoff time.
func (f *fetcher) pause() {
	if f.paused {
		return
	}
	f.paused = true
	serial.After(f.cfg.Clock, f.exec, min(f.cfg.Replication.FetchBackoff, maxFetchBackoff), func() {
		f.paused = false
		f.fetch()
	})
}

// maxFetchBackoff limits the pause after a failure. The connection has its own, growing backoff.
const maxFetchBackoff = 50 * time.Millisecond
