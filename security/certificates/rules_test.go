package certificates

import (
	"strings"
	"testing"
)

// TestRules compares principals with those that Kafka 4.3.1 derives from the same names (SslPrincipalMapper).
func TestRules(t *testing.T) {
	names := []string{"CN=Duke,OU=ServiceUsers,O=Org,C=US", `CN=duke@x.org,OU=Eng/Ops,L=A\, B`, "OU=x"}
	const none = "(no rule)"
	for _, c := range []struct{ rules, first, second, third string }{
		{"DEFAULT", names[0], names[1], names[2]},
		{"", none, none, none},
		{"  ,DEFAULT", names[0], names[1], names[2]},
		{"RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/", "Duke", none, none},
		{"RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L,DEFAULT", "duke", names[1], names[2]},
		{"RULE:^CN=([^,]+),.*$/$1@$2/U , RULE:.*/other/", "DUKE@$2", "DUKE@X.ORG@$2", "otherother"},
		{`RULE:^.*,OU=(.*?)\/(.*?),.*$/$1-$2\/x/L`, none, "eng-ops/x", none},
		{`RULE:CN=(\w+)/$1/`, none, none, none},
		{`RULE:^(.*)$/$1x$12\$1/`, names[0] + "x" + names[0] + "2$1", names[1] + "x" + names[1] + "2$1", "OU=xxOU=x2$1"},
		{"RULE:^.*$/user $0/", "user " + names[0], "user " + names[1], "user OU=x"},
		{"RULE:^cn=.*$/a/", none, none, none},
		{"RULE:^.*$//", "", "", ""},
		{"RULE:^OU=(?<n>.*)$/${n}/,DEFAULT", names[0], names[1], "x"},
	} {
		rules, err := ParseRules(c.rules)
		if err != nil {
			t.Errorf("%s: %v", c.rules, err)
			continue
		}
		for i, want := range []string{c.first, c.second, c.third} {
			got, ok := rules.User(names[i])
			if !ok {
				got = none
			}
			if got != want {
				t.Errorf("%s makes %q of %s, want %q", c.rules, got, names[i], want)
			}
		}
	}
}

// TestWrongRules checks that mapping rules that Kafka rejects are rejected.
func TestWrongRules(t *testing.T) {
	for rules, want := range map[string]string{
		"DEFAULT,FOO": `"FOO" is not a rule`, "RULE:a/b": "too few slashes", "RULE:a/b/X": `"X" after a rule`, "RULE:(/b/": "invalid pattern in",
		"DEFAULTx": `"x" after a rule`, "RULE:a/$1/L RULE:.*/b/": "separate rules by commas",
	} {
		if _, err := ParseRules(rules); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", rules, err, want)
		}
	}
}
