package agreement

import (
	"testing"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/internal/testkit"
	"kserver/security/acl"
)

// withClaims returns a cluster with an ACL for a group, and a broker for each claim. The claim "0.9.0" stands for a broker of that release.
func withClaims(t *testing.T, permission acl.Permission, claims ...string) *metadata.MetadataImage {
	records := []metadata.Record{&metadata.AccessControlEntryRecord{ID: acl.ID{1}, Rule: acl.Binding{
		Resource: acl.Topic, Name: "t", Pattern: acl.Literal, Principal: "Group:g", Host: "*", Operation: acl.Read, Permission: permission,
	}}}
	for id, claim := range claims {
		settings := map[string]string{configs.AuthorizerClass: authorizer}
		features := metadata.BrokerFeatures()
		if claim != "0.9.0" {
			settings[configs.GroupsClaim], features = claim, append(features, metadata.DeclareRelease("0.10.0")...)
		}
		features = append(features, metadata.DeclareDefaults(settings)...)
		records = append(records, &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: int32(id), Features: features}})
	}
	d := metadata.NewDelta(metadata.NewImage("c"))
	if err := d.ApplyAll(records); err != nil {
		t.Fatal(err)
	}
	return d.Image()
}

const authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// TestBrokerWithoutTheClaimOfGroups: it may be in a rolling change, unless it lets the members of a group escape a denial.
func TestBrokerWithoutTheClaimOfGroups(t *testing.T) {
	for permission, serious := range map[acl.Permission]bool{acl.Allow: false, acl.Deny: true} {
		for _, claim := range []string{"", "group", "0.9.0"} {
			found := Differences(withClaims(t, permission, "groups", "groups", claim))
			if len(found) != 1 || found[0].Node != 2 || found[0].Serious != serious {
				t.Errorf("with an ACL to %v, and the claim %q: %+v", permission, claim, found)
			}
		}
	}
	if found := Differences(withClaims(t, acl.Deny, "", "0.9.0")); len(found) > 0 {
		t.Errorf("during an upgrade without groups: %+v", found)
	}
}

func TestControllerWithoutTheClaimOfGroups(t *testing.T) {
	const module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
	for claim, problems := range map[string]int{"": 1, "group": 1, "groups": 0} {
		node, err := configs.ParseBroker(testkit.Pairs(configs.FlagSetting, []string{
			"process.roles", "controller", "node.id", "9", "controller.quorum.voters", "9@127.0.0.1:9093",
			configs.AuthorizerClass, authorizer, "sasl.jaas.config", module + ` required unsecuredLoginStringClaim_sub="x";`,
			"listeners", "CONTROLLER://127.0.0.1:9093", "listener.security.protocol.map", "CONTROLLER:SASL_PLAINTEXT",
			"sasl.enabled.mechanisms", "OAUTHBEARER", "sasl.mechanism.controller.protocol", "OAUTHBEARER", configs.GroupsClaim, claim,
		})...)
		if err != nil {
			t.Fatal(err)
		}
		if got := ControllerProblems(withClaims(t, acl.Deny, "groups"), node); len(got) != problems {
			t.Errorf("with the claim %q: %q", claim, got)
		}
		if got := ControllerProblems(withClaims(t, acl.Allow, "groups"), node); len(got) > 0 {
			t.Errorf("with the claim %q, and no denial: %q", claim, got)
		}
	}
}
