package sasl

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestJAAS(t *testing.T) {
	for text, want := range map[string]JAAS{
		`org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="a;b=c" user_admin='a;b=c' user_alice="al\"ice\041";`: {
			Plain, map[string]string{"username": "admin", "password": "a;b=c", "user_admin": "a;b=c", "user_alice": `al"ice!`},
		},
		"org.apache.kafka.common.security.scram.ScramLoginModule REQUIRED // users are in the metadata\n /* none here */ ;": {Scram, map[string]string{}},
		"com.sun.security.auth.module.Krb5LoginModule required\n\tuseKeyTab=true keyTab=\"/etc/kafka.keytab\"\n\tprincipal=\"kafka/h@R\" ;": {
			GSSAPI, map[string]string{"useKeyTab": "true", "keyTab": "/etc/kafka.keytab", "principal": "kafka/h@R"},
		},
		`org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="x";`: {
			OAuthBearer, map[string]string{"unsecuredLoginStringClaim_sub": "x"},
		},
	} {
		got, err := ParseJAAS(text)
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%s: %v\n%s", text, err, diff)
		}
	}
	j, _ := ParseJAAS(`org.apache.kafka.common.security.plain.PlainLoginModule required username=u password=p user_a=1 user_b-c="2";`)
	if diff := cmp.Diff(map[string]string{"a": "1", "b-c": "2"}, j.Users()); diff != "" {
		t.Error(diff)
	}
}

func TestWrongJAAS(t *testing.T) {
	const module = "org.apache.kafka.common.security.plain.PlainLoginModule"
	for text, want := range map[string]string{
		"":                                             "names no login module",
		"com.example.Login required;":                  "does not start with one of the login modules com.sun.",
		module + ";":                                   `has no "required"`,
		module + ` username="u" password="s3";`:        `has no "required"`,
		module + ` required username="u"`:              "does not end with a semicolon",
		module + ` required username="u`:               "has an unterminated quoted value",
		module + ` required username;`:                 "has no value for the option username",
		module + ` required username=;`:                "has no value for the option username",
		module + ` required "s3" = "x";`:               "has a value without an option name",
		module + ` required; ` + module + ` required;`: "has more than one login module",
		module + ` required /* x`:                      "has an unterminated comment",
	} {
		if _, err := ParseJAAS(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3") {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

func FuzzJAAS(f *testing.F) {
	f.Add(`org.apache.kafka.common.security.plain.PlainLoginModule required user_a="\1234\n" /* */ b='' // x`)
	f.Fuzz(func(t *testing.T, text string) {
		if j, err := ParseJAAS(text); err == nil && j.Mechanism == "" {
			t.Errorf("%q has no mechanism", text)
		}
	})
}
