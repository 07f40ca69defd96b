package replica

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine"
	"kserver/internal/clock"
	"kserver/internal/planted"
	"kserver/internal/serial"
	"kserver/protocol"
)

// fetcher copies partitions from one leader: all that this broker follows there, in one fetch
// session (KIP-227).
//
//	assign ──> fetch ──> append, truncate ──> synced ──> fetch ...
//
// A fetch leaves when all that the one before brought is synced, so that its offsets say what is
// safe here. A fetch that waits at the leader for an append is overtaken by the next one when there
// is something to tell, such as a partition that this broker has just come to follow: then two are
// under way, and the leader answers the first at once.
//
// Fetchers come in pairs. The twin has a session and connections of its own, and copies the
// partitions that are behind the high watermark. So producers do not wait while the leader reads old
// records from its disk and sends them.
//
// All methods but Reached run on exec, and so does everything that they post.
type fetcher struct {
	m      *Manager
	leader int32
	index  int             // of the fetchers of that leader
	exec   serial.Executor // the same as the twin's

	twin      *fetcher
	catchesUp bool // of the two, this one has the partitions that are behind

	parts   map[partitionKey]*fetched
	changed []*fetched // that the leader has to be told about, each once
	gone    []*fetched // that the session is to forget
	behind  []*fetched // whose next record the leader has deleted
	// longer are those that have records which the leader has not, with where those begin. They are
	// truncated together.
	longer []truncation

	session int32 // 0 is none
	epoch   int32 // of the session's next request
	sent    int   // fetches, ever; every other one goes on a connection of its own
	waiting int   // fetches under way
	// brokerEpoch is this broker's when the session began.
	brokerEpoch int64
	// sessionless: the leader does not keep a session.
	sessionless bool
	paused      bool // after a failure
	closed      bool

	unsynced atomic.Int32 // partitions with fetched records that are not synced yet
}

// partitionKey names a partition in a fetch.
type partitionKey struct {
	topic [16]byte
	index int32
}

func keyOf(p *Partition) partitionKey { return partitionKey{p.TopicID(), p.TopicPartition().Partition} }

const (
	// maxFetchesWaiting bounds the fetches of one fetcher that are under way.
	maxFetchesWaiting = 2
	// restAfterError is how long a partition rests whose leader does not know yet that it leads, the first time. It doubles up
	// to restAfterErrors.
	restAfterError  = time.Millisecond
	restAfterErrors = 50 * time.Millisecond
	// restAfterFailure is how long a partition rests whose log has failed, as without room on the disk.
	restAfterFailure = time.Second
)

// newFetcher makes the index-th fetcher of a leader, and its twin.
func newFetcher(m *Manager, leader int32, index int) *fetcher {
	exec := m.cfg.Executor()
	f := &fetcher{m: m, leader: leader, index: 2 * index, exec: exec, parts: map[partitionKey]*fetched{}}
	f.twin = &fetcher{m: m, leader: leader, index: 2*index + 1, exec: exec, parts: map[partitionKey]*fetched{}, twin: f, catchesUp: true}
	return f
}

// assign begins to copy a partition that the broker follows in a leader epoch.
func (f *fetcher) assign(p *Partition, epoch int32) { f.begin(f.takeOver(p, epoch)) }

// takeOver makes a partition this fetcher's. begin or rest has to follow.
func (f *fetcher) takeOver(p *Partition, epoch int32) *fetched {
	f.unassign(p)
	part := &fetched{partitionKey: keyOf(p), p: p, epoch: epoch}
	f.parts[part.partitionKey] = part
	return part
}

// unassign ends the copying of a partition, whichever of the twins has it.
func (f *fetcher) unassign(p *Partition) {
	f.drop(keyOf(p))
	f.twin.drop(keyOf(p))
}

// begin has a partition fetched from the end of its log, once that is synced.
func (f *fetcher) begin(part *fetched) {
	part.state = starting
	begin := func(err error) {
		f.exec.Post(func() {
			switch {
			case part.state != starting:
			case err != nil:
				f.failed(part, err)
			default:
				part.state = fetching
				f.locate(part)
				f.fetch()
			}
		})
	}
	// What this broker has appended as the leader that it was may not be synced yet.
	log := part.p.log
	end, _, err := log.Tail()
	already := !log.Loaded()
	if err == nil && !already {
		already, err = part.p.waitSynced(end, whenReached(begin))
	}
	if already || err != nil {
		begin(err)
	}
}

// whenReached makes a purgatory.Reached of a function.
type whenReached func(error)

// Reached implements purgatory.Reached.
func (f whenReached) Reached(_ int32, err error) { f(err) }

// drop ends the copying of a partition.
func (f *fetcher) drop(key partitionKey) {
	part := f.parts[key]
	if part == nil {
		return
	}
	delete(f.parts, key)
	part.state = ended
	f.forget(part)
}

// forget has the session forget a partition.
func (f *fetcher) forget(part *fetched) {
	if part.inSession {
		part.inSession = false
		f.gone = append(f.gone, part)
	}
}

