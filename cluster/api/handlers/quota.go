package handlers

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/quota"
	"kserver/protocol"
	"kserver/security/acl"
)

// Quota accounting. API.Run finds the client's quotas and times the handler, handlers charge bytes
// once they know them, and Reply charges the time. Time spent waiting is not charged.

// use is the quota state of a Request. Without quotas, client is nil and the times are unused.
type use struct {
	client *quota.Client
	exempt bool // the request is a follower's fetch
	began  time.Time
	// spent is the handler's run time in nanoseconds, or 0 until it returns. Another goroutine may
	// build the response meanwhile.
	spent atomic.Int64
	// resumed is the run time of the work that continues the handler.
	resumed time.Duration
	// pause is the longest throttle time of any charge. It belongs to the goroutine that responds.
	pause time.Duration
}

// metered runs the handler, and measures its run time if quotas are set.
func (r *Request) metered(b *Broker, handle func(*Broker, *Request)) {
	clientID, _ := acl.SplitOrigin(r.ClientIDString())
	c := b.Quotas.Client(r.Client.Principal.Name, clientID)
	if c == nil || r.outsideQuotas() {
		handle(b, r)
		return
	}
	r.use.client, r.use.began = c, time.Now()
	handle(b, r)
	r.use.spent.Store(max(int64(time.Since(r.use.began)), 1))
}

// ranSince counts the time of work that continues the handler. That work must end before the response begins.
func (r *Request) ranSince(began time.Time) { r.use.resumed += time.Since(began) }

// exempt exempts a follower's fetch from quotas and usage accounting. Call it before anything is charged.
func (r *Request) exempt() { r.use.client, r.use.exempt = nil, true }

// Pause returns the throttle time: how long after the response the connection's next request must
// wait. Call it after the response is complete.
func (r *Request) Pause() time.Duration { return r.use.pause }

// charge records usage against a quota and updates the throttle time.
func (r *Request) charge(k quota.Kind, n float64) {
	if c := r.use.client; c != nil {
		r.use.pause = max(r.use.pause, c.Take(k, time.Now(), n))
	}
}

// chargeTime records the time the request has taken so far.
func (r *Request) chargeTime() {
	c := r.use.client
	if c == nil {
		return
	}
	now := time.Now()
	spent := time.Duration(r.use.spent.Load())
	if spent == 0 {
		spent = now.Sub(r.use.began)
	}
	r.use.pause = max(r.use.pause, c.Take(quota.RequestTime, now, 100*(spent+r.use.resumed).Seconds()))
}

// chargeFetch records the bytes of a fetch response, unless the client is throttled. If it returns
// false, the response must be empty.
func (r *Request) chargeFetch(bytes int64) (give bool) {
	c := r.use.client
	if c == nil {
		return true
	}
	if r.use.pause > 0 {
		return false
	}
	r.use.pause, give = c.TakeFetch(time.Now(), float64(bytes))
	return give
}

// permit charges the partitions that a request creates or deletes to the controller mutation quota.
// ask may be called from another goroutine.
type permit struct {
	client *quota.Client
	strict bool
	pause  atomic.Int64 // in nanoseconds
}

// mutations returns the permit of a request. If the request version is at least strict, mutations
// above the quota are rejected; older versions are only throttled.
func (r *Request) mutations(strict int16) *permit {
	return &permit{client: r.use.client, strict: r.Version >= strict}
}

// ask is a controller.Permit.
func (p *permit) ask(partitions int) *protocol.Error {
	pause, given := p.client.TakeMutations(time.Now(), float64(partitions), p.strict)
	if pause > 0 {
		p.pause.Store(int64(pause)) // throttle times do not decrease within a request
	}
	if !given {
		return &protocol.Error{Code: protocol.ThrottlingQuotaExceeded}
	}
	return nil
}

// throttleByPermit applies the throttle time of p to the request.
func (r *Request) throttleByPermit(p *permit) {
	r.use.pause = max(r.use.pause, time.Duration(p.pause.Load()))
}

// throttleByResponse applies the throttle time in the controller's response to the request.
func (r *Request) throttleByResponse(response kmsg.Response) {
	if t, ok := response.(kmsg.ThrottleResponse); ok {
		ms, _ := t.Throttle()
		r.use.pause = max(r.use.pause, time.Duration(ms)*time.Millisecond)
	}
}

// throttleMs returns the response's throttle_time_ms.
func (r *Request) throttleMs() int32 { return int32(r.use.pause.Milliseconds()) }
