package login

import (
	"strings"
	"sync"
	"time"

	"kserver/cluster/metadata"
	"kserver/security/sasl"
)

// tokens derives SCRAM credentials from delegation tokens. Deriving one takes thousands of hashes, so
// it is cached as long as the token exists.
type tokens struct {
	secret string // "" if tokens are disabled

	mu      sync.Mutex
	derived map[tokenKey]sasl.ScramCredential
}

type tokenKey struct {
	id        string
	mechanism sasl.ScramMechanism
}

// find returns the credential of a token that is valid at now.
func (t *tokens) find(
	image *metadata.MetadataImage, m sasl.ScramMechanism, id string, now time.Time,
) (c sasl.ScramCredential, owner sasl.Identity, ok bool) {
	token, exists := image.DelegationToken(id)
	if !exists || t.secret == "" || token.Expires <= now.UnixMilli() {
		return c, owner, false
	}
	_, name, _ := strings.Cut(token.Owner, ":")
	owner = sasl.Identity{User: name, Groups: token.Groups, Expires: time.UnixMilli(token.Expires)}
	return t.credential(image, tokenKey{id, m}), owner, true
}

func (t *tokens) credential(image *metadata.MetadataImage, key tokenKey) sasl.ScramCredential {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c, ok := t.derived[key]; ok {
		return c
	}
	c := newCredential(key.mechanism, sasl.TokenPassword(t.secret, key.id))
	for old := range t.derived {
		if _, exists := image.DelegationToken(old.id); !exists {
			delete(t.derived, old)
		}
	}
	if t.derived == nil {
		t.derived = make(map[tokenKey]sasl.ScramCredential)
	}
	t.derived[key] = c
	return c
}
