package schemalog

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/protocol"
	"kserver/schema/catalog"
	"kserver/schema/store"
)

// The classes of connections to the leader. A request that waits must not delay one that does not.
const (
	classReads    = "schema-reads"
	classPolls    = "schema-polls"
	classAppends  = "schema-appends"
	classConfirms = "schema-confirms"
)

const (
	// readTimeout bounds a read from another broker, and findTimeout the search for a new topic.
	readTimeout = 5 * time.Second
	findTimeout = time.Second
	// A request is repeated every retryDelay, for retryTimeout, while the brokers disagree about the leader.
	retryDelay   = 10 * time.Millisecond
	retryTimeout = 2 * time.Second
	// topicPoll is how often a waiting read looks for a missing topic, or a request for a new leader, in the metadata.
	topicPoll = 250 * time.Millisecond
	// minLoadTime is how long a load may take in any case, so that it ends even with delete.retention.ms=0.
	minLoadTime = time.Minute
)

// Log implements store.Log for one store.
type Log struct {
	NodeID int32
	// Leader serves the requests while this broker leads the partition.
	*Leader
	// Peers sends requests to other brokers, and Nodes returns their addresses.
	Peers peer.Client
	Nodes func(id int32) (peer.Node, bool)
	// CreateTopic creates _schemas unless it exists, and calls done when this broker's metadata has it.
	CreateTopic func(done func(error))
	// InTouch reports whether the controller has accepted a heartbeat of this broker within its session.
	InTouch func() bool

	// confirmed is when the last confirmLeader that succeeded began.
	confirmed atomic.Pointer[time.Time]
	// asked is the last leadership for which askForIDs has asked the brokers.
	asked atomic.Pointer[leadership]

	mu sync.Mutex
	// loading is when the last read from the start began. It is zero once a read has reached the end.
	loading time.Time
	lag     int64
	// failing is when reads began to fail. It is zero after a read that succeeded.
	failing time.Time
}

// Stats describes the progress of the reader.
type Stats struct {
	Lag     int64         // the offsets that the last read left
	Failing time.Duration // how long reads have been failing
}

// Stats returns the state of the reader.
func (l *Log) Stats() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failing.IsZero() {
		return Stats{Lag: l.lag}
	}
	return Stats{Lag: l.lag, Failing: l.Clock.Now().Sub(l.failing)}
}

// Read implements store.Log. end is the last stable offset, which is above every acknowledged Append.
func (l *Log) Read(
	ctx context.Context, from store.Position, wait time.Duration,
) (records store.Records, next store.Position, end int64, err error) {
	began := l.Clock.Now()
	var p page
	for {
		remaining := max(0, wait-l.Clock.Now().Sub(began))
		if p, err = l.readPage(ctx, from, remaining); err != nil {
			l.noteFailure()
			return nil, from, 0, err
		}
		if p.next.Offset > from.Offset || remaining == 0 {
			break
		}
	}
	if err := l.noteRead(from, &p, began, wait > 0); err != nil {
		return nil, from, 0, err
	}
	if p.next.Offset == from.Offset {
		p.next = from
	}
	return p.records(from.Offset), p.next, p.end, nil
}

// readPage is one attempt of Read. It may return an empty page before wait has passed.
func (l *Log) readPage(ctx context.Context, from store.Position, wait time.Duration) (p page, err error) {
	if _, known := l.Image().Topic(protocol.SchemasTopic); !known && from.Offset == 0 {
		if wait > 0 {
			return p, l.sleep(ctx, min(wait, topicPoll))
		}
		if exists, err := l.existsElsewhere(ctx); !exists {
			return p, err
		}
	}
	class := classReads
	if wait > 0 {
		class = classPolls
	}
	result, err := l.call(ctx, class, request{at: from, wait: min(wait, maxWait)}, readTimeout)
	if errors.Is(err, peer.ErrTimeout) || errors.Is(err, peer.ErrDisconnected) {
		err = fmt.Errorf("%w: %w", store.ErrNoLeader, err)
	}
	if err == nil {
		err = p.decode(result)
	}
	return p, err
}