// end gives a partition up until the metadata says something new about it.
func (f *fetcher) end(part *fetched, err error) {
	if part.state == ended {
		return
	}
	f.drop(part.partitionKey)
	if !errors.Is(err, engine.ErrLogClosed) && !errors.Is(err, engine.ErrFencedEpoch) && !errors.Is(err, errNotLeader) {
		f.m.cfg.Logger.Error("stopped to copy a partition from its leader", "topic", part.p.TopicPartition().Topic,
			"partition", part.index, "leader", f.leader, "epoch", part.epoch, "err", err)
	}
}

// failed follows an error of a partition's log. One that is final the log says itself, and after a change of its leader
// the metadata says what comes next. Everything else may pass, such as a full disk, too many open files, or bytes that
// were damaged on their way: the partition is tried again after a while.
func (f *fetcher) failed(part *fetched, err error) {
	if part.p.log.Err() != nil || errors.Is(err, engine.ErrLogClosed) || errors.Is(err, engine.ErrFencedEpoch) || errors.Is(err, errNotLeader) {
		f.end(part, err)
		return
	}
	if !part.failing {
		f.m.cfg.Logger.Warn("cannot copy a partition from its leader: trying again", "topic", part.p.TopicPartition().Topic,
			"partition", part.index, "leader", f.leader, "err", err)
	}
	part.failing = true
	f.rest(part, restAfterFailure)
}

// rest leaves a partition out of the next fetches.
func (f *fetcher) rest(part *fetched, d time.Duration) {
	part.state = resting
	f.forget(part)
	f.m.cfg.Clock.AfterFunc(d, func() {
		f.exec.Post(func() {
			if part.state == resting {
				f.begin(part)
			}
		})
	})
}

// locate takes a partition's place in its log, which is synced.
func (f *fetcher) locate(part *fetched) {
	if planted.Is(planted.CutToWatermark) && part.p.log.Loaded() {
		_ = part.p.log.TruncateTo(part.p.log.HighWatermark())
		part.p.truncated()
	}
	end, epoch, err := part.p.log.Tail()
	if err != nil {
		f.failed(part, err)
		return
	}
	part.moveTo(end, epoch)
	f.tell(part)
}

// synced reports whether all before the partition's place is durable. It is not when the log has
// failed, or when the metadata has said something new, which the fetcher is about to hear.
func (part *fetched) synced() bool {
	log := part.p.log
	return log.Err() == nil && (!log.Loaded() || part.next <= log.DurableEndOffset() || planted.Is(planted.FetchesUnsynced))
}

// tell has the next fetch name a partition.
func (f *fetcher) tell(part *fetched) {
	if !part.listed {
		part.listed = true
		f.changed = append(f.changed, part)
	}
}

// fetch sends the next request if it is time for it.
func (f *fetcher) fetch() {
	if f.closed || f.paused || f.unsynced.Load() > 0 || f.waiting == maxFetchesWaiting {
		return
	}
	f.changed = slices.DeleteFunc(f.changed, func(part *fetched) bool {
		part.listed = part.state == fetching && part.synced()
		return !part.listed
	})
	if f.waiting > 0 && (f.session == 0 || len(f.changed) == 0 && len(f.gone) == 0) {
		return
	}
	node, ok := f.m.cfg.Nodes(f.leader)
	if !ok {
		f.pause()
		return
	}
	if epoch := f.m.cfg.BrokerEpoch(); epoch > f.brokerEpoch && f.waiting == 0 {
		// A leader keeps the old epoch for each partition until it is named again, and lets that one into no ISR.
		f.session, f.brokerEpoch = 0, epoch
	}
	if f.session == 0 {
		f.tellAll()
	}
	if len(f.changed) == 0 && !f.any() {
		return // there are none, or all rest
	}
	cfg := &f.m.cfg.Replication
	f.waiting++
	f.sent++
	number, req := f.sent, f.request()
	class := "fetch-" + strconv.Itoa(f.index*maxFetchesWaiting+number%maxFetchesWaiting)
	f.m.cfg.Peers.Send(node, class, req, cfg.FetchWaitMax+cfg.SocketTimeout, func(r kmsg.Response, err error) {
		f.exec.Post(func() { f.answered(number, r, err) })
	})
}

// any reports whether the session has a partition.
func (f *fetcher) any() bool {
	for _, part := range f.parts {
		if part.inSession {
			return true
		}
	}
	return false
}

// tellAll has the next fetch, which begins a session, name all partitions.
func (f *fetcher) tellAll() {
	for _, part := range f.parts {
		part.inSession = false
		if part.state == fetching && part.synced() {
			f.tell(part)
		}
	}
	f.gone = nil
}

