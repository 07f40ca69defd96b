package handlers

import (
	"time"

	"kserver/cluster/api/quota"
	"kserver/cluster/replica"
	"kserver/cluster/replica/purgatory"
	"kserver/cluster/replica/session"
	"kserver/engine"
	"kserver/engine/index"
	"kserver/protocol"
)

// Fetch (key 1), versions 4-18.
//
// The response consists of headers and file ranges: this handler reads no record bytes. Partitions are
// read in request or session order, within the byte limits of the request and of each partition. The
// first partition with records returns at least one whole batch (KIP-74). Empty batches are skipped if
// other batches follow. Kafka can return a whole segment of empty batches, and clients that stop at
// the first empty poll then miss the later records.
//
// A read_committed fetch stops at the last stable offset and lists the aborted transactions in its
// range, so that the consumer can drop their records (KIP-98). If there are any, a worker looks them
// up on disk. A fetch that finds fewer than min_bytes waits, as a delayedFetch, until its partitions
// wake it, and then reads again.
//
// Records that only tiered storage has are sent from its local cache (KIP-405). A fetch waits for their
// download like for new records, but for at least remote.fetch.max.wait.ms if it has nothing else to
// return. If the download fails, the partition gets KAFKA_STORAGE_ERROR when the wait ends, so that
// clients do not retry in a busy loop. A follower gets OFFSET_MOVED_TO_TIERED_STORAGE instead of records.
//
// v7 fetch sessions (KIP-227) · v9 leader epochs (KIP-320) · v12 flexible, truncation detection by
// last_fetched_epoch · v13 topic ids (KIP-516) · v15 follower's broker epoch (KIP-903) · v16 node
// endpoints (KIP-951).
//
// From v11, a consumer may read from any replica, up to that replica's high watermark. With a
// rack-aware replica.selector.class, the leader redirects consumers to a replica in their rack
// (KIP-392).
//
// A follower (replica_id >= 0) reads up to the log end offset. Its fetch offset shows how far it has
// synced, and so advances the high watermark. An append wakes followers before the leader's own sync,
// so that all replicas sync in parallel. Consumers cannot evict a follower's session, and client
// quotas do not apply to followers. A follower may read past its fetch offset while it syncs (protocol.TagUnsynced).

// delayedFetch holds the state of a Fetch request from its first read to its response. It is reused
// for later requests: see Request.fetch. All fields except delayed and waiting belong to the
// request's event loop, or to the worker that reads for it.
type delayedFetch struct {
	b    *Broker
	r    *Request
	req  protocol.FetchRequest
	head session.Head
	ctx  session.Fetch

	minBytes, maxBytes int64
	maxWait            time.Duration
	rack               string               // the consumer's rack if replica selection is rack-aware, else ""
	distance           Distance             // of the sender
	parts              []*replica.Partition // by index of ctx.Partitions; nil when not found
	found              int                  // number of non-nil parts, plus the session's unchanged partitions
	errs               []*protocol.Error    // the error for each nil entry in parts
	results            []replica.FetchResult
	bytes              int64 // returned by the last read
	// failed is set if a known partition has an error, a diverging epoch or a preferred replica; the
	// response is then sent at once. As in Kafka, an unknown partition does not end the wait, because
	// the client would retry in a busy loop.
	failed bool
	// files says whether the last read left partitions out for lack of file descriptors.
	files fileGate
	// awaitsRemote is set if a partition waits for tiered storage.
	awaitsRemote bool
	// once is set if the handler's caller still refers to the request, which prevents its reuse.
	once bool

	delayed   purgatory.Delayed
	watched   bool
	waiting   waitingBytes
	due, late func() // callbacks for Await: finish and CompleteNow
	aborted   []protocol.AbortedTxn
}

// keptFetchParts is the largest slice capacity with which a delayedFetch is still reused.
const keptFetchParts = 64

