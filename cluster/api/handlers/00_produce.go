package handlers

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/quota"
	"kserver/cluster/api/usage"
	"kserver/cluster/replica"
	"kserver/cluster/replica/purgatory"
	"kserver/cluster/schemacheck"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
	"kserver/security/acl"
)

// Produce (key 0), versions 3-13 (0-2 are advertised, as in Kafka, but rejected).
//
// Batches are appended in request order before the connection's next request starts, so the next
// request finds them in the log. The response waits, as a delayedProduce, until every append is
// acknowledged: acks=1 waits for the leader's stable storage, and acks=all for the stable storage of
// every in-sync replica. With acks=0 there is no response; an error closes the connection, so that the
// client refreshes its metadata. The bytes of an acks=0 request count toward the client's quota, but
// its time does not.
//
// The records of a batch must have the offset deltas 0 to n-1. Kafka stores other deltas unchanged
// unless the batch is compressed, so two records can share an offset. kserver rejects such a batch.
//
// v8 record errors (KIP-467) · v9 flexible · v10 leader hints (KIP-951) · v13 topic ids (KIP-516).
// For transactions, see 00_produce_txn.go, and for mirrors 00_produce_forward.go. For topics that validate schemas, see package
// schemacheck.

// adminClientID may write to internal topics, as in Kafka.
const adminClientID = "__admin_client"

// Expensive appends run on a worker, and the connection's next request waits for them. These are:
// requests with many bytes or partitions, batches that are large when decompressed or must be
// recompressed, and appends that may wait for the disk, such as those that load a log or roll a segment.
// A small request is first retried as a light task, so that records that merely compress well do not queue
// behind truly expensive ones. A batch that the loop has validated is not validated again.
//
// A batch's compression ratio is known only after decompression, and the loop discards its work on a
// batch that exceeds the limit. A producer's batches are alike, so the loop does not try if the
// connection's previous request had such a batch.

// Limits on the work that an event loop does for one request.
const (
	produceLoopBytes    = 4 << 20 // request body
	produceLoopElements = 500     // topics, partitions
	// produceLoopDecompressed limits the total decompressed size of the batches, and produceLoopRatio
	// the compression ratio of each batch.
	produceLoopDecompressed = 512 << 10
	produceLoopRatio        = 8
	// Limits for a light task on a worker: request body and total decompressed size, in bytes.
	produceLightBytes        = 256 << 10
	produceLightDecompressed = 1 << 20
	// produceWorkerBytes estimates the memory needed to validate a compressed batch: a decompressor
	// and its window.
	produceWorkerBytes = 16 << 20
)

// produceStage is where the appends of a request run. A request only moves to a later stage.
type produceStage uint8

const (
	stageLoop    produceStage = iota // on the event loop, which must not block on the disk
	stageAttempt                     // the same, but in Responder.Attempt, so an isolated log directory may hang
	stageLight                       // on a worker, with a decompression budget
	stageHeavy                       // on a worker, without limits
)

// stopReason says why the appends stopped before the end of the request.
type stopReason uint8

const (
	notStopped     stopReason = iota
	stopTooCostly             // the batch needs more decompression or recompression than the stage allows
	stopWouldBlock            // the append may wait for the disk
	stopMayHang               // the log is in an isolated directory
	stopUnverified            // the batch starts a transaction, which the coordinator must confirm
	stopUnresolved            // the batch has schema ids that this broker must look up
	stopLeadership            // this broker may be about to become the leader: the client's metadata may be newer
	stopForwarded             // all else is appended, and a link must forward the batches for mirrors
)

// appendStop is the outcome of an attempt to append. The zero value means that the appends can
// continue.
type appendStop struct {
	reason    stopReason
	partition *replica.Partition // only for stopLeadership
	heavy     bool               // the rest is too much for a light task
}

