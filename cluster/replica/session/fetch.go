package session

import (
	"encoding/binary"
	"math"

	"kserver/cluster/replica"
	"kserver/protocol"
)

// Fetch combines one fetch request with its session. It can be reused for the next request.
type Fetch struct {
	// Partitions lists the partitions to read, in order. Quiet partitions of a session are left out.
	Partitions []Partition
	included   []int
	quiet      []*sessionWatch // by result index: the watch if the partition became quiet, else nil
	awaited    []*sessionWatch // the watches that Wait registers
	cache      *Cache
	session    *Session // nil for a full fetch without a session
	epoch      int32    // the session's next epoch after this request
	full       bool
	subscribed int // number of partitions in the session
}

// Head holds the session fields and the partitions of a fetch request.
type Head struct {
	SessionID, SessionEpoch int32
	UsesTopicID             bool // v13+
	Isolation               replica.Isolation
	Partitions              []Partition
	Forgotten               []Key
}

// Begin looks up or creates the session of a request and resets x for that request. x copies what it
// needs from h, except for the topic names, which it shares.
func (c *Cache) Begin(h *Head, x *Fetch) *protocol.Error {
	*x = Fetch{Partitions: x.Partitions[:0], included: x.included[:0], quiet: x.quiet[:0], awaited: x.awaited[:0], cache: c}
	if h.SessionEpoch == protocol.FinalSessionEpoch || h.SessionEpoch == protocol.InitialSessionEpoch {
		c.beginFull(h, x)
		return nil
	}
	s := c.get(h.SessionID)
	if s == nil {
		return protocol.Errorf(protocol.FetchSessionIDNotFound, "fetch session %d was not found", h.SessionID)
	}
	if !c.fits(h.Partitions, s.reads) {
		c.Close(s.ID)
		return tooLarge(s)
	}
	if err := s.begin(h, x); err != nil {
		return err
	}
	switch {
	case x.subscribed == 0:
		c.Close(s.ID)
		x.session, x.full = nil, true
	case !c.resize(s, x.subscribed):
		return tooLarge(s)
	}
	return nil
}

// tooLarge makes the client start again with a full fetch.
func tooLarge(s *Session) *protocol.Error {
	return protocol.Errorf(protocol.FetchSessionIDNotFound, "fetch session %d has become too large", s.ID)
}

// beginFull implements Begin for a full fetch, which lists all its partitions.
func (c *Cache) beginFull(h *Head, x *Fetch) {
	if h.SessionID != protocol.NoSession {
		c.Close(h.SessionID)
	}
	x.full = true
	if h.SessionEpoch == protocol.InitialSessionEpoch && len(h.Partitions) > 0 && c.fits(h.Partitions, h.Isolation) {
		if s := c.add(h.Partitions, h.UsesTopicID, h.Isolation); s != nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.isolation = h.Isolation
			x.session, x.epoch, x.subscribed = s, s.epoch, len(s.parts)
			x.Partitions = s.list(x.Partitions)
			return
		}
	}
	x.Partitions = append(x.Partitions, h.Partitions...)
}

// begin implements Begin for an incremental fetch, which lists only the changes to the session.
func (s *Session) begin(h *Head, x *Fetch) *protocol.Error {
	s.mu.Lock()
	if err := s.checkRequest(h); err != nil {
		s.mu.Unlock()
		return err
	}
	if s.epoch == math.MaxInt32 {
		s.epoch = protocol.InitialSessionEpoch + 1
	} else {
		s.epoch++
	}
	s.endWait() // complete an earlier fetch that the client has abandoned
	if s.isolation != h.Isolation {
		s.isolation = h.Isolation
		for _, p := range s.parts {
			p.Isolation = h.Isolation
		}
		s.markAllToRead()
	}
	for i := range h.Partitions {
		s.put(&h.Partitions[i])
	}
	var left []*sessionWatch
	for _, k := range h.Forgotten {
		if w := s.remove(k); w != nil {
			left = append(left, w)
		}
	}
	if len(h.Forgotten) > 0 {
		s.dropUnchanged()
		s.shrink()
	}
	x.session, x.epoch, x.subscribed = s, s.epoch, len(s.parts)
	x.Partitions = s.list(x.Partitions)
	s.mu.Unlock()
	forget(left)
	return nil
}

// checkRequest returns an error if the request may not continue the session. Called with mu held.
func (s *Session) checkRequest(h *Head) *protocol.Error {
	switch {
	case s.epoch != h.SessionEpoch:
		return protocol.Errorf(protocol.InvalidFetchSessionEpoch, "fetch session %d expects epoch %d, not %d",
			h.SessionID, s.epoch, h.SessionEpoch)
	case s.follower() != (h.Isolation == replica.ReadLogEnd):
		return protocol.Errorf(protocol.FetchSessionIDNotFound, "fetch session %d cannot switch between a follower and a consumer", h.SessionID)
	case s.usesTopicID != h.UsesTopicID:
		return protocol.Errorf(protocol.FetchSessionTopicIDError, "fetch session %d cannot switch between topic names and topic ids", h.SessionID)
	}
	return nil
}

