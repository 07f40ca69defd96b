package handlers

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/quota"
	"kserver/cluster/coordinator/share"
	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/acl"
)

// ShareFetch (key 78), versions 1-2.
//
// Acquires available records for a share group member, and accepts its acknowledgements of earlier
// records (KIP-932). Session epoch 0 opens a session, and -1 closes it and releases its records;
// other requests are incremental. The partition order rotates between requests. If no records are
// available, the request waits up to max_wait_ms. The response lists the acquired offset ranges and
// the lock duration. Records are sent as file ranges, and those in tiered storage are awaited, as in
// Fetch.
//
// Unlike in Kafka, min_bytes above 1 does not delay acquired records, and the broker skips markers
// and aborted records instead of leaving that to the member.
// v2 acquire mode (KIP-1206), lock renewal (KIP-1222).
type shareFetch struct {
	b             *Broker
	r             *Request
	req           kmsg.ShareFetchRequest
	group, member string
	ids           []share.PartitionID
	parts         []*share.Partition // by index of ids; nil when not found
	results       []share.Fetched
	wait          shareWait

	pending atomic.Int32 // unfinished operations: the fetch and each acknowledgement
	mu      sync.Mutex
	acked   map[share.PartitionID]*protocol.Error // the result of each acknowledgement; nil means that it is stored
	refusal *protocol.Error                       // an error to return after max_wait_ms
}

func handle78ShareFetch(b *Broker, r *Request) {
	f := &shareFetch{b: b, r: r}
	req := &f.req
	if !r.Decode(req) {
		return
	}
	if err := b.checkShare(req.GroupID, req.MemberID); err != nil {
		f.refuse(err)
		return
	}
	f.group, f.member = *req.GroupID, *req.MemberID
	if req.IsRenewAck && (req.MaxBytes != 0 || req.MinBytes != 0 || req.MaxRecords != 0 || req.MaxWaitMillis != 0) {
		f.refuse(protocol.Errorf(protocol.InvalidRequest, "maxBytes, minBytes, maxRecords and maxWaitMs must be set to 0 if isRenewAck is true."))
		return
	}
	session, acks := f.read()
	r.Client.Shares.Store(true)
	ids, err := b.Shares.Session(session)
	if err != nil {
		if err.Code == protocol.ShareSessionLimitReached { // delay the error, so that the member does not retry at once
			f.refusal = err
			r.Post(f.park)
			return
		}
		f.refuse(err)
		return
	}
	f.ids = ids
	f.pending.Store(1)
	f.acknowledge(acks)
	f.resolve()
	if f.fetch() || req.MaxWaitMillis <= 0 || b.Stopping.Load() {
		f.done()
		return
	}
	r.Post(f.park)
}

// checkShare rejects a request if share groups are disabled or its group or member id is invalid, as
// Kafka does.
func (b *Broker) checkShare(group, member *string) *protocol.Error {
	const mostMemberIDBytes = 36 // a UUID as text
	switch {
	case b.Image().Features()[metadata.ShareFeature] < 1:
		return &protocol.Error{Code: protocol.UnsupportedVersion}
	case group == nil:
		return protocol.Errorf(protocol.InvalidRequest, "Invalid group id in the request.")
	case member == nil, *member == "", len(*member) > mostMemberIDBytes:
		return protocol.Errorf(protocol.InvalidRequest, "Invalid member id in the request.")
	}
	return nil
}

// shareAcks are the acknowledgements of one partition.
type shareAcks struct {
	id      share.PartitionID
	batches []share.AckBatch
}

// read extracts the session request and the acknowledgements.
func (f *shareFetch) read() (*share.SessionRequest, []shareAcks) {
	s := &share.SessionRequest{Group: f.group, Member: f.member, Epoch: f.req.ShareSessionEpoch, Connection: f.r.Client}
	var acks []shareAcks
	for i := range f.req.Topics {
		t := &f.req.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			id := share.PartitionID{Topic: t.TopicID, Partition: p.Partition}
			s.Add = append(s.Add, id)
			if len(p.AcknowledgementBatches) == 0 {
				continue
			}
			s.HasAcks = true
			one := shareAcks{id: id}
			for _, b := range p.AcknowledgementBatches {
				one.batches = append(one.batches, share.AckBatch{First: b.FirstOffset, Last: b.LastOffset, Types: b.AcknowledgeTypes})
			}
			acks = append(acks, one)
		}
	}
	for i := range f.req.ForgottenTopicsData {
		t := &f.req.ForgottenTopicsData[i]
		for _, p := range t.Partitions {
			s.Forget = append(s.Forget, share.PartitionID{Topic: t.TopicID, Partition: p})
		}
	}
	return s, acks
}