// tooCostly returns the stop at a batch that the current stage must leave to a later one.
func tooCostly(records []byte) appendStop {
	var limit int64
	if batch, _, err := recordbatch.Next(records); err == nil {
		limit = maxCompressionRatio(batch.Codec()) * int64(len(records))
	}
	return appendStop{reason: stopTooCostly, heavy: limit == 0 || limit >= produceLightDecompressed}
}

// delayedProduce holds the state of a Produce request from its appends to its response. It is reused
// for later requests: see Request.produce.
type delayedProduce struct {
	b    *Broker
	r    *Request
	req  protocol.ProduceRequest
	resp kmsg.ProduceResponse
	// stage is where the appends run. Before stageHeavy, budget is the number of bytes that they may
	// still decompress.
	stage  produceStage
	budget int64
	// highRatio is set if an appended batch exceeded produceLoopRatio.
	highRatio bool
	// validation is that of the batch at which the appends have stopped. It holds for the topic as it was in validatedFor.
	validation   engine.Validation
	validatedFor *replica.Topic
	// batches counts the accepted batches of each topic in resp. backToBack is the result of usage.Meter.Produced.
	batches    []usage.Batches
	backToBack bool
	// txnStarts holds the coordinator's result for each partition on which the request starts a
	// transaction.
	txnStarts map[position]*txnStart
	// schemas is nil until the request has a batch for a topic that validates schemas.
	schemas *schemacheck.Check
	// appended lists the partitions that wait for acknowledgement.
	appended []appended
	// forwarded lists the batches for a link, until that has answered.
	forwarded []forwarded
	leaders   []int32
	// group lets the appends share a commit round and a fetch by each follower.
	group replica.AppendGroup
	// txnDenied is set if the client is not authorized to use the request's transactional id.
	txnDenied bool

	waits     []producePart // indexed by the token passed to Reached
	delayed   purgatory.Delayed
	pending   atomic.Int32
	due, late func() // callbacks for Await: reply and expire
}

// producePart is one partition that waits for its acknowledgement.
type producePart struct {
	part *kmsg.ProduceResponseTopicPartition
	// err is written before state becomes partDone, and is read only afterwards.
	err   error
	state atomic.Uint32
}

const (
	partWaiting = iota
	partDone
)

// keptParts is the largest slice capacity with which a delayedProduce is still reused.
const keptParts = 64

// newProduce reuses the delayedProduce of the previous request, or allocates one.
func newProduce(b *Broker, r *Request) *delayedProduce {
	d := r.produce
	if d == nil {
		d = new(delayedProduce)
		d.due, d.late = d.reply, d.expire
		r.produce = d
	}
	topics := d.resp.Topics[:0]
	*d = delayedProduce{
		b: b, r: r, req: d.req, budget: produceLoopDecompressed, group: d.group,
		appended: d.appended[:0], leaders: d.leaders[:0], waits: d.waits[:0], batches: d.batches[:0], due: d.due, late: d.late,
	}
	d.resp.Default()
	d.resp.Version, d.resp.Topics = r.Version, topics
	return d
}

// markReusable allows reuse of the request. The caller must hold the only reference to it, and the
// next call to the Responder must complete the request.
func (d *delayedProduce) markReusable() {
	if cap(d.appended) > keptParts || cap(d.req.Topics) > keptParts || cap(d.resp.Topics) > keptParts {
		d.r.produce = nil
	}
	clear(d.appended) // do not pin deleted partitions
	d.r.reusable = !d.r.watch.watching()
}

// producePartMemory estimates the bytes that a request element needs, decoded and in the response.
const producePartMemory = 256

func handle00Produce(b *Broker, r *Request) {
	d := newProduce(b, r)
	stop := appendStop{heavy: true}
	err := protocol.ErrElements
	if len(r.Body) <= produceLoopBytes {
		err = d.req.Decode(r.Version, r.Body, produceLoopElements)
	}
	switch {
	case err == nil:
		r.ChargeMemory(int64(d.req.Elements) * producePartMemory)
		if stop = d.append(); stop.reason == notStopped {
			d.charge()
			d.finish()
			return
		}
	case !errors.Is(err, protocol.ErrElements):
		r.Close(err)
		return
	case !r.Check():
		return
	}
	r.Detach()
	if stop.reason == stopMayHang {
		d.attempt(stop)
	} else {
		d.leaveLoop(stop)
	}
}