// noteRead returns ErrDiverged if compaction may have removed a tombstone for a record that the reader has.
// A tombstone stays for delete.retention.ms, so a load that takes less time misses none. A reader that
// has reached the end meets compaction only after a long interruption, and then loads again.
func (l *Log) noteRead(from store.Position, p *page, began time.Time, polled bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.Clock.Now()
	if from.Offset == 0 {
		l.loading = began
	} else if p.compacted && (l.loading.IsZero() || now.Sub(l.loading).Milliseconds() > max(p.tombstoneLifeMs, minLoadTime.Milliseconds())) {
		return fmt.Errorf("%w: compaction has overtaken this broker at offset %d", store.ErrDiverged, from.Offset)
	}
	if p.next.Offset >= p.end && !polled { // the store may poll at its old position while it loads again
		l.loading = time.Time{}
	}
	l.lag, l.failing = max(0, p.end-p.next.Offset), time.Time{}
	return nil
}

func (l *Log) noteFailure() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failing.IsZero() {
		l.failing = l.Clock.Now()
	}
}

// existsElsewhere reports whether another broker has the topic, which this broker's metadata lacks.
// That broker may have acknowledged the first schema already.
func (l *Log) existsElsewhere(ctx context.Context) (bool, error) {
	brokers := l.Image().Brokers()
	answers, asked := make(chan bool, len(brokers)), 0
	for _, b := range brokers {
		if b.ID == l.NodeID || b.Fenced {
			continue
		}
		asked++
		l.send(b.ID, classReads, &request{}, findTimeout, func(resp *protocol.SchemaLogResponse, err error) {
			answers <- err == nil && protocol.ErrorCode(resp.ErrorCode) == codeSoon
		})
	}
	for range asked {
		select {
		case exists := <-answers:
			if exists {
				return true, nil
			}
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
	return false, nil
}

// Append implements store.Log.
func (l *Log) Append(ctx context.Context, at store.Position, records []catalog.Record) error {
	if len(records) == 0 {
		return nil
	}
	if _, known := l.Image().Topic(protocol.SchemasTopic); !known && at.Offset == 0 {
		if err := l.create(ctx); err != nil {
			return err
		}
	}
	r := request{at: at}
	for _, record := range records {
		r.records = appendRecord(r.records, record.Key, record.Value)
	}
	_, err := l.call(ctx, classAppends, r, commitTimeout+readTimeout)
	return err
}

func (l *Log) create(ctx context.Context) error {
	created := make(chan error, 1)
	l.CreateTopic(func(err error) { created <- err })
	select {
	case err := <-created:
		if err != nil {
			return fmt.Errorf("%w: cannot create the topic %s: %w", store.ErrNoLeader, protocol.SchemasTopic, err)
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// call sends a request to the leader, and returns the result or one of the errors of store.Log.
func (l *Log) call(ctx context.Context, class string, r request, timeout time.Duration) ([]byte, error) {
	for deadline := l.Clock.Now().Add(retryTimeout); ; {
		result, err := l.callOnce(ctx, class, r, timeout)
		refusal, refused := errors.AsType[*protocol.Error](err)
		if !refused {
			return result, err
		}
		if refusal.Code != codeSoon && refusal.Code != codeNoTopic && refusal.Code != codeReplaced || l.Clock.Now().After(deadline) {
			return nil, storeError(refusal)
		}
		if err := l.sleep(ctx, retryDelay); err != nil {
			return nil, err
		}
	}
}

// callOnce sends a request to the leader that the metadata names. A refusal is a *protocol.Error.
func (l *Log) callOnce(ctx context.Context, class string, r request, timeout time.Duration) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	t, known := l.Image().Topic(protocol.SchemasTopic)
	switch {
	case r.at.Offset > 0 && (!known || t.ID != r.at.Topic):
		return nil, fmt.Errorf("%w: the topic %s was deleted", store.ErrDiverged, protocol.SchemasTopic)
	case !known || len(t.Partitions) == 0:
		return nil, protocol.Errorf(codeNoTopic, "this broker does not know %s yet", protocol.SchemasTopic)
	case t.Partitions[0].Leader == metadata.NoLeader:
		return nil, store.ErrNoLeader
	}
	if class == classReads {
		if err := l.confirmLeader(ctx, t); err != nil {
			return nil, err
		}
	}
	if class == classAppends {
		if err := l.askForIDs(ctx, t, r.at); err != nil {
			return nil, err
		}
	}
	leader := t.Partitions[0].Leader
	r.at.Topic, r.leaderEpoch = t.ID, t.Partitions[0].LeaderEpoch
	var resp *protocol.SchemaLogResponse
	answered := make(chan error, 1)
	l.send(leader, class, &r, timeout, func(got *protocol.SchemaLogResponse, err error) {
		resp = got
		answered <- err
	})
	if err := l.awaitAnswer(ctx, leader, answered); err != nil {
		return nil, err
	}
	if resp.ErrorCode == 0 {
		return resp.Result, nil
	}
	refusal := &protocol.Error{Code: protocol.ErrorCode(resp.ErrorCode)}
	if resp.ErrorMessage != nil {
		refusal.Message = *resp.ErrorMessage
	}
	return nil, refusal
}

// awaitAnswer gives up on a leader that has been replaced, because a paused one would take the whole timeout.
func (l *Log) awaitAnswer(ctx context.Context, leader int32, answered <-chan error) error {
	look := make(chan struct{}, 1)
	for {
		stop := l.Clock.AfterFunc(topicPoll, func() { look <- struct{}{} })
		select {
		case <-ctx.Done():
			stop()
			return ctx.Err()
		case err := <-answered:
			if stop(); err != nil {
				return peerError(leader, err)
			}
			return nil
		case <-look:
		}
		if t, ok := l.Image().Topic(protocol.SchemasTopic); ok && len(t.Partitions) > 0 && t.Partitions[0].Leader != leader {
			return peerError(leader, peer.ErrTimeout)
		}
	}
}

// send passes a request to a broker, which may be this one.
func (l *Log) send(broker int32, class string, r *request, timeout time.Duration, done func(*protocol.SchemaLogResponse, error)) {
	req := &protocol.SchemaLogRequest{Arguments: r.encode()}
	if broker == l.NodeID {
		l.Serve(req, func(resp *protocol.SchemaLogResponse) { done(resp, nil) })
		return
	}
	node, ok := l.Nodes(broker)
	if !ok {
		done(nil, peer.ErrUnreachable)
		return
	}
	l.Peers.Send(node, class, req, timeout, func(resp kmsg.Response, err error) {
		got, _ := resp.(*protocol.SchemaLogResponse)
		done(got, err)
	})
}

// peerError converts the error of a request that got no response.
func peerError(leader int32, err error) error {
	switch {
	case errors.Is(err, peer.ErrUnsupported):
		return fmt.Errorf("%w that can serve it: broker %d leads %s, and runs Apache Kafka; "+
			"replace it, or move the leadership", store.ErrNoLeader, leader, protocol.SchemasTopic)
	case errors.Is(err, peer.ErrUnreachable), errors.Is(err, peer.ErrBusy):
		return fmt.Errorf("%w: broker %d: %v", store.ErrNoLeader, leader, err)
	}
	return fmt.Errorf("broker %d, the leader of %s: %w", leader, protocol.SchemasTopic, err)
}

// storeError converts the leader's refusal.
func storeError(e *protocol.Error) error {
	switch e.Code {
	case codeConflict:
		return store.ErrConflict
	case codeDiverged:
		return fmt.Errorf("%w: %s", store.ErrDiverged, e.Text())
	case codeTooLarge:
		return fmt.Errorf("%w: %s", store.ErrTooLarge, e.Text())
	case codeSoon, codeNoTopic, codeReplaced, codeUnavailable:
		return fmt.Errorf("%w: %s", store.ErrNoLeader, e.Text())
	case protocol.ClusterAuthorizationFailed:
		return fmt.Errorf("the leader of %s does not authorize this broker: grant it ClusterAction on the cluster", protocol.SchemasTopic)
	}
	return errors.New(e.Text())
}

func (l *Log) sleep(ctx context.Context, d time.Duration) error {
	elapsed := make(chan struct{})
	stop := l.Clock.AfterFunc(d, func() { close(elapsed) })
	defer stop()
	select {
	case <-elapsed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