// newFetch reuses the delayedFetch of the previous request, or allocates one.
func newFetch(b *Broker, r *Request) *delayedFetch {
	f := r.fetch
	if f == nil {
		f = new(delayedFetch)
		f.due, f.late = f.finish, f.CompleteNow
		r.fetch = f
	}
	*f = delayedFetch{
		b: b, r: r, req: f.req, head: f.head, ctx: f.ctx, parts: f.parts, errs: f.errs, results: f.results,
		waiting: waitingBytes{parts: f.waiting.parts}, due: f.due, late: f.late, aborted: f.aborted,
	}
	return f
}

// markReusable marks the request as reusable. The next call to its Responder must end the request, and only
// the caller may still refer to it.
func (f *delayedFetch) markReusable() {
	if cap(f.parts) > keptFetchParts || cap(f.head.Partitions) > keptFetchParts ||
		cap(f.head.Forgotten) > keptFetchParts || f.req.Elements > keptFetchParts {
		f.r.fetch = nil
	}
	clear(f.parts) // do not pin deleted partitions
	clear(f.results)
	f.r.reusable = !f.once
}

func handle01Fetch(b *Broker, r *Request) {
	if r.Client.From == Controllers {
		fetchMetadata(b, r)
		return
	}
	f := newFetch(b, r)
	f.once = r.async
	if err := f.req.Decode(r.Version, r.Body); err != nil {
		r.Close(err)
		return
	}
	r.ChargeMemory(int64(f.req.Elements) * fetchPartitionMemory)
	f.readHead()
	err := f.beginSession()
	if err != nil {
		r.chargeTime()
		f.replyNoData(err.Code, 0)
		return
	}
	f.maxWait = r.waitWithinGroups(f.req.MaxWaitMs)
	f.maxBytes = min(int64(f.req.MaxBytes), int64(b.Configs.Network.FetchMaxBytes), r.use.client.MaxBytes(quota.ConsumerBytes))
	f.minBytes = min(int64(f.req.MinBytes), f.maxBytes)
	r.ChargeMemory(int64(len(f.ctx.Partitions)) * fetchPartitionMemory)
	f.resolve()
	if r.async { // a large request, already on a worker
		f.read(engine.OnWorker)
		r.Post(f.respondOrWait)
		return
	}
	if len(f.parts) <= fetchOnLoop && f.read(engine.OnLoop) {
		f.respondOrWait()
		return
	}
	r.Async()
	b.Workers(small(0), func() {
		f.read(engine.OnWorker)
		r.Post(f.respondOrWait)
	})
}

// fetchPartitionMemory estimates the bytes that one partition of a pending fetch needs, including its
// watcher.
const fetchPartitionMemory = 256

// fetchOnLoop is the maximum number of partitions that a fetch reads on an event loop. fetchWatched
// is the maximum that a waiting fetch watches; a larger fetch is only read again at its deadline.
const (
	fetchOnLoop  = 2_000
	fetchWatched = 10_000
)

// respondOrWait responds after the first read, or parks the fetch. Loop only.
func (f *delayedFetch) respondOrWait() {
	if f.awaitsRemote && f.bytes == 0 {
		if wait := f.b.Live.Current().Remote.FetchMaxWait; wait > f.maxWait || f.minBytes <= 0 {
			f.maxWait, f.minBytes = wait, 1
		}
	}
	if f.files.cut() {
		f.maxWait, f.minBytes = min(f.maxWait, cutBackoff), min(f.minBytes, 1)
	}
	if f.maxWait <= 0 || f.b.Stopping.Load() || f.found == 0 || f.bytes >= f.minBytes || f.failed || !f.r.mayWait() {
		f.reply()
		return
	}
	f.release()
	f.wait()
}

