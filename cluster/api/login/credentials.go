package login

import (
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/security/sasl"
)

// credentials looks up SCRAM credentials in the metadata. It implements sasl.Credentials.
type credentials struct {
	image  func() *metadata.MetadataImage
	now    func() time.Time
	tokens *tokens
	// own is the username in the node's JAAS configuration, or "". Its configured password works while
	// the metadata has no credential for that user.
	own           string
	ownCredential sasl.ScramCredential
	// matchesOwn reports whether a stored credential has the configured password.
	matchesOwn func(*metadata.ScramCredential) bool
	preferOwn  func() bool // see Config.PreferOwn
	// initial is Config.InitialUsers.
	initial func() []metadata.ScramCredential
}

// HashOnce returns a function that returns the credentials of users. The passwords are hashed at the
// first call, which a node of an existing cluster never makes.
func HashOnce(users []configs.ScramUser) func() []metadata.ScramCredential {
	return sync.OnceValue(func() (out []metadata.ScramCredential) {
		for _, u := range users {
			c, err := u.Credential()
			if err != nil {
				panic("login: " + err.Error()) // only for an invalid key length
			}
			out = append(out, metadata.ScramCredential{
				User: u.Name, Mechanism: int8(u.Mechanism),
				Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: int32(c.Iterations),
			})
		}
		return out
	})
}

// newCredentials returns the lookup for a mechanism, which also knows own, the user from the node's
// configuration.
func newCredentials(m sasl.ScramMechanism, own configs.Credential, l *Logins) credentials {
	c := credentials{image: l.image, now: l.now, tokens: &l.tokens, preferOwn: l.preferOwn}
	if own.User != "" && own.Password != "" {
		c.own, c.ownCredential = own.User, newCredential(m, own.Password)
		var matched atomic.Pointer[metadata.ScramCredential] // hashing is slow
		c.matchesOwn = func(stored *metadata.ScramCredential) bool {
			if stored != matched.Load() && m.Matches(own.Password, credential(stored)) {
				matched.Store(stored)
			}
			return stored == matched.Load()
		}
	}
	return c
}

func newCredential(m sasl.ScramMechanism, password string) sasl.ScramCredential {
	c, err := m.NewCredential(password, sasl.MinIterations)
	if err != nil {
		panic("login: " + err.Error()) // only for an invalid key length
	}
	return c
}

// User implements sasl.Credentials.
func (c credentials) User(m sasl.ScramMechanism, name string) (sasl.ScramCredential, bool) {
	image := c.image()
	if name == c.own && (!image.HasScramUser(name) || c.preferOwn != nil && c.preferOwn()) {
		return c.ownCredential, true
	}
	if found, ok := image.ScramCredential(name, int8(m)); ok {
		return credential(found), true
	}
	// There is no metadata yet: the controllers must log in before they can write the first records.
	if c.initial != nil && len(image.Features()) == 0 {
		for _, user := range c.initial() {
			if user.User == name && user.Mechanism == int8(m) {
				return credential(&user), true
			}
		}
	}
	return decoy(image, m, name), false
}

// isConfigured reports whether a login as the named user needs the password in the node's settings.
func (c credentials) isConfigured(m sasl.ScramMechanism, name string) bool {
	if name != c.own {
		return false
	}
	stored, found := c.image().ScramCredential(name, int8(m))
	return !found || c.matchesOwn(stored)
}

// Token implements sasl.Credentials.
func (c credentials) Token(m sasl.ScramMechanism, id string) (found sasl.ScramCredential, owner sasl.Identity, ok bool) {
	image := c.image()
	found, owner, ok = c.tokens.find(image, m, id, c.now())
	if !ok {
		found = decoy(image, m, id)
	}
	return found, owner, ok
}

func credential(c *metadata.ScramCredential) sasl.ScramCredential {
	return sasl.ScramCredential{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: int(c.Iterations)}
}

// decoy returns a fake credential for an unknown user or token. It is modeled on the first stored
// credential, so all brokers return the same decoy.
func decoy(image *metadata.MetadataImage, m sasl.ScramMechanism, name string) sasl.ScramCredential {
	model := sasl.ScramCredential{StoredKey: []byte(image.ClusterID)}
	if all := image.ScramCredentials(); len(all) > 0 {
		model = credential(all[0])
	}
	return m.Decoy(model, name)
}
