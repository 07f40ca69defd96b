package sasl

import (
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestGroupsClaim(t *testing.T) {
	const overage = `"_claim_names": {"groups": "src1"}, "_claim_sources": {"src1": {"endpoint": "https://example.org"}}`
	for _, c := range []struct {
		path, claims string
		groups       []string
		refusal      string
	}{
		{"", `"groups": ["a"]`, nil, ""},
		{"", overage, nil, ""},
		{"groups", `"other": ["a"]`, nil, ""},
		{"groups", `"groups": null`, nil, ""},
		{"groups", `"groups": []`, nil, ""},
		{"groups", `"groups": ""`, nil, ""},
		{"groups", `"groups": "/shop"`, []string{"/shop"}, ""},
		{"groups", `"groups": ["CN=a,OU=b", "x:y", " <b> "]`, []string{"CN=a,OU=b", "x:y", " <b> "}, ""},
		{"realm_access.roles", `"realm_access": {"roles": ["a"]}, "roles": ["b"]`, []string{"a"}, ""},
		{"realm_access.roles", `"realm_access": null`, nil, ""},
		{"resource_access.my.app.roles", `"resource_access": {"my": {}, "my.app": {"roles": ["a"]}}`, []string{"a"}, ""},
		{"https://example.org/groups", `"https://example.org/groups": ["a"]`, []string{"a"}, ""},
		{"roles", `"roles": ["a"], ` + overage, []string{"a"}, ""},
		{"groups", `"_claim_names": {"address": "src1"}`, nil, ""},

		{"groups", `"groups": "a,b"`, nil, "one group or several"},
		{"groups", `"groups": "a b"`, nil, "one group or several"},
		{"groups", `"groups": "[\"a\"]"`, nil, "one group or several"},
		{"groups", `"groups": ["a", 1]`, nil, "not a list of strings"},
		{"groups", `"groups": ["a", null]`, nil, "not a list of strings"},
		{"groups", `"groups": [["a"]]`, nil, "not a list of strings"},
		{"groups", `"groups": {"a": true}`, nil, "not a list of strings"},
		{"groups", `"groups": ["` + strings.Repeat("a", maxGroupsBytes) + `"]`, nil, "more than the limit"},
		{"realm_access.roles", `"realm_access": ["a"]`, nil, "not an object"},
		{"a.b", `"a": {"b": ["x"]}, "a.b": ["y"]`, nil, "twice"},
		{"groups", overage, nil, "longer list"},
		{"groups", `"groups": ["a"], ` + overage, nil, "longer list"},
		{"roles", overage, nil, "longer list"},
		{"groups", `"hasgroups": true`, nil, "longer list"},
		{"groups", `"_claim_names": "groups"`, nil, "longer list"},
	} {
		encode := base64.RawURLEncoding.EncodeToString
		token := encode([]byte(`{"alg":"none"}`)) + "." + encode([]byte(`{"sub": "ann", "exp": 99999999999, `+c.claims+`}`)) + "."
		who, err := NewUnsecuredVerifier(OAuthConfig{GroupsClaim: c.path}).Verify(token)
		told := ""
		if err != nil {
			told = DescribeTokenError([]byte(invalidToken(err)))
		}
		if !slices.Equal(who.Groups, c.groups) || (err == nil) != (c.refusal == "") || !strings.Contains(told, c.refusal) {
			t.Errorf("%s in %.100s: %q, %v", c.path, c.claims, who.Groups, err)
		}
	}
	if told := invalidToken(errors.New("the signature is wrong")); told != `{"status":"invalid_token"}` {
		t.Errorf("a stranger learns %s", told)
	}
}
