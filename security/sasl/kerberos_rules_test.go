package sasl

import (
	"strings"
	"testing"
)

// TestKerberosRules expects the users that Kafka 4.3.1 derives from the same names in realm R; ""
// means no user.
func TestKerberosRules(t *testing.T) {
	const foreign = "RULE:[1:$1@$0](.*@S)s/@.*//,DEFAULT"
	for _, c := range []struct{ rules, name, want string }{
		{"DEFAULT", "alice@R", "alice"},
		{"DEFAULT", "kafka/h.example@R", "kafka"},
		{"DEFAULT", "alice@S", ""},
		{"DEFAULT", "a/b/c@R", ""},
		{"DEFAULT", "@R", ""},
		{foreign, "bob@S", "bob"},
		{foreign, "bob@R", "bob"},
		{foreign, "bob@T", ""},
		{"RULE:[2:$1]", "kafka/h@S", "kafka"},
		{"RULE:[2:$1]", "kafka@S", ""},
		{"RULE:[2:$1.$2](kafka[.].*)s/[.]example$//U", "kafka/h.example@S", "KAFKA.H"},
		{"RULE:[2:$1$2$0]/L", "A/B@S", "abs"},
		{"RULE:[1:$1]s/a/b/g", "banana@R", "bbnbnb"},
		{"RULE:[1:$1]s/a/b/", "banana@R", "bbnana"},
		{"RULE:[1:$1]s/q/r/", "alice@R", "alice"},
		{`RULE:[1:$1]s/(b)(.)/$2$1\$/g/L`, "BaBa-ba@R", "baba-ab$"},
		{"RULE:[1:$1]s/(a)/$12/", "banana@R", "ba2nana"},
		{"RULE:[1:$1@$0],DEFAULT", "alice@R", ""}, // the first matching rule gives no valid user name
		{"RULE:[1:x$1](x)", "alice@R", ""},
		{"RULE:[1:$1]()", "alice@R", ""},
		{"RULE:[1:$1](ALICE)/L", "ALICE@R", "alice"},
		{"RULE:[1:]", "alice@R", ""},
	} {
		rules, err := ParseKerberosRules(strings.Split(c.rules, ","), "R")
		if err != nil {
			t.Errorf("%s: %v", c.rules, err)
			continue
		}
		name, realm, _ := strings.Cut(c.name, "@")
		if got, err := rules.User(strings.Split(name, "/"), realm); got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%s makes %q of %s, want %q: %v", c.rules, got, c.name, c.want, err)
		}
	}
	for rule, want := range map[string]string{
		"default":                 "is not a rule",
		"RULE:[1:$1]x":            "is not a rule",
		"RULE:[:$1]":              "valid component count",
		"RULE:[1:$2]":             "uses $2 in its format, but only $0 to $1 exist",
		"RULE:[1:$]":              "uses $ in its format",
		"RULE:[1:$1]((?=a)":       "unsupported",
		"RULE:[1:$1]([a)":         "missing closing",
		"RULE:[1:$1]s/*/x/":       "missing argument",
		"RULE:[1:$1]s/.*/x/g":     "combines the flag g",
		"RULE:[1:$1]s/(a)/$2/":    "does not refer to an existing group",
		"RULE:[1:$1]s/(a)/${nm}/": "does not refer to an existing group",
	} {
		if _, err := ParseKerberosRules([]string{rule}, "R"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", rule, err, want)
		}
	}
}