// request makes the next fetch of what has changed.
func (f *fetcher) request() *kmsg.FetchRequest {
	cfg := &f.m.cfg.Replication
	req := kmsg.NewPtrFetchRequest()
	req.Version = 17
	req.ReplicaState.ID, req.ReplicaState.Epoch = f.m.cfg.NodeID, f.m.cfg.BrokerEpoch()
	req.MaxWaitMillis, req.MinBytes = int32(clock.InStep(f.m.cfg.Clock, cfg.FetchWaitMax).Milliseconds()), int32(cfg.FetchMinBytes)
	req.MaxBytes = int32(cfg.FetchResponseMaxBytes)
	req.SessionID, req.SessionEpoch = f.session, f.epoch
	if f.session == 0 {
		req.SessionEpoch = InitialEpoch
		if !f.sessionless {
			req.MaxWaitMillis = 0 // nothing can overtake it
		}
	} else if f.epoch++; f.epoch < 0 {
		f.epoch = InitialEpoch + 1
	}
	byKey := func(a, b *fetched) int {
		return cmp.Or(bytes.Compare(a.topic[:], b.topic[:]), cmp.Compare(a.index, b.index))
	}
	slices.SortFunc(f.changed, byKey)
	for _, part := range f.changed {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicID != part.topic {
			t := kmsg.NewFetchRequestTopic()
			t.TopicID = part.topic
			req.Topics = append(req.Topics, t)
		}
		t := &req.Topics[len(req.Topics)-1]
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.FetchOffset = part.index, part.epoch, part.next
		part.start = part.p.log.LogStartOffset()
		p.LastFetchedEpoch, p.LogStartOffset = part.lastEpoch, part.start
		p.PartitionMaxBytes = int32(cfg.FetchMaxBytes)
		t.Partitions = append(t.Partitions, p)
		part.listed, part.inSession = false, true
		if part.named == 0 {
			part.named = f.sent
		}
	}
	slices.SortFunc(f.gone, byKey)
	for _, part := range f.gone {
		if f.parts[part.partitionKey] != nil && f.parts[part.partitionKey].inSession {
			continue // it has come back
		}
		if n := len(req.ForgottenTopics); n == 0 || req.ForgottenTopics[n-1].TopicID != part.topic {
			t := kmsg.NewFetchRequestForgottenTopic()
			t.TopicID = part.topic
			req.ForgottenTopics = append(req.ForgottenTopics, t)
		}
		t := &req.ForgottenTopics[len(req.ForgottenTopics)-1]
		t.Partitions = append(t.Partitions, part.index)
	}
	f.changed, f.gone = f.changed[:0], f.gone[:0]
	return req
}

// answered takes the answer to a fetch.
func (f *fetcher) answered(number int, r kmsg.Response, err error) {
	f.waiting--
	if f.closed {
		return
	}
	overtaken := number != f.sent
	resp, _ := r.(*kmsg.FetchResponse)
	switch {
	case overtaken && (err != nil || resp.ErrorCode != 0):
		// The session has gone on without it, and so has the next fetch.
	case err != nil:
		f.m.cfg.Logger.Debug("fetch from a leader failed", "leader", f.leader, "err", err)
		f.session = 0
		f.pause()
	case resp.ErrorCode != 0: // the session is lost, and another begins
		f.session = 0
		if c := protocol.ErrorCode(resp.ErrorCode); c != protocol.FetchSessionIDNotFound && c != protocol.InvalidFetchSessionEpoch {
			f.m.cfg.Logger.Warn("the leader refused a fetch", "leader", f.leader, "err", c)
			f.pause()
		}
	default:
		if !overtaken && f.session != resp.SessionID {
			f.session, f.epoch, f.sessionless = resp.SessionID, InitialEpoch+1, resp.SessionID == InvalidSessionID
		}
		f.take(number, resp)
		return
	}
	f.fetch()
}

// pause ends fetching for a while.
func (f *fetcher) pause() {
	if f.paused {
		return
	}
	f.paused = true
	f.m.cfg.Clock.AfterFunc(min(f.m.cfg.Replication.FetchBackoff, maxFetchBackoff), func() {
		f.exec.Post(func() {
			f.paused = false
			f.fetch()
		})
	})
}

// maxFetchBackoff bounds the pause after a failure. The connection has a backoff of its own, which
// grows.
const maxFetchBackoff = 50 * time.Millisecond

// take takes what the leader tells about the partitions.
func (f *fetcher) take(number int, resp *kmsg.FetchResponse) {
	f.unsynced.Add(1) // no fetch leaves before all are seen
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			data := &t.Partitions[j]
			if part := f.parts[partitionKey{t.TopicID, data.Partition}]; part != nil && part.state == fetching && part.named > 0 && number >= part.named {
				f.takePartition(part, data)
			}
		}
	}
	f.truncate()
	f.findStarts()
	f.Reached(0, nil)
}

// Reached implements purgatory.Reached: the records of a partition are synced, or never will be. Any
// goroutine.
func (f *fetcher) Reached(int32, error) {
	if f.unsynced.Add(-1) == 0 {
		f.exec.Post(f.fetch)
	}
}
