package link

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/cluster/replica"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/internal/throttle"
)

const (
	// lanes is the number of connections over which a log directory copies from one broker.
	lanes = 2
	// A fetcher doubles the size of its requests up to MaxFetchBytes, while a response takes less than slowFetch.
	minFetchBytes, MaxFetchBytes = 256 << 10, 4 << 20
	slowFetch                    = 2 * time.Second
	fetchWait                    = 500 * time.Millisecond
	fetchTimeout                 = 30 * time.Second
	// commitTimeout is how long the partitions of a fetcher wait for the replicas of one of them.
	commitTimeout = 3 * time.Second
)

var (
	errUnreplicated = errors.New("the mirror waits for its own replicas")
	errReconnected  = errors.New("the connection to the source was lost")
)

// fetcherKey holds what the partitions of a fetcher share. A hung disk blocks only the fetchers of its directory.
type fetcherKey struct {
	origin
	dir  string
	lane int // -1 for partition.apart
	byID bool
}

// fetcher copies partitions over one connection. At most two of its responses are not yet committed.
type fetcher struct {
	l *link
	fetcherKey
	on       channel
	running  bool // an idle fetcher is kept, so that its next session replaces the last one at the source
	arrivals []*feed
	feeds    []*feed
	byKey    map[responseKey]*feed

	session     session
	buffer      peer.Buffer
	size        int
	reservation throttle.Reservation
	// fruitless spaces out the fetches that bring nothing. A faulty source must not keep a core busy.
	fruitless clock.Backoff
}

func (l *link) assign(p *partition) {
	key := fetcherKey{p.origin, p.log.Log().Dir(), (int(p.id.TopicID[0]) + int(p.id.Index)) % lanes, !p.route.id.IsZero()}
	if p.apart {
		key.lane = -1
	}
	f := l.fetchers[key]
	if f == nil {
		f = &fetcher{l: l, fetcherKey: key, on: channel{key.broker, fmt.Sprint(key)}, byKey: map[responseKey]*feed{}, size: minFetchBytes}
		l.fetchers[key], f.fruitless = f, clock.Backoff{Min: time.Millisecond, Max: tick}
	}
	if !f.running {
		f.running = true
		l.tasks.Go(f.run)
	}
	e := &feed{p: p, route: p.route, origin: p.origin, cursor: cursor{log: p.log}, requested: -1}
	p.fetching, f.arrivals = true, append(f.arrivals, e)
}

func (f *fetcher) run(t *serial.Task) {
	defer func() { f.running = false }()
	for len(f.arrivals)+len(f.feeds) > 0 {
		arrived := f.prepare(t)
		f.awaitReplicas(t)
		f.release()
		f.add(arrived)
		f.confirm(t)
		if f.release(); len(f.feeds) > 0 {
			f.fetch(t)
		}
		f.release()
		f.awaitRate(t)
	}
}

// awaitRate waits for as long as the link's rate demands.
func (f *fetcher) awaitRate(t *serial.Task) {
	for wait := f.l.rate.Until(f.reservation, f.l.m.now()); wait > 0; wait = f.l.rate.Until(f.reservation, f.l.m.now()) {
		t.Sleep(min(wait, time.Second))
	}
}

// ends reports whether a feed is over, and if so gives its partition back to the link.
func (f *fetcher) ends(e *feed) bool {
	p := e.p
	p.fetching = e.err == nil && p.copies() && p.route == e.route && p.origin == e.origin && p.apart == (f.lane < 0)
	if p.fetching {
		return false
	}
	switch to, redirected := errors.AsType[redirect](e.err); {
	case redirected:
		p.follower = int32(to)
	case f.follower:
		f.l.logger.Debug("a mirror returns to the source's leader", "topic", p.of.Name, "partition", p.id.Index, "err", e.err)
		f.l.leaveFollower(p)
	case e.err != nil:
		f.l.fail(p, e.err)
	}
	return true
}

func (f *fetcher) add(arrived []*feed) {
	for _, e := range slices.DeleteFunc(arrived, f.ends) {
		f.feeds = append(f.feeds, e)
		for _, key := range e.route.responseKeys() {
			f.byKey[key] = e
		}
		if len(f.session.forgotten) > 0 { // it may be among them
			f.session.reset()
		}
	}
}

func (f *fetcher) release() {
	f.feeds = slices.DeleteFunc(f.feeds, func(e *feed) bool {
		if !f.ends(e) {
			return false
		}
		for _, key := range e.route.responseKeys() {
			delete(f.byKey, key)
		}
		f.session.forgotten = append(f.session.forgotten, e.route)
		return true
	})
}

