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
//
// This file appends. 00_produce_worker.go continues the appends that cannot run on the loop, and 00_produce_acks.go waits and responds.
// For transactions, see 00_produce_txn.go, for mirrors 00_produce_forward.go, and for topics that validate schemas package schemacheck.

// adminClientID may write to internal topics, as in Kafka.
const adminClientID = "__admin_client"

// delayedProduce holds the state of a Produce request from its appends to its response. It is reused
// for later requests: see Request.produce.
type delayedProduce struct {
	b    *Broker
	r    *Request
	req  protocol.ProduceRequest
	resp kmsg.ProduceResponse
	// place is where the appends run, and budget is what they may still decompress there.
	place  engine.Place
	budget produceBudget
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
	// appended lists the partitions that wait for acknowledgement. An index into it is the token of Reached.
	appended []appended
	// forwarded lists the batches for a link, until that has answered.
	forwarded []forwarded
	leaders   []int32
	// group lets the appends share a commit round and a fetch by each follower.
	group replica.AppendGroup
	// txnDenied is set if the client is not authorized to use the request's transactional id.
	txnDenied bool

	delayed   purgatory.Delayed
	pending   atomic.Int32
	due, late func() // callbacks for Await, bound once to save allocations
}

// keptParts is the largest slice capacity with which a delayedProduce is still reused.
const keptParts = 64

