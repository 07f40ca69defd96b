package schemalog

import (
	"errors"
	"sync"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/internal/clock"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
	"kserver/schema"
	"kserver/schema/catalog"
)

const (
	// maxWait bounds the wait of one read, so that it does not delay the leader's shutdown.
	maxWait = time.Second
	// commitTimeout bounds the wait of an append for the in-sync replicas.
	commitTimeout = 10 * time.Second
)

// Leader serves the requests for _schemas while this broker leads it. Any goroutine may use it.
type Leader struct {
	Image    func() *metadata.MetadataImage
	Replicas *replica.Manager
	Parser   schema.Parser
	Clock    clock.Clock
	// MaxIDs is store.Store.MaxIDs. Every broker serves it, whether it leads or not.
	MaxIDs func() map[string]int32
}

// Serve handles a request, and calls done once with the response. It may block on the disk, but waits
// for records and replicas without a goroutine. done must not block.
func (l *Leader) Serve(req *protocol.SchemaLogRequest, done func(*protocol.SchemaLogResponse)) {
	reply := func(result []byte, err *protocol.Error) {
		resp := &protocol.SchemaLogResponse{Result: result}
		if err != nil {
			resp.ErrorCode, resp.ErrorMessage = int16(err.Code), new(err.Text())
		}
		done(resp)
	}
	var r request
	if err := r.decode(req.Arguments); err != nil {
		reply(nil, malformed(err))
		return
	}
	if r.kind == kindIDs {
		reply(encodeIDs(l.MaxIDs()), nil)
		return
	}
	switch p, err := l.partition(&r); {
	case err != nil:
		reply(nil, err)
	case len(r.records) > 0:
		l.append(p, &r, func(err *protocol.Error) { reply(nil, err) })
	default:
		l.read(p, &r, reply)
	}
}

func malformed(err error) *protocol.Error {
	return protocol.Errorf(protocol.InvalidRequest, "malformed SchemaLog request: %v", err)
}

var (
	errOtherLeader = protocol.Errorf(codeSoon, "the leader of %s is changing", protocol.SchemasTopic)
	errReplaced    = protocol.Errorf(codeReplaced, "this broker does not know the new leader of %s yet", protocol.SchemasTopic)
)

// partition returns the partition, if this broker leads it in the request's epoch and its log has the
// request's position. The log is not truncated within that epoch, so the answer holds for as long.
func (l *Leader) partition(r *request) (*replica.Partition, *protocol.Error) {
	p, err := l.Replicas.Partition(protocol.SchemasTopic, 0)
	switch {
	case err != nil && err.Code == protocol.UnknownTopicOrPartition:
		return nil, protocol.Errorf(codeNoTopic, "the broker does not know %s yet", protocol.SchemasTopic)
	case err != nil, p.TopicID() != r.at.Topic:
		return nil, errOtherLeader
	case p.Leadership().LeaderEpoch > r.leaderEpoch:
		return nil, errReplaced
	}
	start, err := p.ListOffset(protocol.EarliestTimestamp, r.leaderEpoch, replica.ReadCommitted)
	if err != nil {
		return nil, notServed(err)
	}
	if err := l.checkTopic(p.Log().Config(), start.Offset); err != nil {
		return nil, err
	}
	if at := r.at; at.Offset > p.Log().LogEndOffset() || at.Offset > 0 && p.Log().EpochForOffset(at.Offset-1) != at.Epoch {
		return nil, protocol.Errorf(codeDiverged, "no record of leader epoch %d ends at offset %d", at.Epoch, at.Offset)
	}
	return p, nil
}

// checkTopic refuses a topic from which the registry could read only a part of its schemas: it would
// give their ids again.
func (l *Leader) checkTopic(cfg engine.LogConfig, logStart int64) *protocol.Error {
	const name = protocol.SchemasTopic
	t, ok := l.Image().Topic(name)
	switch {
	case !ok:
		return errOtherLeader
	case len(t.Partitions) > 1:
		return protocol.Errorf(codeUnfit, "the topic %s has %d partitions, but the schema registry needs exactly one: "+
			"if it holds no schemas, delete it, and the registry creates it again", name, len(t.Partitions))
	case logStart > 0:
		return protocol.Errorf(codeUnfit, "the records of the topic %s before offset %d were deleted, so schemas may be missing: "+
			"to keep the others, copy its records into a new topic of that name, as the manual shows for a move to kserver", name, logStart)
	case cfg.Delete && (cfg.RetentionMs >= 0 || cfg.RetentionBytes >= 0):
		return protocol.Errorf(codeUnfit, "retention would delete the schemas in the topic %s: set cleanup.policy=compact on it", name)
	}
	return nil
}