// readHead copies the session fields and the partitions from the request to f.head.
func (f *delayedFetch) readHead() {
	req, h := &f.req, &f.head
	isolation := replica.ConsumerIsolation(req.Isolation)
	if req.ReplicaID >= 0 {
		isolation = replica.ReadLogEnd
		if f.isFollower() {
			f.r.exempt()
			f.b.Replicas.Lease().Contacts().FetchedBy(req.ReplicaID)
		}
	} else if len(req.Rack) > 0 && f.b.Replicas.RackAware() {
		f.rack = string(req.Rack)
	}
	f.distance = f.senderDistance()
	*h = session.Head{
		SessionID: req.SessionID, SessionEpoch: req.SessionEpoch, UsesTopicID: req.Version >= 13,
		Isolation: isolation, Partitions: h.Partitions[:0], Forgotten: h.Forgotten[:0],
	}
	for i := range req.Topics {
		t := &req.Topics[i]
		key := session.Key{Topic: f.b.Replicas.NameOf(t.Name), ID: t.ID}
		for j := range t.Partitions {
			p := &t.Partitions[j]
			key.Partition = p.Index
			h.Partitions = append(h.Partitions, session.Partition{
				Key: key,
				FetchRequest: replica.FetchRequest{
					Offset: p.Offset, MaxBytes: int(p.MaxBytes), CurrentLeaderEpoch: p.CurrentLeaderEpoch,
					LastFetchedEpoch: p.LastFetchedEpoch, Isolation: isolation,
					AnyReplica: req.ReplicaID < 0 && req.Version >= 11, EveryBatch: req.EveryBatch,
					Replica: req.ReplicaID, ReplicaEpoch: req.ReplicaEpoch, LogStartOffset: p.LogStartOffset,
				},
			})
		}
	}
	if req.ReplicaID >= 0 {
		h.ApplySyncTags(req.Unsynced, req.SyncReport)
	}
	for i := range req.Forgotten {
		t := &req.Forgotten[i]
		key := session.Key{Topic: f.b.Replicas.NameOf(t.Name), ID: t.ID}
		for _, key.Partition = range t.Partitions {
			h.Forgotten = append(h.Forgotten, key)
		}
	}
}

// resolve finds the partitions of the fetch.
func (f *delayedFetch) resolve() {
	n := len(f.ctx.Partitions)
	f.parts, f.errs, f.results = resized(f.parts, n), resized(f.errs, n), resized(f.results, n)
	f.found = f.ctx.Quiet()
	var t *replica.Topic
	var err *protocol.Error
	for i := range f.ctx.Partitions {
		p := &f.ctx.Partitions[i]
		if i == 0 || !p.SameTopic(&f.ctx.Partitions[i-1].Key) {
			t, err = f.topic(&p.Key)
		}
		if f.errs[i] = err; t != nil {
			f.parts[i], f.errs[i] = t.Partition(p.Partition)
		}
		if f.parts[i] != nil {
			f.found++
		}
	}
}

// resized returns a slice of n zero values, reusing s if it is large enough.
func resized[T any](s []T, n int) []T {
	if n > cap(s) {
		return make([]T, n)
	}
	s = s[:n]
	clear(s)
	return s
}

// read fills the results within the limits. On a loop, it gives up, and
// returns false, when some read would have to wait for the disk.
func (f *delayedFetch) read(here engine.Place) bool {
	f.bytes, f.failed, f.files, f.awaitsRemote = 0, false, fileGate{}, false
	left, records := f.maxBytes, false
	for i, p := range f.parts {
		if p == nil {
			f.results[i] = replica.FailedFetch(f.errs[i])
			continue
		}
		req := &f.ctx.Partitions[i].FetchRequest
		if f.rack != "" && p.Loaded() {
			if id, ok := p.Preferred(f.rack, req.Offset); ok {
				f.results[i] = p.ReadPreferred(req, id)
				f.failed = true
				continue
			}
		}
		maxBytes, atLeastOne := int(left), !records
		if (maxBytes > 0 || atLeastOne) && !f.files.allowsRead(f.b, p, req, atLeastOne) {
			if req.EveryBatch {
				f.results[i] = replica.FailedFetch(errNoFiles)
				continue
			}
			maxBytes, atLeastOne = 0, false
		}
		res, ok := p.Read(req, maxBytes, atLeastOne, here)
		if !ok {
			f.release()
			return false
		}
		if res.Range != nil {
			f.bytes += int64(res.Range.Len())
			left = max(left-int64(res.Range.Len()), 0)
			records = records || !res.Empty
		}
		if res.Throttled > 0 {
			f.maxWait = min(f.maxWait, res.Throttled)
		}
		f.awaitsRemote = f.awaitsRemote || res.AwaitsRemote
		f.failed = f.failed || res.Err != nil && !res.AwaitsRemote || res.Diverging != nil
		f.results[i] = res
	}
	return true
}