// acknowledge starts storing the acknowledgements.
func (f *shareFetch) acknowledge(acks []shareAcks) {
	f.acked = make(map[share.PartitionID]*protocol.Error, len(acks))
	f.pending.Add(int32(len(acks)))
	for i := range acks {
		a := &acks[i]
		f.b.acknowledge(f.r, f.group, f.member, a, f.req.IsRenewAck, func(err *protocol.Error) {
			f.mu.Lock()
			f.acked[a.id] = err
			f.mu.Unlock()
			f.done()
		})
	}
}

// acknowledge stores the acknowledgements of one partition.
func (b *Broker) acknowledge(r *Request, group, member string, a *shareAcks, renewal bool, done func(*protocol.Error)) {
	if !validAcks(a.batches, r.Version, renewal) {
		done(protocol.Errorf(protocol.InvalidRequest, "%s", protocol.InvalidRequest.Message()))
		return
	}
	if err := r.checkTopicID(acl.Read, a.id.Topic); err != nil {
		done(err)
		return
	}
	b.Shares.Acknowledge(state.Key{Group: group, Topic: a.id.Topic, Partition: a.id.Partition}, member, a.batches, done)
}

// validAcks reports whether the batches are in offset order and their types are valid for the version.
func validAcks(batches []share.AckBatch, version int16, renewal bool) bool {
	const renew = 4
	last := int64(-1)
	for i := range batches {
		b := &batches[i]
		if n := int64(len(b.Types)); b.First > b.Last || b.First < last || n == 0 || n > 1 && n != b.Last-b.First+1 {
			return false
		}
		for _, kind := range b.Types {
			if kind < 0 || kind > renew || kind == renew && (version < 2 || !renewal) {
				return false
			}
		}
		last = b.Last
	}
	return true
}

// resolve finds the partitions to fetch from.
func (f *shareFetch) resolve() {
	if f.req.MaxRecords <= 0 || f.req.MaxBytes <= 0 {
		f.ids = nil
	}
	f.parts, f.results = make([]*share.Partition, len(f.ids)), make([]share.Fetched, len(f.ids))
	for i, id := range f.ids {
		if f.results[i].Err = f.r.checkTopicID(acl.Read, id.Topic); f.results[i].Err != nil {
			continue
		}
		f.parts[i], f.results[i].Err = f.b.Shares.Partition(state.Key{Group: f.group, Topic: id.Topic, Partition: id.Partition})
	}
}

// fetch acquires records and reports whether the response is ready. It may block on the disk.
func (f *shareFetch) fetch() (any bool) {
	bytes := min(int(f.req.MaxBytes), f.b.Configs.Network.FetchMaxBytes)
	if c := f.r.use.client; c != nil {
		bytes = int(min(int64(bytes), c.MaxBytes(quota.ConsumerBytes)))
	}
	records, files := int64(f.req.MaxRecords), fileGate{}
	batch := int64(f.req.BatchSize)
	if batch <= 0 {
		batch = math.MaxInt64
	}
	for i, p := range f.parts {
		if p != nil && records > 0 && bytes > 0 && files.allows(f.b, TailRead) { // the offset is not known here
			f.results[i] = p.Fetch(&share.Fetch{
				Member: f.member, Records: records, Exact: f.req.ShareAcquireMode == 1, Batch: batch, Bytes: bytes, AtLeastOne: !any,
			})
		}
		got := &f.results[i]
		if got.Range != nil {
			bytes -= got.Range.Len()
			records -= got.Count()
		}
		any = any || got.Range != nil || got.Err != nil && !got.AwaitsRemote
	}
	return any || len(f.ids) == 0
}

// done is called after the fetch and after each acknowledgement. The last call sends the response.
func (f *shareFetch) done() {
	if f.pending.Add(-1) == 0 {
		f.r.Post(f.reply)
	}
}

// refuse responds with a top-level error.
func (f *shareFetch) refuse(err *protocol.Error) {
	resp := kmsg.NewPtrShareFetchResponse()
	text := err.Text()
	resp.ErrorCode, resp.ErrorMessage = int16(err.Code), &text
	f.r.Reply(resp)
}

// reply sends the response. Loop only.
func (f *shareFetch) reply() {
	r := f.r
	if f.req.ShareSessionEpoch == share.CloseSession {
		defer f.b.Shares.CloseSession(f.group, f.member)
	}
	r.chargeTime()
	bytes := int64(0)
	for i := range f.results {
		if rg := f.results[i].Range; rg != nil {
			bytes += int64(rg.Len()) + fetchPartitionBytes
		}
	}
	if r.gone || !r.chargeFetch(bytes) {
		f.releaseAcquired()
	}
	r.async = false
	w := shareFetchWriter{r: r, buf: getBuffer()}
	w.send(f.respond())
}

