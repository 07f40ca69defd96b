package metadata

import (
	"cmp"
	"slices"
	"strings"
)

// ScramCredential is a user's stored credential for one SCRAM mechanism. It is immutable: a change replaces it.
type ScramCredential struct {
	User                       string
	Mechanism                  int8 // 1 is SCRAM-SHA-256, 2 SCRAM-SHA-512
	Salt, StoredKey, ServerKey []byte
	Iterations                 int32
}

// ScramCredentials are sorted by user, then by mechanism.
func (m *MetadataImage) ScramCredentials() []*ScramCredential { return m.scram }

// ScramCredential finds a user's credential for a mechanism.
func (m *MetadataImage) ScramCredential(user string, mechanism int8) (*ScramCredential, bool) {
	return find(m.scram, &ScramCredential{User: user, Mechanism: mechanism}, compareCredentials)
}

func compareCredentials(a, b *ScramCredential) int {
	return cmp.Or(strings.Compare(a.User, b.User), cmp.Compare(a.Mechanism, b.Mechanism))
}

// DelegationToken is a token that clients use to authenticate instead of a password. It is immutable:
// a change replaces it. Times are Unix milliseconds.
type DelegationToken struct {
	ID string
	// Owner is the principal that the token authenticates as, and Requester the principal that created
	// it. These and Renewers have the form Type:Name.
	Owner, Requester string
	Renewers         []string
	// Groups are those that the owner's OAuth token named. Max is then no later than that token's end.
	Groups []string
	Issued int64
	// Expires is the expiry time. Renewals can extend it up to Max.
	Expires, Max int64
}

// DelegationTokens are sorted by id.
func (m *MetadataImage) DelegationTokens() []*DelegationToken { return m.tokens }

// DelegationToken finds a token.
func (m *MetadataImage) DelegationToken(id string) (*DelegationToken, bool) {
	return find(m.tokens, &DelegationToken{ID: id}, compareTokens)
}

func compareTokens(a, b *DelegationToken) int { return strings.Compare(a.ID, b.ID) }

// find searches a sorted list for an item that compares equal to the argument like.
func find[T any](list []*T, like *T, compare func(a, b *T) int) (*T, bool) {
	if at, ok := slices.BinarySearchFunc(list, like, compare); ok {
		return list[at], true
	}
	return nil, false
}

// withItem inserts an item into a sorted list, replacing any item that compares equal. It modifies the
// list in place.
func withItem[T any](list []*T, item *T, compare func(a, b *T) int) []*T {
	at, found := slices.BinarySearchFunc(list, item, compare)
	if found {
		list[at] = item
		return list
	}
	return slices.Insert(list, at, item)
}

// withoutItem removes from a sorted list the item that compares equal to the argument like. It
// modifies the list in place.
func withoutItem[T any](list []*T, like *T, compare func(a, b *T) int) []*T {
	if at, found := slices.BinarySearchFunc(list, like, compare); found {
		return slices.Delete(list, at, at+1)
	}
	return list
}

// credentials returns the SCRAM credentials as a list that the delta may change.
func (d *Delta) credentials() []*ScramCredential {
	if !d.owns.scram {
		d.owns.scram, d.Next.scram = true, slices.Clone(d.Next.scram)
	}
	return d.Next.scram
}

// tokens returns the delegation tokens as a list that the delta may change.
func (d *Delta) tokens() []*DelegationToken {
	if !d.owns.tokens {
		d.owns.tokens, d.Next.tokens = true, slices.Clone(d.Next.tokens)
	}
	return d.Next.tokens
}
