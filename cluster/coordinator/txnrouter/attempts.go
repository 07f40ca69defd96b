package txnrouter

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/replica"
)

// A WriteTxnMarkers request may arrive long after the coordinator has abandoned it and sent another.
// With transaction version 2, a marker's epoch identifies the transaction that it ends. In earlier
// versions all transactions of a producer have the same epoch, so a late marker would end the next
// transaction. Requests between brokers therefore carry two tagged fields, which Kafka ignores:
//
//   - The attempt. A coordinator starts a new attempt to a broker whenever a request gets no
//     response. A broker that has seen an attempt rejects all earlier attempts.
//   - The leader epochs of the partitions. A leader rejects markers that were sent to it in an
//     earlier leader epoch.

// Tagged fields of WriteTxnMarkers between brokers.
const (
	attemptTag      = 10000 // on the request: an attempt
	leaderEpochsTag = 10001 // on a topic: the leader epoch of each partition, 4 bytes each
)

// attempt orders the requests of one broker to another.
type attempt struct {
	sender      int32
	incarnation int64 // the sender's incarnation; changes at each restart
	number      int64 // requests to this broker that got no response in that incarnation
}

const attemptBytes = 4 + 8 + 8

// attempts tracks this broker's current attempt to each broker.
type attempts struct {
	mu          sync.Mutex
	incarnation int64
	lost        map[int32]int64 // requests without a response, by broker
}

// stamp adds the current attempt to a request.
func (a *attempts) stamp(req *kmsg.WriteTxnMarkersRequest, sender, to int32, now time.Time) {
	a.mu.Lock()
	if a.incarnation == 0 {
		a.incarnation = now.UnixNano()
	}
	life, number := a.incarnation, a.lost[to]
	a.mu.Unlock()
	b := binary.BigEndian.AppendUint32(make([]byte, 0, attemptBytes), uint32(sender))
	b = binary.BigEndian.AppendUint64(b, uint64(life))
	req.UnknownTags.Set(attemptTag, binary.BigEndian.AppendUint64(b, uint64(number)))
}

// lose records that a request got no response, which starts a new attempt.
func (a *attempts) lose(to int32) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lost == nil {
		a.lost = make(map[int32]int64)
	}
	a.lost[to]++
}

// attemptOf returns the attempt in a request. ok is false for a request from Kafka or an admin client.
func attemptOf(req *kmsg.WriteTxnMarkersRequest) (a attempt, ok bool) {
	req.UnknownTags.Each(func(tag uint32, b []byte) {
		if tag == attemptTag && len(b) == attemptBytes {
			a, ok = attempt{int32(binary.BigEndian.Uint32(b)), int64(binary.BigEndian.Uint64(b[4:])), int64(binary.BigEndian.Uint64(b[12:]))}, true
		}
	})
	return a, ok
}

// latest holds the latest attempt that this broker has seen from each sender.
type latest struct {
	// mu is read-locked while the markers of a request are written, so that no marker of an earlier
	// attempt is written after a marker of a later attempt.
	mu       sync.RWMutex
	attempts map[int32]attempt // by sender
}

// maxSenders bounds the brokers whose attempts are remembered.
const maxSenders = 10_000

// begin reports whether a request may write its markers. That is allowed unless a later attempt is
// known. If it returns true, the caller must call end.
func (l *latest) begin(a attempt) bool {
	for {
		l.mu.RLock()
		known := l.attempts[a.sender]
		if known == a {
			return true
		}
		l.mu.RUnlock()
		if known.incarnation == a.incarnation && known.number > a.number {
			return false
		}
		l.mu.Lock()
		if known = l.attempts[a.sender]; known.incarnation != a.incarnation || known.number < a.number {
			if l.attempts == nil || len(l.attempts) >= maxSenders {
				l.attempts = make(map[int32]attempt)
			}
			l.attempts[a.sender] = a
		}
		l.mu.Unlock()
	}
}

func (l *latest) end() { l.mu.RUnlock() }

// leaderEpochsOf returns the leader epoch of each partition as the sender knew it, or
// replica.AnyEpoch.
func leaderEpochsOf(t *kmsg.WriteTxnMarkersRequestMarkerTopic) []int32 {
	epochs := make([]int32, len(t.Partitions))
	for i := range epochs {
		epochs[i] = replica.AnyEpoch
	}
	t.UnknownTags.Each(func(tag uint32, b []byte) {
		if tag == leaderEpochsTag && len(b) == 4*len(epochs) {
			for i := range epochs {
				epochs[i] = int32(binary.BigEndian.Uint32(b[4*i:]))
			}
		}
	})
	return epochs
}
