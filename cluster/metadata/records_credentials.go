package metadata

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"kserver/protocol/flexible"
)

// UserScramCredentialRecord sets a credential.
type UserScramCredentialRecord struct{ ScramCredential }

func (r *UserScramCredentialRecord) kind() (recordType, int16) { return typeScramCredential, 0 }

func (r *UserScramCredentialRecord) appendFields(dst []byte) []byte {
	dst = append(flexible.AppendString(dst, r.User), byte(r.Mechanism))
	dst = flexible.AppendBytes(flexible.AppendBytes(flexible.AppendBytes(dst, r.Salt), r.StoredKey), r.ServerKey)
	return flexible.NoTags(flexible.AppendInt32(dst, r.Iterations))
}

func readScramCredential(r *flexible.Reader, _ int16) Record {
	out := &UserScramCredentialRecord{ScramCredential{
		User: r.String(), Mechanism: r.Int8(), Salt: bytes.Clone(r.Bytes()), StoredKey: bytes.Clone(r.Bytes()), ServerKey: bytes.Clone(r.Bytes()),
		Iterations: r.Int32(),
	}}
	r.Tags(nil)
	return out
}

func (r *UserScramCredentialRecord) apply(d *Delta, _ int64) error {
	if old, ok := d.Next.ScramCredential(r.User, r.Mechanism); ok && !reflect.DeepEqual(*old, r.ScramCredential) {
		d.removedLogins = append(d.removedLogins, Login{Name: r.User})
	}
	d.Next.scram = withItem(d.credentials(), &r.ScramCredential, compareCredentials)
	return nil
}

// RemoveUserScramCredentialRecord deletes a credential.
type RemoveUserScramCredentialRecord struct {
	User      string
	Mechanism int8
}

func (r *RemoveUserScramCredentialRecord) kind() (recordType, int16) {
	return typeRemoveScramCredential, 0
}

func (r *RemoveUserScramCredentialRecord) appendFields(dst []byte) []byte {
	return flexible.NoTags(append(flexible.AppendString(dst, r.User), byte(r.Mechanism)))
}

func readRemoveScramCredential(r *flexible.Reader, _ int16) Record {
	out := &RemoveUserScramCredentialRecord{User: r.String(), Mechanism: r.Int8()}
	r.Tags(nil)
	return out
}

func (r *RemoveUserScramCredentialRecord) apply(d *Delta, _ int64) error {
	if _, ok := d.Next.ScramCredential(r.User, r.Mechanism); !ok {
		return fmt.Errorf("%w: user %q has no credential for the SCRAM mechanism %d", ErrInconsistent, r.User, r.Mechanism)
	}
	d.Next.scram = withoutItem(d.credentials(), &ScramCredential{User: r.User, Mechanism: r.Mechanism}, compareCredentials)
	d.removedLogins = append(d.removedLogins, Login{Name: r.User})
	return nil
}

// DelegationTokenRecord creates a token, or changes its expiry time.
type DelegationTokenRecord struct{ DelegationToken }

func (r *DelegationTokenRecord) kind() (recordType, int16) { return typeDelegationToken, 0 }

func (r *DelegationTokenRecord) appendFields(dst []byte) []byte {
	dst = flexible.AppendStrings(flexible.AppendString(flexible.AppendString(dst, r.Owner), r.Requester), r.Renewers)
	dst = flexible.AppendInt64(flexible.AppendInt64(flexible.AppendInt64(dst, r.Issued), r.Max), r.Expires)
	var tags flexible.TagWriter
	if len(r.Groups) > 0 {
		tags.Add(tokenGroupsTag, flexible.AppendStrings(nil, r.Groups))
	}
	return tags.AppendTo(flexible.AppendString(dst, r.ID))
}

// tokenGroupsTag is the tagged field of DelegationToken.Groups. Kafka skips it.
const tokenGroupsTag = 10_000

func readDelegationToken(r *flexible.Reader, _ int16) Record {
	out := &DelegationTokenRecord{DelegationToken{
		Owner: r.String(), Requester: r.String(), Renewers: r.Strings(), Issued: r.Int64(), Max: r.Int64(), Expires: r.Int64(), ID: r.String(),
	}}
	r.Tags(func(tag uint64, f *flexible.Reader) bool {
		if tag == tokenGroupsTag {
			out.Groups = f.Strings()
		}
		return tag == tokenGroupsTag
	})
	return out
}

func (r *DelegationTokenRecord) apply(d *Delta, _ int64) error {
	if old, ok := d.Next.DelegationToken(r.ID); ok && r.Expires < old.Expires {
		d.removedLogins = append(d.removedLogins, Login{Name: r.ID, Token: true})
	}
	d.Next.tokens = withItem(d.tokens(), &r.DelegationToken, compareTokens)
	return nil
}

// RemoveDelegationTokenRecord deletes a token.
type RemoveDelegationTokenRecord struct{ ID string }

func (r *RemoveDelegationTokenRecord) kind() (recordType, int16) { return typeRemoveDelegationToken, 0 }

func (r *RemoveDelegationTokenRecord) appendFields(dst []byte) []byte {
	return flexible.NoTags(flexible.AppendString(dst, r.ID))
}

func readRemoveDelegationToken(r *flexible.Reader, _ int16) Record {
	out := &RemoveDelegationTokenRecord{ID: r.String()}
	r.Tags(nil)
	return out
}

func (r *RemoveDelegationTokenRecord) apply(d *Delta, _ int64) error {
	d.Next.tokens = withoutItem(d.tokens(), &DelegationToken{ID: r.ID}, compareTokens)
	d.removedLogins = append(d.removedLogins, Login{Name: r.ID, Token: true})
	return nil
}

// HasScramUser reports whether a user has a password for any mechanism.
func (m *MetadataImage) HasScramUser(user string) bool {
	_, found := slices.BinarySearchFunc(m.scram, user, func(c *ScramCredential, user string) int { return strings.Compare(c.User, user) })
	return found
}

// Login names a SCRAM user, or a delegation token by its id.
type Login struct {
	Name  string
	Token bool
}

// RemovedLogins returns the users that have lost a password, also to a new one, and the tokens that were removed or expire earlier.
func (d *Delta) RemovedLogins() []Login { return d.removedLogins }

// appendLogins appends the records that turn the credentials and tokens of one image into those of the other.
func appendLogins(out []Record, from, to *MetadataImage) []Record {
	for _, c := range from.scram {
		if _, ok := to.ScramCredential(c.User, c.Mechanism); !ok {
			out = append(out, &RemoveUserScramCredentialRecord{User: c.User, Mechanism: c.Mechanism})
		}
	}
	for _, c := range to.scram {
		if old, ok := from.ScramCredential(c.User, c.Mechanism); !ok || !reflect.DeepEqual(old, c) {
			out = append(out, &UserScramCredentialRecord{*c})
		}
	}
	for _, t := range from.tokens {
		if _, ok := to.DelegationToken(t.ID); !ok {
			out = append(out, &RemoveDelegationTokenRecord{ID: t.ID})
		}
	}
	for _, t := range to.tokens {
		if old, ok := from.DelegationToken(t.ID); !ok || !reflect.DeepEqual(old, t) {
			out = append(out, &DelegationTokenRecord{*t})
		}
	}
	return out
}