// release releases the file ranges that read acquired.
func (f *delayedFetch) release() {
	for i := range f.results {
		if rg := f.results[i].Range; rg != nil {
			rg.Release()
			f.results[i].Range = nil
		}
	}
}

// finish reads again and responds. It runs on the loop, and only for the caller whose delayed.Complete
// succeeded.
func (f *delayedFetch) finish() {
	f.unwatch()
	if f.ctx.InSession() {
		if err := f.ctx.Refresh(); err != nil {
			f.r.chargeTime()
			f.r.async = false
			f.replyNoData(err.Code, f.ctx.SessionID())
			return
		}
		f.resolve()
	}
	if len(f.parts) <= fetchOnLoop && f.read(engine.OnLoop) {
		f.reply()
		return
	}
	f.b.Workers(small(0), func() {
		f.read(engine.OnWorker)
		f.r.Post(f.reply)
	})
}

// reply encodes and sends the results. A client over its quota gets an empty response, and its
// session does not record the results as sent (KIP-219).
func (f *delayedFetch) reply() {
	f.r.chargeTime()
	f.r.async = false
	give := f.r.chargeFetch(f.responseBytes())
	if f.countTopics(give); !give {
		f.release()
		f.replyNoData(protocol.None, f.ctx.GiveUp())
		return
	}
	included, err := f.ctx.Finish(f.results, f.parts)
	if err != nil {
		f.release()
		f.replyNoData(err.Code, f.ctx.SessionID())
		return
	}
	f.replyData(included)
}

// fetchPartitionBytes is the approximate size of a partition header in a response.
const fetchPartitionBytes = 60

// responseBytes estimates the size of the response: the records plus their partitions' headers.
func (f *delayedFetch) responseBytes() (n int64) {
	for i := range f.results {
		if rg := f.results[i].Range; rg != nil {
			n += int64(rg.Len()) + fetchPartitionBytes
		}
	}
	return n
}

// replyData encodes the response around its file ranges and sends it. included holds the indexes of the
// partitions to include; adjacent partitions of the same topic share a topic entry.
func (f *delayedFetch) replyData(included []int) {
	r, parts := f.r, f.ctx.Partitions
	topics := 0
	for i := range included {
		if i == 0 || !parts[included[i-1]].SameTopic(&parts[included[i]].Key) {
			topics++
		}
	}
	w := fetchWriter{f: f, buf: getBuffer()}
	b := w.enc.Begin((*w.buf)[:0], r.Version, r.CorrelationID, r.throttleMs(), protocol.None, f.ctx.SessionID(), topics)
	for len(included) > 0 {
		first, n := &parts[included[0]].Key, 1
		for n < len(included) && parts[included[n]].SameTopic(first) {
			n++
		}
		b = w.enc.Topic(b, first.Topic, first.ID, n)
		for _, i := range included[:n] {
			b = w.partition(b, i)
		}
		b = w.enc.TopicTail(b)
		included = included[n:]
	}
	*w.buf = w.enc.End(b, endpoints(f.b, r.Client.Listener, w.leaders))
	f.countSent(w.sent)
	f.release()
	f.markReusable()
	r.sendBuffer(w.buf)
}

