package agreement

import (
	"testing"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/security/acl"
)

// TestBrokerWithoutTheClaimOfGroups: it may be in a rolling change, unless it lets the members of a group escape a denial.
func TestBrokerWithoutTheClaimOfGroups(t *testing.T) {
	for permission, serious := range map[acl.Permission]bool{acl.Allow: false, acl.Deny: true} {
		records := []metadata.Record{&metadata.AccessControlEntryRecord{ID: acl.ID{1}, Rule: acl.Binding{
			Resource: acl.Topic, Name: "t", Pattern: acl.Literal, Principal: "Group:g", Host: "*", Operation: acl.Read, Permission: permission,
		}}}
		for id, claim := range []string{"groups", "groups", ""} {
			features := append(metadata.BrokerFeatures(), metadata.DeclareDefaults(map[string]string{configs.GroupsClaim: claim})...)
			records = append(records, &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: int32(id), Features: features}})
		}
		d := metadata.NewDelta(metadata.NewImage("c"))
		if err := d.ApplyAll(records); err != nil {
			t.Fatal(err)
		}
		if found := Differences(d.Image()); len(found) != 1 || found[0].Node != 2 || found[0].Serious != serious {
			t.Errorf("with an ACL to %v: %+v", permission, found)
		}
	}
}