// awaitReplicas waits until the response before the last is committed.
func (f *fetcher) awaitReplicas(t *serial.Task) {
	deadline := f.l.m.now().Add(commitTimeout)
	for _, e := range f.feeds {
		if e.log.HighWatermark() < e.awaited {
			e.err = serial.Within(t, max(0, deadline.Sub(f.l.m.now())), errUnreplicated, func(done func(error)) {
				if already, err := e.log.WaitCommitted(e.awaited, committed(done), 0); already || err != nil {
					done(err)
				}
			})
		}
		e.awaited = e.log.Log().LogEndOffset()
	}
}

// committed is called when the high watermark has reached an offset.
type committed func(error)

// Reached implements purgatory.Reached.
func (done committed) Reached(_ int32, err error) { done(err) }

// fetch sends one request, and copies the records of its response.
func (f *fetcher) fetch(t *serial.Task) {
	t.Sleep(f.l.source.pause(f.on))
	sent, sentMs, size, bytes := f.l.m.now(), f.l.m.nowMs(), f.l.fetchBytes(f.size), 0
	req := &peer.BufferedRequest{Request: f.request(size, sentMs), Buffer: &f.buffer}
	var informative bool
	var code int16
	timeout := fetchTimeout
	if f.follower { // the leader can serve instead
		timeout = askTimeout
	}
	_, err := f.l.source.exchange(t, f.on, req, timeout, func(r kmsg.Response) {
		resp := r.(*kmsg.FetchResponse)
		if code, informative = resp.ErrorCode, resp.ErrorCode == 0 && (resp.ThrottleMillis <= 0 || len(resp.Topics) > 0); informative {
			bytes = f.store(resp, req.Connection, size)
		}
		f.session.answered(resp)
		req.Release()
	})
	if err = cmp.Or(err, refusal(code, "Read on the topic")); err != nil {
		f.session.reset()
	}
	took, pause, moved := f.l.m.now().Sub(sent), f.l.source.pause(f.on), false
	for _, e := range f.feeds {
		e.p.throttledMs = inMs(sentMs, took+pause)
		if e.err = cmp.Or(e.err, err); informative {
			e.report(sentMs, sent.Add(took))
			moved = moved || e.received
		}
	}
	f.reservation = f.l.spend(bytes)
	if took+pause >= slowFetch {
		f.size = max(f.size/2, minFetchBytes)
	} else if bytes >= size/2 {
		f.size = min(2*f.size, MaxFetchBytes)
	}
	if moved {
		f.fruitless.Reset()
	} else {
		t.Sleep(f.fruitless.Next() - took)
	}
}

func (f *fetcher) request(size int, nowMs int64) *kmsg.FetchRequest {
	tuning := &f.l.source.tuning
	req := f.session.request(f.byID, size)
	req.Rack, req.MaxWaitMillis, req.MinBytes = f.rack, tuning.waitMs(), min(f.l.minFetchBytes(), req.MaxBytes)
	if f.session.full() { // without a session, the first partitions would always fill the response
		served := 0
		for i, e := range f.feeds {
			if e.answered = false; e.received {
				served = i + 1
			}
		}
		f.feeds = slices.Concat(f.feeds[served:], f.feeds[:served])
	}
	for _, e := range f.feeds {
		e.compacted, e.stored = e.compacted || e.p.of.compacted, e.p.stored
		e.safeUntilMs = e.p.safeUntilMs(min(e.p.of.tombstoneLife, e.tombstoneLife), nowMs)
		if f.session.full() || e.requested != e.offset() {
			e.requested = e.offset()
			addToFetch(req, e.route, e.requested, tuning.partitionBytes())
		}
	}
	return req
}

// store passes a response to the cursors, and returns the size of its records. It runs on the goroutine of the connection.
func (f *fetcher) store(resp *kmsg.FetchResponse, connection any, size int) (bytes int) {
	var g replica.AppendGroup
	defer g.Flush()
	nowMs := f.l.m.nowMs()
	for _, e := range f.feeds {
		if e.connection != nil && e.connection != connection { // the source may have restarted between two fetches
			e.err = errReconnected
		}
		e.received, e.grew, e.connection = false, false, connection
	}
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			data := &resp.Topics[i].Partitions[j]
			bytes += len(data.RecordBatches)
			if e := f.byKey[keyIn(resp, &resp.Topics[i], data.Partition)]; e != nil && e.err == nil {
				e.err = e.receive(&g, data, nowMs)
			}
		}
	}
	for _, e := range f.feeds {
		if e.err == nil && !e.answered {
			e.err = errOmitted
		}
		if e.err == nil && !e.received && (bytes <= size/2 || e.offset() >= e.end) {
			e.err = e.idle(&g, bytes == 0, nowMs)
		}
		if e.err == nil {
			e.err = e.followStart()
		}
	}
	return bytes
}