// attempt continues the appends without a hand-off, if the loop can risk that.
func (d *delayedProduce) attempt(stop appendStop) {
	d.r.w.Attempt(func() {
		if d.stage = stageAttempt; d.decodeAgain() == nil {
			stop = d.append()
		}
	}, func() {
		if stop.reason == notStopped {
			d.attach()
		} else {
			d.leaveLoop(stop)
		}
	})
}

// leaveLoop passes a detached request to the workers.
func (d *delayedProduce) leaveLoop(stop appendStop) {
	d.stage, d.budget = stageHeavy, produceLightDecompressed
	if len(d.r.Body) <= produceLightBytes && !stop.heavy {
		d.stage = stageLight
	}
	d.resume(stop)
}

// decodeAgain is needed after Detach, which has moved the body.
func (d *delayedProduce) decodeAgain() error {
	return d.req.Decode(d.r.Version, d.r.Body, protocol.MaxElements)
}

// attach finishes a detached request whose appends are done. Loop only.
func (d *delayedProduce) attach() {
	d.charge()
	d.r.Attach()
	d.finish()
}

// charge records the request's bytes against the client's produce quota.
func (d *delayedProduce) charge() { d.r.charge(quota.ProducerBytes, float64(len(d.r.Body))) }

// resume waits until the reason for the stop is resolved, and then continues the appends on a worker.
func (d *delayedProduce) resume(stop appendStop) {
	if stop.reason == stopLeadership && stop.partition.AwaitLead(d.retry) {
		return
	}
	if stop.reason == stopForwarded {
		d.forward()
		return
	}
	if stop.reason == stopUnresolved {
		d.schemas.Resolve(d.retry)
		return
	}
	memory := int64(produceWorkerBytes)
	if d.stage == stageLight {
		memory = produceLightDecompressed
	}
	d.b.Workers(memory, func() {
		switch err := d.decodeAgain(); {
		case err != nil:
			d.r.Close(err)
		case stop.reason == stopUnverified:
			d.addPartitionsToTxn(d.retry)
		default:
			d.appendOnWorker()
		}
	})
}

// retry continues the appends when a wait has ended.
func (d *delayedProduce) retry() { d.resume(appendStop{}) }

// appendOnWorker continues the appends. When all are done, it passes the request back to its loop.
func (d *delayedProduce) appendOnWorker() {
	stop := d.append()
	if stop.reason == notStopped {
		d.r.Post(d.attach)
		return
	}
	if stop.reason == stopTooCostly {
		d.stage = stageHeavy
	}
	d.resume(stop)
}

// finish responds now, or waits for the appends to be acknowledged. Loop only.
func (d *delayedProduce) finish() {
	d.r.Client.highRatio = d.highRatio
	d.backToBack = d.r.Client.Usage.Produced()
	switch {
	case d.req.Acks == 0:
		d.countTopics()
		if err := firstProduceError(&d.resp); err != nil {
			d.r.Close(err)
			return
		}
		d.markReusable()
		d.r.NoResponse()
	case len(d.appended) == 0:
		d.markReusable()
		d.respond()
	default:
		d.wait()
	}
}

// appended is a partition that waits for acknowledgement.
type appended struct {
	partition *replica.Partition
	topic     int // topic and index locate its entry in the response
	index     int
	info      engine.AppendInfo
	// atSource is as in link.Outcome, and mirrorWait is then the limit of replica.Partition.WaitMirrored.
	atSource   bool
	mirrorWait time.Duration
}