// releaseAcquired releases acquired records that will not be sent to the member.
func (f *shareFetch) releaseAcquired() {
	for i := range f.results {
		if f.results[i].Range != nil {
			f.parts[i].GiveBack(f.member, &f.results[i])
			f.results[i] = share.Fetched{}
		}
	}
}

// respond builds the response. It includes the partitions with records, an error or an
// acknowledgement, and all partitions if the request opens the session.
func (f *shareFetch) respond() *shareFetchResponse {
	a := &shareFetchResponse{lock: f.b.Shares.Lock(f.group), index: map[[16]byte]int{}}
	var leaders []int32
	for i := range f.results {
		got, id := &f.results[i], f.ids[i]
		acked, hasAcked := f.acked[id]
		if delete(f.acked, id); got.Range == nil && got.Err == nil && !hasAcked && f.req.ShareSessionEpoch != share.OpenSession {
			continue
		}
		p := a.partition(id)
		p.records, p.acquired = got.Range, got.Acquired
		p.err, p.ackErr = got.Err, acked
	}
	for id, err := range f.acked { // the remaining ones are for partitions outside the session
		a.partition(id).ackErr = err
	}
	for i := range a.topics {
		t := &a.topics[i]
		for j := range t.partitions {
			p := &t.partitions[j]
			f.r.countError(codeOf(p.err))
			if p.err != nil {
				p.leader, leaders = shareLeaderHint(f.b, f.r, share.PartitionID{Topic: t.id, Partition: p.index}, p.err, leaders)
			}
		}
	}
	a.countTopics(f.b, f.r)
	a.endpoints = endpoints(f.b, f.r.Client.Listener, leaders)
	return a
}

func codeOf(err *protocol.Error) protocol.ErrorCode {
	if err == nil {
		return protocol.None
	}
	return err.Code
}

// shareWait is the state of a ShareFetch that waits for records.
type shareWait struct {
	mu     sync.Mutex
	trying bool // a worker is running try
	again  bool // a signal arrived meanwhile, so the worker must try again
	over   bool // respond after the current attempt, with or without records
	ended  bool
	parked bool
}

// park waits until records are available or max_wait_ms has passed. Loop only.
func (f *shareFetch) park() {
	f.r.Await(f.r.waitWithinGroups(f.req.MaxWaitMillis), nil, f.CompleteNow)
	f.r.WaitIn(f)
	if !f.r.mayWait() {
		f.CompleteNow()
		return
	}
	f.r.Metrics.waitingFetches(+1)
	f.wait.parked = true
	for i, p := range f.parts {
		if p != nil && i < fetchWatched {
			p.Watch(f, int32(i))
		}
	}
	if len(f.parts) > 0 {
		f.Signal(0) // catch records that became available before Watch
	}
}

// Signal implements purgatory.Watcher. Any goroutine.
func (f *shareFetch) Signal(int32) (done bool) {
	w := &f.wait
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.ended:
		return true
	case w.trying:
		w.again = true
	default:
		w.trying = true
		f.b.Workers(small(0), f.try)
	}
	return false
}

// try looks for records once more. Worker only.
func (f *shareFetch) try() {
	w := &f.wait
	for {
		found := f.fetch()
		w.mu.Lock()
		if found || w.over {
			w.ended = true
			w.mu.Unlock()
			f.r.Post(f.unpark)
			return
		}
		if !w.again {
			w.trying = false
			w.mu.Unlock()
			return
		}
		w.again = false
		w.mu.Unlock()
	}
}

// CompleteNow implements Waiting and also runs at the deadline. It ends the wait, with or without
// records. Loop only.
func (f *shareFetch) CompleteNow() {
	w := &f.wait
	w.mu.Lock()
	w.over = true
	end := !w.trying && !w.ended
	w.ended = w.ended || end
	w.mu.Unlock()
	if end {
		f.unpark()
	}
}

// Cancel implements Waiting.
func (f *shareFetch) Cancel() { f.CompleteNow() }

// unpark ends the wait. Loop only.
func (f *shareFetch) unpark() {
	if f.wait.parked {
		f.wait.parked = false
		f.r.Metrics.waitingFetches(-1)
		for i, p := range f.parts {
			if p != nil && i < fetchWatched {
				p.Forget(f, int32(i))
			}
		}
	}
	if f.refusal != nil {
		f.refuse(f.refusal)
		return
	}
	f.done()
}