// fetchWriter encodes a Fetch response around its file ranges.
type fetchWriter struct {
	f       *delayedFetch
	buf     *[]byte
	enc     protocol.FetchEncoder
	leaders []int32 // nodes named in leader hints
	sent    int     // record bytes
}

// partition appends partition i to b. If the partition has records, it writes b and the file range to
// the response and continues with an empty b.
func (w *fetchWriter) partition(b []byte, i int) []byte {
	f := w.f
	res, req, r := &f.results[i], &f.ctx.Partitions[i], f.r
	p := protocol.FetchPartition{
		Index: req.Partition, HighWatermark: res.HighWatermark,
		LastStable: res.LastStableOffset, LogStartOffset: res.LogStartOffset,
		PreferredReadReplica: -1, Diverging: res.Diverging, UnderReplicated: res.UnderReplicated, ReplicatedTo: res.ReplicatedTo,
		AppendedMs: res.AppendedMs,
	}
	if res.Redirected {
		p.PreferredReadReplica = res.Preferred
	}
	if f.parts[i] == nil || req.Isolation == replica.ReadCommitted && res.Err == nil {
		p.Aborted = f.abortedTxns(res.Aborted) // also for an unknown partition, as in Kafka
	}
	if res.Err != nil {
		p.Code = fetchCode(res.Err.Code, r.Version)
		r.countError(p.Code)
		// A single offset is usually a transaction marker.
		if p.Code == protocol.OffsetOutOfRange && !r.use.exempt && f.parts[i] != nil && req.Offset+1 < f.parts[i].Log().LogStartOffset() {
			f.b.Metrics.FetchesExpired.Add(1)
		}
		if r.redirects(res.Err) && r.Version >= 16 { // KIP-951
			t, _ := f.b.Replicas.TopicByID(req.ID)
			var leaders []int32
			p.CurrentLeader, leaders = leaderHint(t, req.Partition, w.leaders)
			if req.Isolation != replica.ReadLogEnd { // followers already know the endpoints
				w.leaders = leaders
			}
		}
	}
	if res.Range == nil {
		return w.enc.PartitionTail(w.enc.PartitionHead(b, &p, 0), &p)
	}
	n := res.Range.Len()
	if w.sent += n; req.Isolation != replica.ReadLogEnd {
		f.parts[i].Sent(n, f.staysInRack())
	}
	r.w.Write(w.enc.PartitionHead(b, &p, n))
	r.w.File(res.Range)
	res.Range = nil
	return w.enc.PartitionTail(b[:0], &p)
}

// abortedTxns converts txns for the response. The result is never nil, as read_committed requires,
// and is valid until the next call.
func (f *delayedFetch) abortedTxns(txns []index.AbortedTxn) []protocol.AbortedTxn {
	if f.aborted == nil {
		f.aborted = []protocol.AbortedTxn{}
	}
	f.aborted = f.aborted[:0]
	for _, t := range txns {
		f.aborted = append(f.aborted, protocol.AbortedTxn{ProducerID: t.ProducerID, FirstOffset: t.FirstOffset})
	}
	return f.aborted
}

// fetchCode maps a partition's error code to one that the given version supports.
func fetchCode(c protocol.ErrorCode, version int16) protocol.ErrorCode {
	if c == protocol.KafkaStorageError && version < 6 {
		return protocol.NotLeaderOrFollower
	}
	return c
}

// replyNoData sends a response without partitions.
func (f *delayedFetch) replyNoData(code protocol.ErrorCode, sessionID int32) {
	r := f.r
	r.countError(code)
	buf := getBuffer()
	var enc protocol.FetchEncoder
	b := enc.Begin((*buf)[:0], r.Version, r.CorrelationID, r.throttleMs(), code, sessionID, 0)
	*buf = enc.End(b, nil)
	f.markReusable()
	r.sendBuffer(buf)
}