// SessionID returns the session id for the response.
func (x *Fetch) SessionID() int32 {
	if x.session == nil {
		return protocol.NoSession
	}
	return x.session.ID
}

// InSession reports whether the fetch belongs to a session. Only such a fetch may call Wait, Unwait
// and Refresh.
func (x *Fetch) InSession() bool { return x.session != nil }

// Quiet returns the number of session partitions that are not read because they have not changed.
func (x *Fetch) Quiet() int {
	if x.session == nil {
		return 0
	}
	return x.subscribed - len(x.Partitions)
}

// Wait registers w to be notified of readable bytes, both in x.Partitions and in the partitions that
// are quiet, or were when the fetch began. parts[i] is the replica for x.Partitions[i], or nil.
func (x *Fetch) Wait(w Waiter, parts []*replica.Partition) {
	s := x.session
	s.mu.Lock()
	s.waiting = w
	if s.epoch != x.epoch || s.closed { // the client has sent a newer request or closed the session
		s.endWait()
		s.mu.Unlock()
		return
	}
	for i, on := range parts {
		if on != nil {
			x.Partitions[i].state.watchOf(on)
		}
	}
	x.awaited = x.awaited[:0]
	for _, p := range s.toRead {
		p.counted = 0
		if p.watch != nil {
			x.awaited = append(x.awaited, p.watch)
		}
	}
	s.mu.Unlock()
	for _, watch := range x.awaited {
		s.mu.Lock()
		over := s.waiting != w
		s.mu.Unlock()
		if over {
			break
		}
		watch.add(0, true) // appends since the read did not signal this session
	}
	clear(x.awaited)
}

// Unwait undoes Wait: w gets no more notifications.
func (x *Fetch) Unwait(w Waiter) {
	s := x.session
	s.mu.Lock()
	if s.waiting == w {
		s.waiting = nil
	}
	s.mu.Unlock()
}

// Refresh rebuilds x.Partitions after a wait. It fails if another request has used the session in the
// meantime.
func (x *Fetch) Refresh() *protocol.Error {
	s := x.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != x.epoch {
		return s.errSuperseded()
	}
	x.Partitions = s.list(x.Partitions[:0])
	return nil
}

func (s *Session) errSuperseded() *protocol.Error {
	return protocol.Errorf(protocol.InvalidFetchSessionEpoch, "fetch session %d was used by another request while this fetch waited", s.ID)
}

// GiveUp prepares a response without partitions and returns the session id for it. If this request
// created the session, the session is closed, and the client starts again with a full fetch.
func (x *Fetch) GiveUp() int32 {
	if x.full && x.session != nil {
		x.cache.Close(x.session.ID)
		x.session = nil
	}
	return x.SessionID()
}

// Finish returns the indexes of the results that belong in the response, in order, and records in the
// session what the client is sent. parts is as for Wait. Finish fails if another request used the
// session while the fetch waited.
func (x *Fetch) Finish(results []replica.FetchResult, parts []*replica.Partition) (included []int, err *protocol.Error) {
	s := x.session
	if s == nil {
		for i := range results {
			x.included = append(x.included, i)
		}
		return x.included, nil
	}
	s.mu.Lock()
	if s.epoch != x.epoch {
		s.mu.Unlock()
		return nil, s.errSuperseded()
	}
	for i := range results {
		r, p := &results[i], x.Partitions[i].state
		if p.markSent(r) || x.full {
			x.included = append(x.included, i)
		}
		if r.Range != nil { // move it to the end of the read order, for fairness
			s.lastRank++
			p.rank = s.lastRank
		}
		if isQuiet(r) {
			p.listed = false
			x.quiet = append(x.quiet, p.watchOf(parts[i]))
		} else {
			x.quiet = append(x.quiet, nil)
		}
	}
	s.dropUnchanged()
	s.mu.Unlock()
	for i, w := range x.quiet {
		if w != nil {
			w.add(results[i].Signals, false)
		}
	}
	clear(x.quiet)
	return x.included, nil
}

// ApplySyncTags applies a follower's protocol.TagUnsynced and protocol.TagSyncReport to the partitions of its request.
func (h *Head) ApplySyncTags(unsynced []byte, isReport bool) {
	for i := range h.Partitions {
		p := &h.Partitions[i]
		if p.SyncReport = isReport; len(unsynced) == 8*len(h.Partitions) {
			p.Unsynced = max(0, int64(binary.BigEndian.Uint64(unsynced[8*i:])))
			p.Offset += p.Unsynced
		}
	}
}
