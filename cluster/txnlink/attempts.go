package txnlink

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/replica"
)

// A request with markers may arrive long after its coordinator has given it up and sent another one. Since version 2 of
// transactions the epoch of a marker tells which transaction it ends. Before, all transactions of a producer have the same
// epoch, and a late marker would end the next one. So requests between brokers say in tagged fields, which Kafka ignores,
//
//   - which attempt they belong to: a coordinator begins another one with a broker when a request got no answer. A broker
//     that has heard of it refuses all earlier ones.
//   - the leader epochs of their partitions: a leader refuses what was sent to it when it led before.

// Tagged fields of WriteTxnMarkers between brokers.
const (
	attemptTag      = 10000 // of the request: an attempt
	leaderEpochsTag = 10001 // of a topic: the leader epoch of each partition, 4 bytes each
)

// attempt orders the requests of one broker to another.
type attempt struct {
	sender int32
	life   int64 // of the sender: another number after each start
	number int64 // how many requests to this broker got no answer in that life
}

const attemptBytes = 4 + 8 + 8

// attempts are those of this broker to the others.
type attempts struct {
	mu   sync.Mutex
	life int64
	lost map[int32]int64 // requests without an answer, by broker
}

// stamp says in a request which attempt it belongs to.
func (a *attempts) stamp(req *kmsg.WriteTxnMarkersRequest, sender, to int32, now time.Time) {
	a.mu.Lock()
	if a.life == 0 {
		a.life = now.UnixNano()
	}
	life, number := a.life, a.lost[to]
	a.mu.Unlock()
	b := binary.BigEndian.AppendUint32(make([]byte, 0, attemptBytes), uint32(sender))
	b = binary.BigEndian.AppendUint64(b, uint64(life))
	req.UnknownTags.Set(attemptTag, binary.BigEndian.AppendUint64(b, uint64(number)))
}

// lose notes that a request got no answer.
func (a *attempts) lose(to int32) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lost == nil {
		a.lost = make(map[int32]int64)
	}
	a.lost[to]++
}

// attemptOf is what a request says of itself. ok is false for one of Kafka or of an administrator.
func attemptOf(req *kmsg.WriteTxnMarkersRequest) (a attempt, ok bool) {
	req.UnknownTags.Each(func(tag uint32, b []byte) {
		if tag == attemptTag && len(b) == attemptBytes {
			a, ok = attempt{int32(binary.BigEndian.Uint32(b)), int64(binary.BigEndian.Uint64(b[4:])), int64(binary.BigEndian.Uint64(b[12:]))}, true
		}
	})
	return a, ok
}

// latest are the last attempts that this broker has heard of.
type latest struct {
	// mu is held for reading while the markers of a request are written, so that none of an earlier attempt comes after the
	// first of a later one.
	mu       sync.RWMutex
	attempts map[int32]attempt // by sender
}

// maxSenders bounds the brokers whose attempts are remembered.
const maxSenders = 10_000

// begin reports whether a request may write its markers: no later attempt is known. Then end has to follow.
func (l *latest) begin(a attempt) bool {
	for {
		l.mu.RLock()
		known := l.attempts[a.sender]
		if known == a {
			return true
		}
		l.mu.RUnlock()
		if known.life == a.life && known.number > a.number {
			return false
		}
		l.mu.Lock()
		if known = l.attempts[a.sender]; known.life != a.life || known.number < a.number {
			if l.attempts == nil || len(l.attempts) >= maxSenders {
				l.attempts = make(map[int32]attempt)
			}
			l.attempts[a.sender] = a
		}
		l.mu.Unlock()
	}
}

func (l *latest) end() { l.mu.RUnlock() }

// leaderEpochsOf returns the leader epoch that the sender knew of each partition, or replica.AnyEpoch.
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
