package metadata

import (
	"fmt"

	"kserver/protocol/flexible"
	"kserver/security/acl"
)

// AccessControlEntryRecord adds an ACL.
type AccessControlEntryRecord struct {
	ID   UUID
	Rule acl.Binding
}

func (r *AccessControlEntryRecord) kind() (recordType, int16) { return typeAccessControlEntry, 0 }

func (r *AccessControlEntryRecord) appendFields(dst []byte) []byte {
	dst = append(append(dst, r.ID[:]...), byte(r.Rule.Resource))
	dst = append(flexible.AppendString(dst, r.Rule.Name), byte(r.Rule.Pattern))
	dst = flexible.AppendString(flexible.AppendString(dst, r.Rule.Principal), r.Rule.Host)
	return flexible.NoTags(append(dst, byte(r.Rule.Operation), byte(r.Rule.Permission)))
}

func readAccessControlEntry(r *flexible.Reader, _ int16) Record {
	out := &AccessControlEntryRecord{ID: r.UUID()}
	out.Rule.Resource, out.Rule.Name = acl.Resource(r.Int8()), r.String()
	out.Rule.Pattern, out.Rule.Principal, out.Rule.Host = acl.Pattern(r.Int8()), r.String(), r.String()
	out.Rule.Operation, out.Rule.Permission = acl.Operation(r.Int8()), acl.Permission(r.Int8())
	r.Tags(nil)
	return out
}

func (r *AccessControlEntryRecord) apply(d *Delta, _ int64) error {
	d.Next.acls = d.Next.acls.With(r.ID, r.Rule)
	return nil
}

// RemoveAccessControlEntryRecord deletes an ACL.
type RemoveAccessControlEntryRecord struct{ ID UUID }

func (r *RemoveAccessControlEntryRecord) kind() (recordType, int16) {
	return typeRemoveAccessControlEntry, 0
}

func (r *RemoveAccessControlEntryRecord) appendFields(dst []byte) []byte {
	return flexible.NoTags(append(dst, r.ID[:]...))
}

func readRemoveAccessControlEntry(r *flexible.Reader, _ int16) Record {
	out := &RemoveAccessControlEntryRecord{ID: r.UUID()}
	r.Tags(nil)
	return out
}

func (r *RemoveAccessControlEntryRecord) apply(d *Delta, _ int64) (err error) {
	var ok bool
	if d.Next.acls, ok = d.Next.acls.Without(r.ID); !ok {
		return fmt.Errorf("%w: no ACL %s to remove", ErrInconsistent, r.ID)
	}
	return nil
}

// ACLs returns the cluster's ACLs.
func (m *MetadataImage) ACLs() *acl.Set { return &m.acls }

// appendACLs appends the records that turn the ACLs of one image into those of the other.
func appendACLs(out []Record, from, to *MetadataImage) []Record {
	for id, rule := range from.acls.All() {
		if same, ok := to.acls.Get(id); !ok || same != *rule {
			out = append(out, &RemoveAccessControlEntryRecord{id})
		}
	}
	for id, rule := range to.acls.All() {
		if same, ok := from.acls.Get(id); !ok || same != *rule {
			out = append(out, &AccessControlEntryRecord{id, *rule})
		}
	}
	return out
}