// append appends to each partition and fills in the results known so far. It stops when an append
// must wait or is too expensive to run here. The next call resumes at that partition.
func (d *delayedProduce) append() appendStop {
	if d.stage > stageLoop && d.r.use.client != nil {
		defer d.r.ranSince(time.Now())
	}
	d.r.watch.mark(&d.r.watch.appending)
	defer d.group.Flush()
	topics := d.req.Topics
	if len(d.resp.Topics) == 0 {
		d.txnDenied = !d.mayTransact()
		d.group.Loop = d.r.w.Loop()
	}
	for i := max(len(d.resp.Topics)-1, 0); i < len(topics); i++ {
		rt := &topics[i]
		topic, terr := d.topic(rt)
		if i == len(d.resp.Topics) {
			d.addResponseTopic(rt, topic)
		}
		for j := len(d.resp.Topics[i].Partitions); j < len(rt.Partitions); j++ {
			if stop := d.appendPartition(i, j, topic, terr); stop.reason != notStopped {
				return stop
			}
		}
	}
	if len(d.forwarded) > 0 {
		return appendStop{reason: stopForwarded}
	}
	return appendStop{}
}

// addResponseTopic adds a topic to the response, reusing an earlier partition slice if there is one.
func (d *delayedProduce) addResponseTopic(rt *protocol.ProduceTopic, topic *replica.Topic) {
	out := kmsg.NewProduceResponseTopic()
	out.TopicID, out.Topic = rt.ID, rt.Name
	if topic != nil {
		out.Topic = topic.Name
	}
	if k := len(d.resp.Topics); k < cap(d.resp.Topics) {
		out.Partitions = d.resp.Topics[:k+1][k].Partitions[:0]
	}
	d.resp.Topics = append(d.resp.Topics, out)
	d.batches = append(d.batches, usage.Batches{})
}

// appendPartition appends to partition j of topic i and adds the result to the response, or returns
// why the append must be retried.
func (d *delayedProduce) appendPartition(i, j int, topic *replica.Topic, terr *protocol.Error) appendStop {
	rp := &d.req.Topics[i].Partitions[j]
	part := kmsg.NewProduceResponseTopicPartition()
	part.Partition, part.BaseOffset, part.LogStartOffset, part.LogAppendTime = rp.Index, -1, -1, -1
	var p *replica.Partition
	err := terr
	if err == nil {
		p, err = topic.Partition(rp.Index)
	}
	if topic != d.validatedFor { // another batch, or the topic's rules for schemas may have changed
		d.validation, d.validatedFor = engine.Validation{}, topic
	}
	budget := d.budget
	limit, ok := d.allow(p, rp.Records)
	if !ok {
		return tooCostly(rp.Records)
	}
	if p != nil && d.stage <= stageAttempt && !p.Loaded() {
		p.Log().NoteUnloadedAppend()
		return appendStop{reason: stopWouldBlock}
	}
	where, forwarded := position{i, j}, len(d.forwarded)
	switch info, aerr := d.appendBatch(topic, p, err, where, rp.Records, limit); {
	case errors.Is(aerr, engine.ErrCostly):
		return tooCostly(rp.Records)
	case errors.Is(aerr, engine.ErrWouldBlock) && d.stage == stageLoop && p.Log().Isolated():
		d.budget = budget // nothing was decompressed
		return appendStop{reason: stopMayHang}
	case errors.Is(aerr, engine.ErrWouldBlock):
		return appendStop{reason: stopWouldBlock}
	case errors.Is(aerr, engine.ErrTxnNotVerified) && d.txnStarts[where] == nil:
		return appendStop{reason: stopUnverified}
	case errors.Is(aerr, schemacheck.ErrUnresolved):
		return appendStop{reason: stopUnresolved}
	case aerr != nil && p != nil && replica.KafkaError(aerr).Code == protocol.NotLeaderOrFollower && p.MayLead():
		return appendStop{reason: stopLeadership, partition: p}
	case aerr != nil:
		d.failPartition(&part, topic, aerr)
		if p != nil && rejectedByLog(aerr) {
			part.LogStartOffset = p.Log().LogStartOffset()
		}
	default:
		part.BaseOffset, part.LogStartOffset, part.LogAppendTime = info.FirstOffset, info.LogStartOffset, info.LogAppendTime
		d.highRatio = d.highRatio || info.Decompressed > produceLoopRatio*int64(len(rp.Records))
		d.batches[i].Add(rp.Records, info.Recompressed)
		if d.req.Acks != 0 && len(d.forwarded) == forwarded {
			d.appended = append(d.appended, appended{partition: p, topic: i, index: j, info: info})
		}
	}
	d.resp.Topics[i].Partitions = append(d.resp.Topics[i].Partitions, part)
	d.validation, d.validatedFor = engine.Validation{}, nil
	return appendStop{}
}