// newProduce reuses the delayedProduce of the previous request, or allocates one.
func newProduce(b *Broker, r *Request) *delayedProduce {
	d := r.produce
	if d == nil {
		d = new(delayedProduce)
		d.due, d.late = func() { d.endWait(true) }, d.expire
		r.produce = d
	}
	topics := d.resp.Topics[:0]
	*d = delayedProduce{
		b: b, r: r, req: d.req, place: engine.OnLoop, budget: loopBudget, group: d.group,
		appended: d.appended[:0], leaders: d.leaders[:0], batches: d.batches[:0], due: d.due, late: d.late,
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
	err := protocol.ErrElements
	if len(r.Body) <= produceLoopBytes {
		err = d.req.Decode(r.Version, r.Body, produceLoopElements)
	}
	switch {
	case err == nil:
		r.ChargeMemory(int64(d.req.Elements) * producePartMemory)
		if next := d.append(); next != nil {
			r.Detach()
			next()
			return
		}
		d.charge()
		d.finish()
	case !errors.Is(err, protocol.ErrElements):
		r.Close(err)
	case r.Check(): // it is valid, but too large for the loop
		r.Detach()
		d.resumeHeavy()
	}
}

// charge records the request's bytes against the client's produce quota.
func (d *delayedProduce) charge() { d.r.charge(quota.ProducerBytes, float64(len(d.r.Body))) }

// append appends to each partition, and fills in the results known so far. It returns nil when all are done. If an append cannot run
// here or now, it returns how the request continues, and the next call resumes at that partition.
func (d *delayedProduce) append() continuation {
	if d.place != engine.OnLoop && d.r.use.client != nil {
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
			if next := d.appendPartition(i, j, topic, terr); next != nil {
				return next
			}
		}
	}
	if len(d.forwarded) > 0 {
		return d.awaitLink
	}
	return nil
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

// appendPartition appends to partition j of topic i and adds the result to the response, or returns a continuation.
func (d *delayedProduce) appendPartition(i, j int, topic *replica.Topic, terr *protocol.Error) continuation {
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
	where, budget := position{i, j}, d.budget
	switch info, aerr := d.appendBatch(topic, p, err, where, rp.Records); {
	case errors.Is(aerr, engine.ErrMayHang) && d.place == engine.OnLoop:
		d.budget = budget // nothing was decompressed
		return d.attempt
	case errors.Is(aerr, engine.ErrWouldBlock):
		return d.toWorker(aerr, rp.Records)
	case errors.Is(aerr, engine.ErrTxnNotVerified) && d.txnStarts[where] == nil:
		return d.awaitCoordinator
	case errors.Is(aerr, schemacheck.ErrUnresolved):
		return d.awaitSchemas
	case aerr != nil && p != nil && replica.KafkaError(aerr).Code == protocol.NotLeaderOrFollower && p.MayLead():
		return func() { d.awaitLeadership(p) }
	case aerr != nil:
		d.failPartition(&part, topic, aerr)
		if p != nil && protocol.ErrorCode(part.ErrorCode).Retriable() {
			d.r.Client.order.postponeIfEarlier(p, rp.Records)
		}
		if p != nil && rejectedByLog(aerr) {
			part.LogStartOffset = p.Log().LogStartOffset()
		}
	default:
		part.BaseOffset, part.LogStartOffset, part.LogAppendTime = info.FirstOffset, info.LogStartOffset, info.LogAppendTime
		d.highRatio = d.highRatio || info.Decompressed > produceLoopRatio*int64(len(rp.Records))
		d.batches[i].Add(rp.Records, info.Recompressed)
	}
	d.resp.Topics[i].Partitions = append(d.resp.Topics[i].Partitions, part)
	d.validation, d.validatedFor = engine.Validation{}, nil
	return nil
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

// appendBatch appends one partition's records. perr is the error from looking up p, if any.
func (d *delayedProduce) appendBatch(topic *replica.Topic, p *replica.Partition, perr *protocol.Error, where position, records []byte) (
	_ engine.AppendInfo, err error,
) {
	req := &d.req
	o := engine.AppendOptions{Origin: engine.OriginClient, Place: d.place, ProduceVersion: req.Version, Validation: &d.validation}
	switch {
	case perr != nil:
		return engine.AppendInfo{}, perr
	case !d.place.MayWait() && !p.Loaded():
		return engine.AppendInfo{}, p.Log().RefuseUnloaded()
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
	o.MaxDecompressed, err = d.spend(p, records)
	if err != nil {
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
	o.CheckFirstBatch = p.Leadership().Mirror.State != "" && order.mayFollowLostBatch(p, records)
	switch {
	case order.overtakes(p, records):
		return info, errOvertakes
	case forwards:
		info, err = d.prepareForward(p, where, records, o)
	default:
		info, err = d.group.Append(p, records, replica.AnyEpoch, d.req.Acks == -1, o)
		if err == nil && d.req.Acks != 0 {
			d.appended = append(d.appended, appended{partition: p, where: where, info: info})
		}
	}
	_, rejected := errors.AsType[*recordbatch.InvalidError](err)
	switch {
	case rejected || (err == nil && !forwards):
		order.settle(p, records)
	case err == nil:
	case d.schemas.Failed(err), errors.Is(err, engine.ErrNotFirstBatch), forwards && protocol.CodeOf(err).Retriable():
		order.postpone(p, records, errors.Is(err, engine.ErrNotFirstBatch))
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
		addRecordErrors(part, invalid.Records)
	}
	if d.r.redirects(e) && d.r.Version >= 10 {
		var hint *protocol.LeaderIDAndEpoch
		if hint, d.leaders = leaderHint(topic, part.Partition, d.leaders); hint != nil {
			part.CurrentLeader.LeaderID, part.CurrentLeader.LeaderEpoch = hint.LeaderID, hint.LeaderEpoch
		}
	}
}

// addRecordErrors names the bad records of a batch. For one without a message, clients show that of the partition.
func addRecordErrors(part *kmsg.ProduceResponseTopicPartition, errs []recordbatch.RecordError) {
	for _, e := range errs {
		r := kmsg.NewProduceResponseTopicPartitionErrorRecord()
		r.RelativeOffset = int32(e.Index)
		if e.Message != "" {
			r.ErrorMessage = kmsg.StringPtr(e.Message)
		}
		part.ErrorRecords = append(part.ErrorRecords, r)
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
