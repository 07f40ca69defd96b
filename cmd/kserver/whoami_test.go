package main

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/configs"
)

// tokenWith returns an unsigned token with this claim of groups.
func tokenWith(name string, groups any) string {
	claims, _ := json.Marshal(map[string]any{"sub": name, "exp": time.Now().Add(time.Hour).Unix(), "groups": groups})
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"none"}`)) + "." + encode(claims) + "."
}

// holderOf returns a user of the commands who logs in to the first listener with a token.
func (s *site) holderOf(token string) user {
	u := user{t: s.t}
	_, address, _ := strings.Cut(s.broker.Listening()[0], "://")
	u.environ = []string{cli.EnvFile + "=" + u.file("bootstrap.servers="+address+"\nsecurity.protocol=SASL_PLAINTEXT\n"+
		"sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=file://"+u.file(token))}
	return u
}

func startSiteWithGroups(t *testing.T) *site {
	s := startSite(t, append(withPasswords, configs.GroupsClaim, "groups", "super.users", "User:admin;Group:platform")...)
	admin := s.holderOf(tokenWith("pat", []string{"platform"}))
	admin.run(exitOK, words("acl add --user Group:shop --topic shop- --prefixed read write")...)
	admin.run(exitOK, words("acl add --user Group:CN=guests,O=x --topic shop-carts --deny write")...)
	return s
}

func TestWhoami(t *testing.T) {
	t.Parallel()
	s := startSiteWithGroups(t)
	ann := s.holderOf(tokenWith("ann", []string{"shop", "CN=guests,O=x", "\x1b[2J"}))
	ann.prints(`User:ann at 127.0.0.1, logged in with OAUTHBEARER
Group:\x1b[2J
Group:CN=guests,O=x
Group:shop

OPERATION  RESULT   REASON
read       allowed  allow Group:shop read on topic shop- (prefixed)
write      denied   deny Group:CN=guests,O=x write on topic shop-carts
delete     denied   no ACL allows it
`, words("whoami --topic shop-carts read write delete")...)
	ann.contains(exitOK, "whoami --cluster -o json", `"principal": "User:ann"`, `"operation": "cluster_action", "allowed": false`)
	ann.fails(client.ExitUsage, "give one of --topic", "whoami", "read")
	ann.fails(client.ExitUsage, "not an operation of this resource", words("whoami --group g write")...)
	s.holderOf(tokenWith("job", nil)).contains(exitOK, "whoami", "no groups")
	s.holderOf(tokenWith("pat", "platform")).contains(exitOK, "whoami --topic t delete", "allowed super.users has Group:platform")
	code, _, stderr := s.holderOf(tokenWith("eve", 7)).execute("whoami")
	if code == exitOK || !strings.Contains(stderr, "is not a list of strings") {
		t.Errorf("with a malformed claim: exit code %d, %s", code, stderr)
	}
}

func TestGroupsInTheRegistryAndTheAuditLog(t *testing.T) {
	t.Parallel()
	s := startSiteWithGroups(t)
	web := webClient(t, "127.0.0.1", nil)
	s.register(web, http.StatusOK, "Bearer "+tokenWith("ann", []string{"shop"}), "shop-carts-value")
	s.register(web, http.StatusForbidden, "Bearer "+tokenWith("ann", nil), "shop-carts-value")
	s.register(web, http.StatusForbidden, "Bearer "+tokenWith("ann", []string{"shop", "CN=guests,O=x"}), "shop-carts-value")
	for token, reason := range map[string]string{
		tokenWith("ann", "shop,guests"): "one group or several", tokenWith("admin", nil): "with a password",
	} {
		text, _ := s.ask(web, http.StatusUnauthorized, "GET", s.registry+"/subjects", "", "Authorization", "Bearer "+token)
		if !strings.Contains(text, reason) {
			t.Errorf("the registry does not say %q: %s", reason, text)
		}
	}
	s.audited(`"event":"login","principal":"User:pat","groups":\["platform"\]`,
		`"event":"change","principal":"User:pat","groups":\["platform"\].*"CreateACLs"`,
		`"event":"change","principal":"User:ann","groups":\["shop"\].*"REGISTRY"`,
		`"event":"refusal","principal":"User:ann","groups":\["CN=guests,O=x","shop"\].*"REGISTRY"`)
}
