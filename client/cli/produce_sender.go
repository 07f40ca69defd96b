package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/command"
)

const (
	// batchOverhead and headerOverhead are upper bounds for the framing of a batch with one record, and of a header.
	batchOverhead, headerOverhead = 100, 10
	// settleTimeout limits the wait for the records that are in flight at a failure.
	settleTimeout = time.Second
)

// sender sends records and prints their partitions and offsets.
//
// The client measures its delivery timeout from a record's timestamp, which does not work for records
// with explicit timestamps. So the sender has its own timer, which fires when records are pending and
// none has been read or acknowledged for --timeout, unless a quota explains that.
type sender struct {
	cl *kgo.Client
	// large sends the records that do not fit into batchBytes, one at a time. So the broker decides whether the topic allows such a
	// record, and no later one is stored if it does not.
	large      *kgo.Client
	batchBytes int
	output     string
	failed     context.CancelFunc
	alarm      *time.Timer
	timeout    time.Duration
	began      time.Time

	mu      sync.Mutex
	out     *bufio.Writer
	read    int // the number of the last record, counted from 1
	sent    int // how many were acknowledged
	refused int
	// acked says for each of the last records whether it was acknowledged. All earlier ones were.
	acked []bool
	// progress is the time since began at which the last record was read or acknowledged. So a stream outlasts an outage.
	progress time.Duration
	err      error // the first failure
}

// newSender makes a sender; failed is called at the first failure.
func newSender(s *session, large *kgo.Client, batchBytes int, failed context.CancelFunc) *sender {
	sent := &sender{cl: s.cluster.cl, out: bufio.NewWriter(s.out.stdout), output: s.out.format, failed: failed, timeout: s.conn.Timeout}
	sent.large, sent.batchBytes, sent.began = large, batchBytes, time.Now()
	sent.mu.Lock()
	defer sent.mu.Unlock()
	sent.alarm = time.AfterFunc(sent.timeout, func() {
		sent.mu.Lock()
		pending, left := len(sent.acked) > 0, sent.progress+sent.timeout-time.Since(sent.began)
		sent.mu.Unlock()
		switch {
		case !pending:
		case left > 0:
			sent.alarm.Reset(left)
		case s.cluster.watch.ThrottledSince(time.Now().Add(-sent.timeout)):
			sent.alarm.Reset(sent.timeout)
		default:
			sent.fail(context.DeadlineExceeded)
		}
	})
	return sent
}

// send passes a record to the client. It blocks while too many records are in flight.
func (s *sender) send(ctx context.Context, r *kgo.Record) {
	cl := s.cl
	if recordBytes(r)+batchOverhead+headerOverhead*len(r.Headers) > s.batchBytes {
		_ = cl.Flush(ctx) // it fails only when ctx has ended
		cl = s.large
		defer func() { _ = cl.Flush(ctx) }()
	}
	if number, ok := s.count(ctx); ok {
		cl.Produce(ctx, r, func(r *kgo.Record, err error) { s.acknowledged(number, r, err) })
	}
}

// count numbers the next record, unless ctx has ended: the result may then have been reported.
func (s *sender) count(ctx context.Context) (number int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() != nil {
		return 0, false
	}
	s.progress = time.Since(s.began)
	if len(s.acked) == 0 {
		s.alarm.Reset(s.timeout)
	}
	s.read++
	s.acked = append(s.acked, false)
	return s.read, true
}

// complete returns how many of the first records are all acknowledged. mu is held.
func (s *sender) complete() int { return s.read - len(s.acked) }

func recordBytes(r *kgo.Record) int {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return n
}

// acknowledged handles the result for a record. It runs on the client's goroutine.
func (s *sender) acknowledged(number int, r *kgo.Record, err error) {
	if err != nil {
		s.fail(sendError(number, r, err))
		s.mu.Lock()
		defer s.mu.Unlock()
		// After a cancellation or a timeout, the record may be stored all the same.
		if code, ok := errors.AsType[*kerr.Error](err); ok && (!code.Retriable || code == kerr.UnknownTopicOrPartition) {
			s.refused++
		}
		return
	}
	s.mu.Lock()
	s.sent++
	s.progress, s.acked[number-1-s.complete()] = time.Since(s.began), true
	for len(s.acked) > 0 && s.acked[0] {
		s.acked = s.acked[1:]
	}
	err = s.report(r)
	s.mu.Unlock()
	if err != nil {
		s.fail(err)
	}
}

// fail records the first failure and stops sending.
func (s *sender) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = err
		s.failed()
	}
}

func (s *sender) report(r *kgo.Record) error {
	var err error
	switch s.output {
	case "":
		return nil
	case outputText:
		_, err = fmt.Fprintf(s.out, "%s\t%d\t%d\n", r.Topic, r.Partition, r.Offset)
	case outputJSON:
		_, err = fmt.Fprintf(s.out, "{\"topic\":%q,\"partition\":%d,\"offset\":%d,\"timestamp\":%d}\n",
			r.Topic, r.Partition, r.Offset, r.Timestamp.UnixMilli())
	}
	if err == nil && s.cl.BufferedProduceRecords() <= 1 {
		err = s.out.Flush() // a reader may be waiting for this output
	}
	return err
}

// sendError describes why a record was not sent.
func sendError(number int, r *kgo.Record, err error) error {
	if errors.Is(err, kerr.MessageTooLarge) {
		return &client.Failure{Code: client.ExitFailed, Cause: err, Message: fmt.Sprintf(
			"the batch of record %d, which has %d bytes, exceeds --max-message-bytes or the topic's max.message.bytes; "+
				"if the record alone fits, give that limit with --max-message-bytes",
			number, recordBytes(r))}
	}
	return client.ResponseError("topic "+r.Topic, err, "")
}

// finish waits for the records in flight, or until a failure or a signal ends ctx. It returns the
// first failure.
func (s *sender) finish(ctx, signals context.Context) error {
	flushed := s.cl.Flush(ctx)
	settle, cancel := context.WithTimeout(context.Background(), settleTimeout)
	defer cancel()
	_, _ = s.cl.Flush(settle), s.large.Flush(settle) // withProgress counts what remains
	s.mu.Lock()
	defer s.mu.Unlock()
	printed := s.out.Flush()
	switch {
	case signals.Err() != nil:
		return client.Failf(client.ExitInterrupted, "interrupted")
	case s.err != nil:
		return s.err
	}
	return errors.Join(flushed, printed)
}

// withProgress adds to an error which records were stored.
func (s *sender) withProgress(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil || s.read <= 1 && s.refused == s.read { // the error says all about a single record
		return err
	}
	text, complete := count(s.sent, "record"), s.complete()
	if complete < s.sent {
		text += fmt.Sprintf(", the first %d of the input and %d later ones", complete, s.sent-complete)
	} else if complete > 0 {
		text += ", the first of the input"
	}
	if open := s.read - s.sent - s.refused; open > 0 {
		text += fmt.Sprintf("; %d more got no response, and may be stored", open)
		err = &command.Unconfirmed{Cause: err}
	}
	return client.Failf(client.ExitCode(err), "%w; already sent: %s", err, text)
}
