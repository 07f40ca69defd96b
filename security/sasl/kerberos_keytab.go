package sasl

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Keytab is a file with a service's keys, which are used to decrypt the tickets of its clients. The
// file is reloaded when it changes.
type Keytab struct {
	path  string
	name  types.PrincipalName
	realm string

	mu    sync.Mutex
	keys  *keytab.Keytab
	bytes int64 // file size at the last read
	time  time.Time
}

// OpenKeytab reads a keytab, which must contain a key for the principal, such as
// kafka/host.example.org@EXAMPLE.ORG. A principal without a realm gets the DefaultRealm of conf.
func OpenKeytab(path, principal, conf string) (*Keytab, error) {
	k := &Keytab{path: strings.TrimPrefix(path, "FILE:")}
	k.name, k.realm = types.ParseSPNString(principal)
	k.realm = cmp.Or(k.realm, DefaultRealm(conf))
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

// read returns the current keys of the file. If the file cannot be read, it returns the previous keys
// and the error.
func (k *Keytab) read() (*keytab.Keytab, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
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
	for _, e := range keys.Entries {
		if e.Principal.Realm == k.realm && slices.Equal(e.Principal.Components, k.name.NameString) {
			k.keys, k.bytes, k.time = keys, info.Size(), info.ModTime()
			return keys, nil
		}
	}
	return k.keys, fmt.Errorf("%s has no key for %s", k.path, k.Principal())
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

// DefaultRealm returns the default_realm of krb5.conf, or "" if there is none. conf is the path of
// that file; if it is "", KRB5_CONFIG or /etc/krb5.conf is used.
func DefaultRealm(conf string) string {
	c, _ := config.Load(krb5Conf(conf)) // an error may concern only a line that is irrelevant here
	if c == nil {
		return ""
	}
	return c.LibDefaults.DefaultRealm
}
