package gate

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"sync"
	"time"
)

const (
	// recheckInterval is how long the signatures of a token or certificate are trusted without
	// verifying them again.
	recheckInterval = 2 * time.Second
	// loginLifetime is how long a login is remembered. A client that stays appears in the audit log
	// at this interval.
	loginLifetime = time.Hour
	// maxLogins limits the remembered logins. At the limit, a new login replaces a random one.
	maxLogins = 8192
	// maxProofBytes limits the token and certificates that a remembered login keeps. Larger ones are
	// checked for every request.
	maxProofBytes = 16 << 10
)

// loginKey is a salted hash of a proof.
type loginKey [sha256.Size]byte

// logins remembers successful logins.
type logins struct {
	salt string

	mu    sync.RWMutex
	known map[loginKey]*identity
}

func newLogins() *logins { return &logins{salt: rand.Text(), known: make(map[loginKey]*identity)} }

func (l *logins) key(p proof) loginKey {
	text := make([]byte, 0, 256)
	add := func(field string) { text = append(binary.AppendUvarint(text, uint64(len(field))), field...) }
	for _, field := range []string{l.salt, p.from.String(), p.User, p.Password, p.Token} {
		add(field)
	}
	for _, c := range p.chain {
		add(string(c.Raw))
	}
	return sha256.Sum256(text)
}

// find returns a login that is still valid, or nil.
func (l *logins) find(key loginKey) *identity {
	l.mu.RLock()
	who := l.known[key]
	l.mu.RUnlock()
	if who == nil || who.valid() {
		return who
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.known[key] == who {
		delete(l.known, key)
	}
	return nil
}

func (l *logins) add(key loginKey, who *identity) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for other := range l.known {
		if len(l.known) < maxLogins {
			break
		}
		delete(l.known, other)
	}
	l.known[key] = who
}

func (who *identity) valid() bool {
	age := time.Since(who.created)
	switch {
	case age >= loginLifetime, who.current != nil && !who.current():
		return false
	case who.recheck == nil, age-time.Duration(who.rechecked.Load()) < recheckInterval:
		return true
	case !who.recheck():
		return false
	}
	who.rechecked.Store(int64(age))
	return true
}
