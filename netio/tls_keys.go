package netio

import (
	"time"
)

// crypto/tls replies to a client's key update, but cannot start one, and kernel TLS does neither. A
// connection that needs new keys therefore ends gracefully, and its client reconnects.
const (
	// keyLimitBytes is how much one key may protect: 2^24 full records, where RFC 8446, 5.5 allows
	// 2^24.5 for AES-GCM. The overhead of records is counted too, which covers small records. Java
	// clients request new keys at half of this amount.
	keyLimitBytes = 1 << 38
	// maxKeyUpdates is the number of key updates without data between them that crypto/tls accepts
	// (maxUselessRecords). After one more, it could not even complete the current response.
	maxKeyUpdates = 16
	// maxControlRecords limits the records without data that a client may send in one second. Each can cost a
	// key derivation, also before the login, and none counts toward the connection's share of a turn.
	maxControlRecords = 256
)

// keyUse tracks the use of a connection's traffic keys.
type keyUse struct {
	sent, received int64 // bytes of records under the current keys
	updates        int   // key updates since the last received data
	refused        bool  // the client has requested a key update that cannot be served
	records        int   // received since the last data
	control        int   // records without data, in the current second
	second         int64 // of the loop's time
}

func (k *keyUse) setTime(nowNs int64) {
	if second := nowNs / int64(time.Second); second != k.second && !k.flooded() {
		k.second, k.control = second, 0
	}
}

// gotData records that the latest record had data.
func (k *keyUse) gotData() {
	k.control += max(k.records-1, 0)
	k.records, k.updates = 0, 0
}

// flooded reports whether no more records are read. That is final.
func (k *keyUse) flooded() bool { return k.updates >= maxKeyUpdates || k.control >= maxControlRecords }

// updated records the reply to a key update, which changes the keys of both directions.
func (k *keyUse) updated() {
	k.sent, k.received = 0, 0
	k.updates++
}

// err returns the reason why the connection must end, or nil.
func (k *keyUse) err() error {
	switch {
	case k.refused, k.flooded():
		return ErrKeyUpdate
	case max(k.sent, k.received) >= keyLimitBytes:
		return ErrKeyLimit
	}
	return nil
}

// checkKeys ends the connection if it needs new keys. A client repeats the requests that got no
// response, unless it expects none (acks=0). Such a client is only asked to close, with
// close_notify, and its requests are delivered until it does.
func (c *Conn) checkKeys() {
	switch err := c.tls.wire.use.err(); {
	case err == nil:
	case !c.oneWay, c.tls.wire.use.flooded():
		c.Finish(err)
	default:
		c.CloseOutput(err)
	}
}
