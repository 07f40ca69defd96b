package link

import (
	"testing"

	"kserver/security/acl"
)

func TestWhatAnUntranslatableDenialMayNarrow(t *testing.T) {
	on := func(user, topic string) *acl.Binding {
		return &acl.Binding{Resource: acl.Topic, Pattern: acl.Literal, Name: topic, Principal: "User:" + user}
	}
	prefix := on("ann", "p")
	prefix.Pattern = acl.Prefixed
	for _, name := range []string{"pii-(eu", `pii-\S+`, "piis?-eu", "pii-.{2}", "pii-.*", "pii-*"} {
		denial := on("ann", name)
		if untranslatable(denial, false) == "" {
			t.Errorf("%s counts as a name", name)
		}
		for allowed, want := range map[*acl.Binding]bool{
			on("ann", "pii-eu"): true, on("*", "*"): true, prefix: true, on("ann", "orders"): false, on("bob", "pii-eu"): false,
		} {
			if mayNarrow(denial, allowed) != want {
				t.Errorf("%s narrows %v: %t", name, allowed, !want)
			}
		}
	}
	if !mayNarrow(on("guest(.*)", "orders"), on("bob", "orders")) {
		t.Error("a pattern of users narrows nothing")
	}
	if !mayNarrow(on("ann", "us)-pii"), on("ann", "eu-pii")) {
		t.Error("a part of an alternation narrows only its own names")
	}
	for _, plain := range []*acl.Binding{on(`CN=*.example.com,O=A (US)\, Inc.`, "a.b_c-d"), on(`CORP\dave`, "*")} {
		if reason := untranslatable(plain, false); reason != "" {
			t.Errorf("%v: %s", plain, reason)
		}
	}
}

func TestACLsOfGroups(t *testing.T) {
	forGroup := &acl.Binding{Resource: acl.Topic, Pattern: acl.Literal, Name: "pii-eu", Principal: "Group:shop"}
	if untranslatable(forGroup, true) != "" || untranslatable(forGroup, false) == "" {
		t.Error("an ACL for a group must count exactly if clients have groups here")
	}
	if !mayNarrow(&acl.Binding{Resource: acl.Topic, Pattern: acl.Literal, Name: "pii-.*", Principal: "User:ann"}, forGroup) {
		t.Error("a user may be in any group")
	}
}
