//go:build e2e

package main

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// answeringSource is a source of forwarded records whose responses a test edits.
type answeringSource struct {
	*imitation
	target   string
	answer   atomic.Pointer[func(*kmsg.ProduceResponse)]
	produces atomic.Int32
	// withholds makes the responses to fetches empty.
	withholds atomic.Bool
}

// forwardToAnsweringSource returns when the mirror has the only record of orders.
func forwardToAnsweringSource(t *testing.T) (*answeringSource, user) {
	s := &answeringSource{target: startBroker(t)}
	s.imitation = imitate(t, func(x exchange) {
		if resp, ok := x.resp.(*kmsg.ProduceResponse); ok {
			s.produces.Add(1)
			if answer := s.answer.Load(); answer != nil {
				(*answer)(resp)
			}
		}
		if s.withholds.Load() {
			x.fetched(func(p *kmsg.FetchResponseTopicPartition) { p.RecordBatches = nil })
		}
	})
	s.real.run(exitOK, words("produce orders -v a")...)
	u := userOf(t, s.target)
	u.run(exitOK, words("link create prod --topics orders --forward orders --source "+s.leader.String())...)
	u.awaitMirrored(1)
	return s, u
}

func (s *answeringSource) answers(code protocol.ErrorCode, records ...kmsg.ProduceResponseTopicPartitionErrorRecord) {
	s.answer.Store(new(func(resp *kmsg.ProduceResponse) {
		p := &resp.Topics[0].Partitions[0]
		p.ErrorCode, p.BaseOffset, p.ErrorRecords = int16(code), -1, records
	}))
}

func TestSourcesErrorsKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	source, _ := forwardToAnsweringSource(t)
	s := newSequence(t, source.target)
	const notWritten, maybeWritten, unassigned = protocol.NotEnoughReplicas, protocol.RequestTimedOut, 30_000
	for code, want := range map[protocol.ErrorCode]protocol.ErrorCode{
		protocol.UnknownTopicOrPartition: notWritten, protocol.LeaderNotAvailable: notWritten, protocol.UnknownTopicID: notWritten,
		protocol.ThrottlingQuotaExceeded: notWritten, protocol.NotEnoughReplicas: notWritten,
		protocol.NotLeaderOrFollower: maybeWritten, protocol.KafkaStorageError: maybeWritten, protocol.RequestTimedOut: maybeWritten,
		protocol.NetworkException: maybeWritten, unassigned: protocol.UnknownServerError,
	} {
		source.answers(code)
		if got, _, message := s.send(0); got != want || !strings.Contains(message, code.String()) {
			t.Errorf("%s becomes %s, want %s: %s", code, got, want, message)
		}
	}
	for _, code := range []protocol.ErrorCode{
		protocol.UnknownServerError, protocol.CorruptMessage, protocol.MessageTooLarge, protocol.InvalidTopicException,
		protocol.RecordListTooLarge, protocol.NotEnoughReplicasAfterAppend, protocol.InvalidRequiredAcks, protocol.InvalidTimestamp,
		protocol.UnsupportedVersion, protocol.InvalidRequest, protocol.UnsupportedForMessageFormat, protocol.PolicyViolation,
		protocol.OutOfOrderSequenceNumber, protocol.InvalidProducerEpoch, protocol.InvalidTxnState, protocol.InvalidProducerIDMapping,
		protocol.UnknownProducerID, protocol.UnsupportedCompressionType, protocol.InvalidRecord, protocol.ProducerFenced,
	} {
		source.answers(code)
		if got, _, message := s.send(0); got != code {
			t.Errorf("%s becomes %s: %s", code, got, message)
		}
	}
}

func TestSourcesRecordErrorsReachTheProducer(t *testing.T) {
	t.Parallel()
	source, _ := forwardToAnsweringSource(t)
	records := []kmsg.ProduceResponseTopicPartitionErrorRecord{{RelativeOffset: -1}, {RelativeOffset: 1}}
	for range 2 * recordbatch.MaxRecordErrors {
		records = append(records, kmsg.ProduceResponseTopicPartitionErrorRecord{ErrorMessage: new("no key" + strings.Repeat("!", 2000))})
	}
	source.answers(protocol.InvalidRecord, records...)
	got := newSequence(t, source.target).exchange(0).Topics[0].Partitions[0].ErrorRecords
	if len(got) != 1 {
		t.Fatalf("a batch of one record gets %d errors", len(got))
	}
	if message := *got[0].ErrorMessage; got[0].RelativeOffset != 0 || !strings.HasPrefix(message, "no key") || len(message) > 1000 {
		t.Errorf("record %d: %s", got[0].RelativeOffset, message)
	}
}

// Clients take DUPLICATE_SEQUENCE_NUMBER for an acknowledgement.
func TestDuplicateAtTheSourceWaitsForTheMirror(t *testing.T) {
	t.Parallel()
	source, u := forwardToAnsweringSource(t)
	s := newSequence(t, source.target)
	s.storedAt(0, 1)
	source.answers(protocol.DuplicateSequenceNumber)
	s.refused(0, protocol.DuplicateSequenceNumber, "source")

	source.withholds.Store(true)
	s.refused(1, protocol.NotEnoughReplicasAfterAppend, "the mirror does not have them yet")
	source.withholds.Store(false)
	source.disconnect() // a fetch session would not send the batch again
	u.awaitMirrored(3)
	s.refused(1, protocol.DuplicateSequenceNumber, "source")
}

func TestSourcesQuotaHoldsBackAllProducers(t *testing.T) {
	t.Parallel()
	source, u := forwardToAnsweringSource(t)
	const pause = 5 * time.Minute
	source.answer.Store(new(func(resp *kmsg.ProduceResponse) { resp.ThrottleMillis = int32(pause.Milliseconds()) }))
	for _, want := range []protocol.ErrorCode{protocol.None, protocol.NotEnoughReplicas} {
		resp := newSequence(t, source.target).exchange(0)
		code, throttle := protocol.ErrorCode(resp.Topics[0].Partitions[0].ErrorCode), time.Duration(resp.ThrottleMillis)*time.Millisecond
		if code != want || throttle != 10*time.Second { // a longer one would outlast a promotion
			t.Fatalf("%s with a throttle time of %v, want %s and 10 s", code, throttle, want)
		}
	}
	u.contains(exitOK, "link status prod", "a quota of the source holds back the forwarded records of 1 topic")

	// Without acks, a refusal would lose the record. It waits, and holds up neither the copy nor the promotion.
	unacknowledged := clientOf(t, source.target, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.NoAck()))
	if err := unacknowledged.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("waits")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	source.real.run(exitOK, words("produce orders -v direct")...)
	u.awaitMirrored(3)
	u.awaitOutput("1 topic promoted", words("link promote prod")...)
	u.prints("direct\nwaits\n", words("consume orders --from 2 -n 2")...)
	if got := source.produces.Load(); got != 1 {
		t.Errorf("the source has got %d requests, want 1", got)
	}
}