// notServed converts an error of the partition after which nothing was appended.
func notServed(err *protocol.Error) *protocol.Error {
	switch err.Code {
	case protocol.NotLeaderOrFollower, protocol.FencedLeaderEpoch, protocol.UnknownLeaderEpoch, protocol.UnknownTopicOrPartition:
		return errOtherLeader
	case protocol.OffsetNotAvailable:
		return protocol.Errorf(codeSoon, "the new leader of %s waits for its in-sync replicas", protocol.SchemasTopic)
	}
	return protocol.Errorf(codeUnavailable, "%s", err.Text())
}

// append appends the request's records if the log ends at its position, and calls done when they are committed.
func (l *Leader) append(p *replica.Partition, r *request, done func(*protocol.Error)) {
	batch, perr := l.build(r.records, p.Log().Config())
	if perr != nil {
		done(perr)
		return
	}
	info, err := p.Append(batch, r.leaderEpoch, true, engine.AppendOptions{Origin: engine.OriginCoordinator, AtOffset: &r.at.Offset})
	refusal, refused := errors.AsType[*protocol.Error](err)
	switch {
	case errors.Is(err, engine.ErrUnexpectedOffset):
		// The sender can plan again only when it can read the records that came first.
		w := l.waiter(commitTimeout, func(error) { done(protocol.Errorf(codeConflict, "%v", err)) })
		if already, err := p.WaitCommitted(p.Log().LogEndOffset(), w, 0); already || err != nil {
			w.Reached(0, err)
		}
	case refused:
		done(notServed(refusal))
	case errors.Is(err, engine.ErrFencedEpoch):
		done(errOtherLeader)
	case err != nil:
		done(outcome(err))
	default:
		w := l.waiter(commitTimeout, func(err error) { done(outcome(err)) })
		if already, err := p.WaitAppended(info, true, w, 0); already || err != nil {
			w.Reached(0, err)
		}
	}
}

// outcome converts the result of an append that may have reached the log.
func outcome(err error) *protocol.Error {
	if err == nil {
		return nil
	}
	return protocol.Errorf(protocol.RequestTimedOut, "the change may or may not be committed: %v", err)
}

// build returns the records as one batch.
func (l *Leader) build(records []byte, cfg engine.LogConfig) (recordbatch.Batch, *protocol.Error) {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
	now, limit, keyed := l.Clock.Now().UnixMilli(), min(cfg.MaxMessageBytes, cfg.SegmentBytes), true
	err := eachRecord(records, func(r catalog.Record) bool {
		keyed = r.Key != nil
		b.Append(now, r.Key, r.Value)
		return keyed && b.Size() <= limit
	})
	switch {
	case err != nil:
		return nil, malformed(err)
	case !keyed:
		return nil, malformed(errors.New("a record has no key"))
	case b.Size() > limit:
		return nil, protocol.Errorf(codeTooLarge, "the limit is %d bytes", limit)
	}
	batch, err := b.Build()
	if err != nil {
		return nil, malformed(err)
	}
	return batch, nil
}

var errTimeout = errors.New("the in-sync replicas did not respond in time")

// waiter ends a wait once: when the partition calls it, or at a timeout.
type waiter struct {
	once sync.Once
	done func(error)
	stop func()
}

func (l *Leader) waiter(timeout time.Duration, done func(error)) *waiter {
	w := &waiter{done: done}
	w.stop = l.Clock.AfterFunc(timeout, func() { w.once.Do(func() { done(errTimeout) }) })
	return w
}

// Reached implements purgatory.Reached.
func (w *waiter) Reached(_ int32, err error) {
	w.stop()
	w.once.Do(func() { w.done(err) })
}
