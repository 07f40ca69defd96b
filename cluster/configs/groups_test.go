package configs

import (
	"slices"
	"strings"
	"testing"
)

func TestGroupsClaim(t *testing.T) {
	const onA = "listener.name.a.oauthbearer."
	for _, c := range []struct {
		settings                []string
		shared, problem, notice string
	}{
		{settings: nil},
		{settings: []string{GroupsClaim, "realm_access.roles"}, shared: "realm_access.roles"},
		{settings: []string{GroupsClaim, "$.groups"}, problem: "names joined by dots"},
		{settings: []string{GroupsClaim, "groups,roles"}, problem: "names joined by dots"},
		{settings: []string{onA + GroupsClaim, "groups"}, problem: "differs between the listeners A and B"},
		{settings: []string{onA + GroupsClaim, "groups", onA + "sasl.oauthbearer.expected.issuer", "https://b.example"}, shared: ",groups"},
		{settings: []string{"super.users", "Group:platform"}, notice: "super.users names a group"},
	} {
		b, err := parsePairs(append([]string{
			"listeners", "A://127.0.0.1:9092,B://127.0.0.1:9094", "inter.broker.listener.name", "A", AuthorizerClass, standardAuthorizer,
			"listener.security.protocol.map", "A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
			"sasl.enabled.mechanisms", "OAUTHBEARER",
			keysURLKey, "https://login.example/keys", "sasl.oauthbearer.expected.issuer", "https://login.example",
		}, c.settings...)...)
		if (err != nil) != (c.problem != "") || (err != nil && !strings.Contains(err.Error(), c.problem)) {
			t.Errorf("%q: %v", c.settings, err)
		}
		if err != nil {
			continue
		}
		noticed := slices.ContainsFunc(b.Notices, func(n string) bool { return strings.Contains(n, "names a group") })
		if shared, declared := b.SharedSettings()[GroupsClaim]; !declared || shared != c.shared || noticed != (c.notice != "") {
			t.Errorf("%q: shares %q, notices %q", c.settings, shared, b.Notices)
		}
	}
}