// allow returns the limit on a batch's decompressed size, or 0 for no limit. ok is false if too
// little budget is left. Batches that are not decompressed use none of the budget. p may be nil.
func (d *delayedProduce) allow(p *replica.Partition, records []byte) (limit int64, ok bool) {
	if d.stage == stageHeavy {
		return 0, true
	}
	if d.validation.Done() {
		return d.budget, true // the limit applies only if the topic's settings have just changed
	}
	batch, _, err := recordbatch.Next(records)
	if err != nil || batch.Codec() == recordbatch.CodecNone || p != nil && p.Log().ChecksHeaderOnly(records) {
		return d.budget, true
	}
	ratio := int64(produceLoopRatio)
	if d.stage == stageLight {
		ratio = maxCompressionRatio(batch.Codec())
	} else if d.r.Client.highRatio {
		return 0, false
	}
	limit = ratio * int64(len(records))
	if d.budget-limit <= 0 || ratio == 0 {
		return 0, false
	}
	d.budget -= limit
	return limit, true
}

// maxCompressionRatio returns the approximate maximum compression ratio of a codec, for light tasks.
// It returns 0 for a codec that may need megabytes of memory to decompress a few bytes.
func maxCompressionRatio(codec recordbatch.Codec) int64 {
	switch codec {
	case recordbatch.CodecGzip:
		return 1032 // deflate: 258 bytes from 2 bits
	case recordbatch.CodecSnappy:
		return 22 // 64 bytes from 3
	case recordbatch.CodecLZ4:
		return 255
	}
	return 0 // zstd may need a large window
}

// topic looks up a topic of the request. It rejects internal topics and unauthorized writes.
func (d *delayedProduce) topic(rt *protocol.ProduceTopic) (*replica.Topic, *protocol.Error) {
	if d.txnDenied {
		return nil, errNoTransactionalID
	}
	t, err := d.r.topic(d.b, acl.Write, d.r.Version >= 13, rt.Name, rt.ID)
	if err == nil && t.Internal && d.r.ClientIDString() != adminClientID {
		return nil, errInternalTopic
	}
	return t, err
}

var (
	errInternalTopic = protocol.Errorf(protocol.InvalidTopicException, "Cannot append to an internal topic.")
	errRequiredAcks  = protocol.Errorf(protocol.InvalidRequiredAcks, "The value of acks must be -1, 0 or 1.")
)

// appendBatch appends one partition's records, unless they decompress to more than limit bytes. perr
// is the error from looking up p, if any.
func (d *delayedProduce) appendBatch(
	topic *replica.Topic, p *replica.Partition, perr *protocol.Error, where position, records []byte, limit int64,
) (engine.AppendInfo, error) {
	req := &d.req
	o := engine.AppendOptions{
		Origin: engine.OriginClient, ProduceVersion: req.Version, MaxDecompressed: limit, Validation: &d.validation,
		NoWait: d.stage <= stageAttempt, MayHang: d.stage == stageAttempt,
	}
	switch {
	case perr != nil:
		return engine.AppendInfo{}, perr
	case req.Acks < -1 || req.Acks > 1:
		return engine.AppendInfo{}, errRequiredAcks
	case req.TransactionID != nil:
		if e := d.txnStarts[where]; e != nil && e.err != nil {
			return engine.AppendInfo{}, e.err
		}
		d.txnOptions(where, &o)
	case transactional(records):
		return engine.AppendInfo{}, errNoTransactionalID
	}
	if err := p.CheckAcknowledges(); err != nil && req.Acks != 0 {
		return engine.AppendInfo{}, err
	}
	if topic.Schemas.Enabled() {
		if d.schemas == nil {
			d.schemas = d.b.Validator.NewCheck()
		}
		d.schemas.SetTopic(topic.Name, topic.Schemas)
		o.Inspector = d.schemas
	}
	return d.appendInOrder(p, where, records, o)
}

