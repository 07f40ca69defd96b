package evidence

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
)

// Renew starts a broker's session again.
func (t *Tracker) Renew(id int32) { t.of(id).session.heard = t.cfg.Now() }

// Registered starts the session of a broker that has just registered.
func (t *Tracker) Registered(id int32) {
	s, now := &t.of(id).session, t.cfg.Now()
	s.heard, s.registered, s.refuses = now, now, false
}

// Fenced ends a broker's session, and forgets what it has reported in it.
func (t *Tracker) Fenced(id int32) {
	t.of(id).session = session{}
	delete(t.usage, id)
}

// Stopped notes that a fenced broker has sent its last heartbeat.
func (t *Tracker) Stopped(id int32) { t.of(id).session.heard = time.Time{} }

// Displace reports whether the new incarnation b may take the registration of old, which is unfenced, and notes it if so.
//
// It may at once if both have a log directory in common, because only one process can use a directory. If old still
// registers again, one node is a copy of the other, and the newer incarnation keeps the registration.
func (t *Tracker) Displace(old, b *metadata.Broker) bool {
	state, shared := t.of(b.ID), func(dir metadata.UUID) bool { return slices.Contains(old.LogDirs, dir) }
	restarted := state.replaced != b.Incarnation && slices.ContainsFunc(b.LogDirs, shared)
	if b.ID != t.cfg.Local && t.cfg.Now().Sub(state.session.heard) < t.SessionTimeout(old)/2 && !restarted {
		return false
	}
	state.replaced = old.Incarnation
	return true
}

// Backdate lets a broker's session count from a time before this term, and reports whether that shortens it. At
// least half of the timeout remains, so that a broker that had no controller for a while can find this one.
func (t *Tracker) Backdate(b *metadata.Broker, at time.Time) bool {
	last := t.Broker(b.ID).session.heard
	if last.IsZero() || b.ID == t.cfg.Local || !at.Before(last) {
		return false
	}
	t.of(b.ID).session.heard = last.Add(-min(last.Sub(at), t.SessionTimeout(b)/2))
	return true
}

// Hold keeps a broker's session alive until release is called with the time of the response. A broker sends its next
// heartbeat only after the response to the last one, so a slow commit must not expire its session.
func (t *Tracker) Hold(id int32) (release func(at time.Time)) {
	state := t.of(id)
	state.unanswered++
	return func(at time.Time) {
		if state.unanswered--; state.session.open() && state.session.heard.Before(at) {
			state.session.heard = at
		}
	}
}

// NextExpiry returns the time until a session can expire.
func (t *Tracker) NextExpiry(image *metadata.MetadataImage) time.Duration {
	now, next := t.cfg.Now(), t.cfg.SessionTimeout
	for _, b := range image.Brokers() {
		if !b.Fenced && b.ID != t.cfg.Local {
			next = min(next, t.sessionLeft(b, now))
		}
	}
	return next
}

// Expiry is an unfenced broker whose session has expired.
type Expiry struct {
	*metadata.Broker
	Silence time.Duration
}

// Expired returns the brokers that are to be fenced.
func (t *Tracker) Expired(image *metadata.MetadataImage) (expired []Expiry) {
	now := t.cfg.Now()
	t.checked = true
	t.doubtSelf(image, now)
	for _, b := range image.Brokers() {
		state := t.of(b.ID)
		if state.unanswered > 0 {
			state.session.heard = now
		}
		if !b.Fenced && b.ID != t.cfg.Local && t.sessionLeft(b, now) <= 0 {
			expired = append(expired, Expiry{b, now.Sub(state.session.heard)})
		}
	}
	return expired
}

// Silence returns the time since a broker's last heartbeat. ok is false if it has sent none in this term and
// registration, or if it is fenced and no longer sends any.
func (t *Tracker) Silence(b *metadata.Broker) (silence time.Duration, ok bool) {
	state := t.Broker(b.ID)
	silence = t.cfg.Now().Sub(state.timing.last)
	heard := !state.timing.last.IsZero() && state.timing.epoch == b.Epoch
	return silence, heard && (!b.Fenced || state.session.open() && silence < t.SessionTimeout(b))
}

// Silent reports whether an unfenced broker may have failed: it has sent no heartbeat in this term, its next one
// is overdue, or it refuses connections.
func (v *View) Silent(b *metadata.Broker, now time.Time) bool {
	state := v.Broker(b.ID)
	return !state.session.reported || state.session.refuses || state.unanswered == 0 && now.Sub(state.session.heard) > v.SessionTimeout(b)/2
}

// Await makes the next heartbeat of a broker an answer in News.
func (t *Tracker) Await(id int32) { t.of(id).session.awaited = true }

// Starting reports whether a broker is still fenced, but has recently registered or sent a heartbeat.
func (v *View) Starting(b *metadata.Broker, now time.Time) bool {
	return b.Fenced && now.Sub(v.Broker(b.ID).session.heard) < InquiryTimeout
}

// StartGrace is the time within which brokers that are started together usually register.
const StartGrace = 2 * time.Second

// JustStarted reports whether a broker may have registered within StartGrace.
func (v *View) JustStarted(id int32, now time.Time) bool {
	return now.Sub(v.Broker(id).session.registered) < StartGrace
}
