package login

import (
	"errors"
	"fmt"

	"kserver/cluster/metadata"
	"kserver/security/sasl"
)

// ErrRemoved means that the password or the delegation token of a connection was removed or changed.
var ErrRemoved = errors.New("the client's password or delegation token was removed or changed")

// Removal is a set of users and delegation tokens whose sessions must end; see metadata.Delta.RemovedLogins.
type Removal struct {
	logins map[metadata.Login]bool
	// image is the first one without them. previous is the offset of the Removal before.
	image    *metadata.MetadataImage
	previous int64
}

// storedLogin is a login that was checked against the metadata at offset since, or later.
type storedLogin struct {
	metadata.Login
	since     int64
	mechanism sasl.ScramMechanism
	salt, key string // from sasl.Identity
}

// Remove makes the logins in progress with these users and tokens fail. The caller must then close the connections whose sessions
// the result Ends. Calls must not overlap.
func (l *Logins) Remove(logins []metadata.Login, image *metadata.MetadataImage) *Removal {
	r := &Removal{logins: make(map[metadata.Login]bool, len(logins)), image: image, previous: -1}
	for _, login := range logins {
		r.logins[login] = true
	}
	if last := l.removal.Load(); last != nil {
		r.previous = last.image.Version
	}
	l.removal.Store(r)
	return r
}

// Ends reports whether a session, which may be nil, must end. Any goroutine may call it.
func (r *Removal) Ends(s *Session) bool {
	if s == nil {
		return false
	}
	stored := s.stored.Load()
	if stored == nil || stored.since >= r.image.Version || !r.logins[stored.Login] {
		return false
	}
	// The change may be for another mechanism, or an old one that a starting node has replayed.
	now, ok := r.image.ScramCredential(stored.Name, int8(stored.mechanism))
	return stored.Token || !ok || string(now.StoredKey) != stored.key
}

// MayBeUnchanged reports whether the password of a session that Ends may still be right, because only a new salt hides it.
func (r *Removal) MayBeUnchanged(s *Session) bool {
	stored := s.stored.Load()
	if stored == nil || stored.Token {
		return false
	}
	now, ok := r.image.ScramCredential(stored.Name, int8(stored.mechanism))
	return ok && string(now.Salt) != stored.salt
}

// track exposes a completed login to later removals, and fails if one may have overtaken it. A login with the password in the node's
// settings is not exposed, so that a wrong change does not cut the nodes apart. That password ends with a restart.
func (s *Session) track(who *sasl.Identity) error {
	if who.ScramName == "" {
		return nil
	}
	m, _ := sasl.ScramByName(s.mechanism.name)
	s.stored.Store(&storedLogin{metadata.Login{Name: who.ScramName, Token: who.Token}, s.since, m, who.Salt, who.StoredKey})
	configured := !who.Token && s.mechanism.isConfigured(who.ScramName)
	if r := s.logins.removal.Load(); r != nil && (r.Ends(s) || s.since < r.previous) {
		return fmt.Errorf("%w: passwords were changed during the login", ErrUndecided)
	}
	if configured {
		s.stored.Store(nil)
	}
	return nil
}