// appendInOrder appends a batch, or prepares to forward it, unless it would overtake one that its producer must send again.
func (d *delayedProduce) appendInOrder(p *replica.Partition, where position, records []byte, o engine.AppendOptions) (
	info engine.AppendInfo, err error,
) {
	order, forwards := &d.r.Client.order, d.forwards(p)
	switch {
	case order.overtakes(p, records):
		return info, errOvertakes
	case forwards:
		info, err = d.prepareForward(p, where, records, o)
	default:
		info, err = d.group.Append(p, records, replica.AnyEpoch, d.req.Acks == -1, o)
	}
	_, rejected := errors.AsType[*recordbatch.InvalidError](err)
	switch {
	case rejected || (err == nil && !forwards):
		order.settle(p, records)
	case err != nil && (d.schemas.Failed(err) || (forwards && protocol.CodeOf(err).Retriable())):
		order.postpone(p, records)
	}
	return info, err
}

// failPartition sets err in a partition's response. If it adds a leader hint, it appends that node to
// d.leaders.
func (d *delayedProduce) failPartition(part *kmsg.ProduceResponseTopicPartition, topic *replica.Topic, err error) {
	part.BaseOffset, part.LogAppendTime = -1, -1
	e := replica.KafkaError(err)
	part.ErrorCode = int16(e.Code)
	part.ErrorMessage = kmsg.StringPtr(e.Text())
	var invalid *recordbatch.InvalidError
	if errors.As(err, &invalid) {
		for _, re := range invalid.Records {
			r := kmsg.NewProduceResponseTopicPartitionErrorRecord()
			r.RelativeOffset, r.ErrorMessage = int32(re.Index), kmsg.StringPtr(re.Message)
			part.ErrorRecords = append(part.ErrorRecords, r)
		}
	}
	if d.r.redirects(e) && d.r.Version >= 10 {
		var hint *protocol.LeaderIDAndEpoch
		if hint, d.leaders = leaderHint(topic, part.Partition, d.leaders); hint != nil {
			part.CurrentLeader.LeaderID, part.CurrentLeader.LeaderEpoch = hint.LeaderID, hint.LeaderEpoch
		}
	}
}

// rejectedByLog reports whether the log validated a batch and rejected it for its content. The
// response then includes the log start offset, as in Kafka. A batch that is corrupt or has the wrong
// size or format does not get that far.
func rejectedByLog(err error) bool {
	var before *protocol.Error // rejected before it reached the log
	if errors.As(err, &before) || errors.Is(err, recordbatch.ErrTruncated) || errors.Is(err, recordbatch.ErrMagic) {
		return false
	}
	switch replica.KafkaError(err).Code {
	case protocol.MessageTooLarge, protocol.RecordListTooLarge, protocol.CorruptMessage,
		protocol.KafkaStorageError, protocol.NotLeaderOrFollower:
		return false
	}
	return true
}

// firstProduceError returns the first partition error, or nil if all partitions succeeded.
func firstProduceError(resp *kmsg.ProduceResponse) error {
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			if c := resp.Topics[i].Partitions[j].ErrorCode; c != 0 {
				return protocol.Errorf(protocol.ErrorCode(c), "produce with acks=0 to %s-%d failed",
					resp.Topics[i].Topic, resp.Topics[i].Partitions[j].Partition)
			}
		}
	}
	return nil
}

