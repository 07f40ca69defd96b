package link

import (
	"errors"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/engine"
	"kserver/engine/producer"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// This file turns the source's answer for a batch into the producer's. It keeps whether a retry can help, and whether the records may
// have been written. A code about the link's route is replaced, because the producer would apply it to this cluster.

const (
	deniesWrite = "the source denies the link's user Write on the topic"
	// maxRecordErrorBytes limits the messages about single records that one batch keeps.
	maxRecordErrorBytes = 16 << 10
)

var (
	errUnsent = notForwarded("the source is not reachable")
	// errDenied is retriable, unlike the source's code: the producer has its permission, and the operator can restore the link's.
	errDenied              = notForwarded(deniesWrite)
	errDuplicateUnmirrored = protocol.Errorf(protocol.NotEnoughReplicasAfterAppend,
		"The mirror's source already has the records, but the mirror does not have them yet.")
)

// clientCode returns the code that says to a producer what an error of the source says to the link.
func clientCode(code protocol.ErrorCode) protocol.ErrorCode {
	switch code {
	case protocol.CorruptMessage, protocol.NotEnoughReplicas, protocol.NotEnoughReplicasAfterAppend:
		return code
	case protocol.UnknownTopicOrPartition, protocol.UnknownTopicID, protocol.InconsistentTopicID, protocol.LeaderNotAvailable,
		protocol.ThrottlingQuotaExceeded:
		return protocol.NotEnoughReplicas // nothing was written
	}
	switch {
	case code.Retriable(): // Kafka also sends NOT_LEADER_OR_FOLLOWER and KAFKA_STORAGE_ERROR after the append
		return protocol.RequestTimedOut
	case code.Message() == "": // as Java reads a code that it does not know
		return protocol.UnknownServerError
	}
	return code
}

// mayBeWritten reports whether the source may have a batch that has failed with a result of clientCode.
func mayBeWritten(code protocol.ErrorCode) bool {
	return code == protocol.RequestTimedOut || code == protocol.NotEnoughReplicasAfterAppend || code == protocol.UnknownServerError
}

// neverSent reports whether an error of source.exchange proves that the source has not got the request.
func neverSent(err error) bool {
	_, attempted := errors.AsType[unreachable](err)
	refused := errors.Is(err, peer.ErrUnreachable) || errors.Is(err, peer.ErrBusy) || errors.Is(err, peer.ErrUnsupported)
	return err != nil && (!attempted || refused)
}

func (b *Batch) outcomeOf(result *kmsg.ProduceResponseTopicPartition) Outcome {
	// Only a duplicate can be older than its request. Any other such offset belongs to a different log than the mirror's.
	plausible := result.BaseOffset < maxOffset && (result.BaseOffset >= b.floor || (result.BaseOffset >= 0 && b.Records.HasProducerID()))
	code := protocol.ErrorCode(result.ErrorCode)
	switch {
	case code == protocol.None && plausible:
		return Outcome{AtSource: true, Info: engine.AppendInfo{
			FirstOffset: result.BaseOffset, LastOffset: result.BaseOffset + int64(b.Records.LastOffsetDelta()),
			LogAppendTime: result.LogAppendTime, LogStartOffset: result.LogStartOffset, LeaderEpoch: b.led.epoch,
		}}
	case code == protocol.None:
		return failure(errForwardTimeout)
	case code == protocol.TopicAuthorizationFailed || code == protocol.ClusterAuthorizationFailed:
		return failure(errDenied)
	}
	why, passed := code.Message(), clientCode(code)
	if result.ErrorMessage != nil {
		why = sentence(errors.New(*result.ErrorMessage))
	}
	if code == protocol.DuplicateSequenceNumber && !b.Records.HasProducerID() { // it has no sequence, so this confirms nothing
		passed = protocol.UnknownServerError
	}
	outcome := failure(protocol.Errorf(passed, "The mirror's source responds with %s: %s", code, why))
	outcome.Info.LogStartOffset, outcome.RecordErrors = result.LogStartOffset, recordErrors(result, int(b.Records.Count()))
	return outcome
}

// recordErrors returns the source's errors of single records (KIP-467), for a batch with so many records.
func recordErrors(result *kmsg.ProduceResponseTopicPartition, records int) (errs []recordbatch.RecordError) {
	bytes := 0
	for _, r := range result.ErrorRecords {
		if len(errs) == min(records, recordbatch.MaxRecordErrors) {
			break
		}
		e := recordbatch.RecordError{Index: int(r.RelativeOffset)}
		if e.Index < 0 || e.Index >= records {
			continue
		}
		if r.ErrorMessage != nil && bytes < maxRecordErrorBytes {
			e.Message = sentence(errors.New(*r.ErrorMessage))
		}
		errs, bytes = append(errs, e), bytes+len(e.Message)
	}
	return errs
}

// confirmDuplicate ends a batch that the source has answered with DUPLICATE_SEQUENCE_NUMBER. Clients take that for an acknowledgement,
// but it names no offset to wait for. If the mirror's log has the sequence, the end of that log stands in. Otherwise the producer retries.
func (m *Manager) confirmDuplicate(b *Batch, outcome Outcome) {
	log, epoch := b.Partition.Log(), b.led.epoch
	hasBatch := func(p producer.Info) bool {
		ahead := (p.LastSequence - b.Records.LastSequence()) & math.MaxInt32 // sequences wrap around
		sameWriter := p.ProducerID == b.Records.ProducerID() && p.ProducerEpoch == b.Records.ProducerEpoch()
		return sameWriter && p.LastSequence != recordbatch.NoSequence && ahead <= math.MaxInt32/2
	}
	m.disk(log.Dir()).Post(func() {
		if slices.ContainsFunc(log.Producers(), hasBatch) {
			outcome.AtSource, outcome.Info.LastOffset, outcome.Info.LeaderEpoch = true, log.LogEndOffset()-1, epoch
		} else {
			outcome = failure(errDuplicateUnmirrored)
		}
		m.post(func() { b.end(outcome) })
	})
}
