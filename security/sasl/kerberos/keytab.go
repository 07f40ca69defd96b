package kerberos

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"kserver/security/sasl"
)

// Keytab is a file with a service's keys, which are used to decrypt the tickets of its clients. The
// file is reloaded when it changes.
type Keytab struct {
	path  string
	name  types.PrincipalName
	realm string
	// unread is the error of the last read. It is outside mu, which is held during file I/O.
	unread atomic.Pointer[error]
	// outdated is the last ticket that needed a newer key than the file has, or nil. It proves nothing, because anyone can forge one.
	outdated atomic.Pointer[sighting]

	mu    sync.Mutex
	keys  *keytab.Keytab
	bytes int64 // file size at the last read
	time  time.Time
}

type sighting struct {
	at  time.Time
	err error
}

// sightingLife is how long State reports a ticket that needed a newer key.
const sightingLife = 5 * time.Minute

// openKeytab reads a keytab, which must contain a key for the principal, such as
// kafka/host.example.org@EXAMPLE.ORG. A principal without a realm gets the default realm of conf.
func openKeytab(path, principal, conf string) (*Keytab, error) {
	k := &Keytab{path: strings.TrimPrefix(path, "FILE:")}
	k.name, k.realm = types.ParseSPNString(principal)
	if k.realm == "" {
		var err error
		if k.realm, err = defaultRealm(conf); k.realm == "" && err != nil {
			return nil, fmt.Errorf("the principal %q has no realm: %w", principal, err)
		}
	}
	if k.realm == "" || slices.Contains(k.name.NameString, "") {
		return nil, fmt.Errorf("the principal %q is not of the form service/host@REALM", principal)
	}
	if _, err := k.read(); err != nil {
		return nil, err
	}
	return k, nil
}

// Principal returns the service principal that owns the keys.
func (k *Keytab) Principal() string { return k.name.PrincipalNameString() + "@" + k.realm }

// read returns the principal's keys in the file. If the file cannot be read, it returns the previous keys
// and the error.
func (k *Keytab) read() (_ *keytab.Keytab, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	defer func() { k.unread.Store(new(err)) }()
	info, err := os.Stat(k.path)
	if err != nil || k.keys != nil && info.Size() == k.bytes && info.ModTime().Equal(k.time) {
		return k.keys, err
	}
	text, err := os.ReadFile(k.path)
	if err != nil {
		return k.keys, err
	}
	keys, err := parseKeytab(text)
	if err != nil {
		return k.keys, fmt.Errorf("%s %w", k.path, err)
	}
	own := keytab.New()
	for _, e := range keys.Entries {
		if e.Principal.Realm == k.realm && slices.Equal(e.Principal.Components, k.name.NameString) {
			own.Entries = append(own.Entries, e)
		}
	}
	if len(own.Entries) == 0 {
		return k.keys, fmt.Errorf("%s has no key for %s", k.path, k.Principal())
	}
	k.keys, k.bytes, k.time = own, info.Size(), info.ModTime()
	k.outdated.Store(nil)
	return own, nil
}

// decrypt decrypts a ticket with any of the keys. A key's version is only a hint, which tools such as ktpass get wrong; the ticket's
// checksum shows whether a key is right.
func (k *Keytab) decrypt(ticket *messages.Ticket) error {
	keys, unread := k.read()
	newest := 0
	for _, e := range slices.Backward(keys.Entries) {
		if e.Key.KeyType == ticket.EncPart.EType && ticket.Decrypt(e.Key) == nil {
			return nil
		}
		newest = max(newest, int(e.KVNO))
	}
	version := ticket.EncPart.KVNO
	switch {
	case unread != nil:
		return fmt.Errorf("%w: %w", sasl.ErrUndecided, unread)
	case version > newest:
		err := fmt.Errorf("a ticket needs key version %d, and the newest in %s is %d", version, k.path, newest)
		k.outdated.Store(&sighting{time.Now(), err})
		return fmt.Errorf("%w: %w", sasl.ErrUndecided, err)
	}
	return sasl.Refuse(
		"the ticket cannot be decrypted with the keys of %s: it needs version %d of type %d", k.path, version, ticket.EncPart.EType)
}

// State is like Keys.State, as of the last login.
func (k *Keytab) State() (usable bool, err error) {
	if s := k.outdated.Load(); s != nil && time.Since(s.at) < sightingLife {
		err = s.err
	}
	return true, cmp.Or(*k.unread.Load(), err)
}

// parseKeytab parses a keytab. It hides the library's errors, which contain the file's bytes and thus
// the keys.
func parseKeytab(text []byte) (keys *keytab.Keytab, err error) {
	defer func() {
		if recover() != nil {
			err = errNoKeytab
		}
	}()
	keys = keytab.New()
	if keys.Unmarshal(text) != nil {
		return nil, errNoKeytab
	}
	return keys, nil
}

var errNoKeytab = errors.New("is not a keytab, or is damaged")

// Replays is a replay cache: it remembers authenticators for as long as they could be replayed (RFC
// 4120, section 3.2.3). The zero value is ready to use.
type Replays struct {
	mu          sync.Mutex
	recent, old map[[32]byte]struct{}
	since       time.Time // when the generation in recent was started
}

// maxReplays is the capacity of each of the cache's two generations. A client with a valid ticket
// could fill the cache, and then replay only the evicted, older authenticators.
const maxReplays = 1 << 17

// add remembers an authenticator, and reports whether it is new.
func (r *Replays) add(authenticator []byte, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	// An authenticator is valid until its timestamp plus the skew, and the timestamp may be ahead by
	// the skew.
	if r.recent == nil || now.Sub(r.since) > 2*clockSkew || len(r.recent) >= maxReplays {
		r.old, r.recent, r.since = r.recent, make(map[[32]byte]struct{}), now
	}
	sum := sha256.Sum256(authenticator)
	_, old := r.old[sum]
	_, recent := r.recent[sum]
	r.recent[sum] = struct{}{}
	return !old && !recent
}