// wait parks the request until its partitions are acknowledged or it times out. If the connection
// closes meanwhile, the appends remain in the log. wait responds at once if all partitions are
// already acknowledged, as happens when the write alone meets the topic's durability setting.
func (d *delayedProduce) wait() {
	d.r.watch.watchSyncs(d.appended)
	n := len(d.appended)
	if cap(d.waits) < n {
		d.waits = make([]producePart, n)
	}
	d.waits = d.waits[:n]
	// The extra count keeps the request from completing while the partitions are being registered.
	d.pending.Store(int32(n) + 1)
	for i := range d.appended {
		a := &d.appended[i]
		d.waits[i] = producePart{part: &d.resp.Topics[a.topic].Partitions[a.index]}
		if a.atSource {
			a.partition.WaitMirrored(a.info, a.mirrorWait, d, int32(i))
		} else if already, err := a.partition.WaitAppended(a.info, d.req.Acks == -1, d, int32(i)); already || err != nil {
			d.Reached(int32(i), err)
		}
	}
	if d.pending.Load() == 1 {
		d.finished()
		return
	}
	d.r.Async()
	d.r.Metrics.waitingProduces(+1)
	d.r.Await(time.Duration(d.req.TimeoutMs)*time.Millisecond, d.due, d.late)
	d.reached()
}

// Reached implements purgatory.Reached. Any goroutine.
func (d *delayedProduce) Reached(token int32, err error) {
	w := &d.waits[token]
	w.err = err
	w.state.Store(partDone)
	d.reached()
}

// reached decrements pending. The last call schedules the response and must not touch the request
// afterwards.
func (d *delayedProduce) reached() {
	if d.pending.Add(-1) == 0 && d.delayed.Complete() {
		d.r.watch.mark(&d.r.watch.acknowledged)
		d.r.Due()
	}
}

// expire responds at the deadline. Unacknowledged partitions get REQUEST_TIMED_OUT, although their
// records are in the log and may still be committed. The partitions still refer to the request, so it
// is not reused.
func (d *delayedProduce) expire() {
	if d.delayed.Complete() {
		d.endWait()
		d.setWaitErrors()
		d.respond()
	}
}

// reply ends the wait when all partitions are acknowledged, or have failed.
func (d *delayedProduce) reply() {
	d.endWait()
	d.finished()
}

// endWait cleans up after wait. It runs on the loop, and only for the caller whose delayed.Complete
// succeeded.
func (d *delayedProduce) endWait() {
	d.r.Metrics.waitingProduces(-1)
	d.r.async = false
}

// finished responds when every partition is acknowledged or has failed, so that no partition refers
// to the request any more. Loop only.
func (d *delayedProduce) finished() {
	d.setWaitErrors()
	d.markReusable()
	d.respond()
}

// setWaitErrors sets the errors of the unacknowledged partitions in the response.
func (d *delayedProduce) setWaitErrors() {
	for i := range d.waits {
		w := &d.waits[i]
		switch {
		case w.state.Load() != partDone:
			d.failPartition(w.part, nil, errProduceTimeout)
		case w.err != nil:
			topic, _ := d.b.Replicas.TopicByID(d.appended[i].partition.TopicID())
			d.failPartition(w.part, topic, w.err)
		}
	}
}

// respond encodes the response and sends it. Loop only.
func (d *delayedProduce) respond() {
	r := d.r
	r.chargeTime()
	d.resp.ThrottleMillis = r.throttleMs()
	for _, n := range endpoints(d.b, r.Client.Listener, d.leaders) {
		e := kmsg.NewProduceResponseBroker()
		e.NodeID, e.Host, e.Port, e.Rack = n.NodeID, n.Host, n.Port, n.Rack
		d.resp.Brokers = append(d.resp.Brokers, e)
	}
	r.countErrors(&d.resp)
	d.countTopics()
	buf := getBuffer()
	*buf = protocol.AppendProduceResponse(*buf, r.CorrelationID, &d.resp)
	r.sendBuffer(buf)
}

var errProduceTimeout = protocol.Errorf(protocol.RequestTimedOut, "The records were not acknowledged within the request's timeout.")
