package kerberos

import (
	"fmt"
	"strings"
	"testing"

	"kserver/security/certificates/certificatestest"
)

func TestKrb5Conf(t *testing.T) {
	dir, included := t.TempDir(), t.TempDir()
	write := func(dir, name, text string) string { return certificatestest.File(t, dir, name, text) }
	write(included, "a.rpmsave", "[libdefaults]\ndefault_realm = OLD")
	write(included, "realm.conf", "[libdefaults]\r\n default_realm = \"R\"\r\n[realms]\nR =\n{\n kdc = a\n names = {\n kdc = no\n }\n}")
	path := write(dir, "krb5.conf", "includedir "+included+`
[libdefaults]
  dns_canonicalize_hostname = fallback
  default_realm = LATER
  qualify_shortname = ""
  default_tkt_enctypes = aes
  renew_lifetime = for ever
  R = {
    udp_preference_limit = 7
  }
  forwardable = on # a comment
[realms]
  R = {
    kdc = b:1088
  }
[domain_realm]
  .Example.org = R
`)
	c, err := readKrb5Conf(path)
	if !strings.HasSuffix(fmt.Sprint(err), `krb5.conf:7: renew_lifetime has the unsupported value "for ever"`) {
		t.Error(err)
	}
	d := c.LibDefaults
	got := fmt.Sprintln(d.DefaultRealm, d.Forwardable, d.UDPPreferenceLimit, d.DefaultTktEnctypeIDs, c.Realms[0].KDC, c.DomainRealm)
	if want := "R true 1465 [18 17 20 19] [a:88 b:1088] map[.example.org:R]\n"; got != want {
		t.Errorf("got %swant %s", got, want)
	}
	t.Setenv("KRB5_CONFIG", dir+"/none:"+path)
	if realm, _ := defaultRealm(""); realm != "R" {
		t.Errorf("a list of files: realm %q", realm)
	}
	for want, text := range map[string]string{"in a loop": strings.Repeat("include "+dir+"/bad\n", 2), "no such file": "includedir /none"} {
		if _, err := confFor(write(dir, "bad", text), "R"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestKrb5ConfKeyTypes(t *testing.T) {
	for list, want := range map[string]string{
		"aes rc4-hmac":                    "[18 17 20 19 23] [18 17 20 19 23]",
		"RC4, AES128-CTS":                 "[23 17] [17 23]",
		"DEFAULT -des3 -rc4 -aes256-cts":  "[17 20 19] [17 20 19]",
		"aes128-sha2 camellia +aes other": "[19 18 17 20] [19 18 17 20]",
	} {
		text := "[libdefaults]\ndefault_tkt_enctypes = " + list + "\ndefault_tgs_enctypes = " + list
		c, err := readKrb5Conf(certificatestest.File(t, t.TempDir(), "krb5.conf", text))
		if got := fmt.Sprint(c.LibDefaults.DefaultTktEnctypeIDs, c.LibDefaults.DefaultTGSEnctypeIDs); got != want || err != nil {
			t.Errorf("%s: %s, %v", list, got, err)
		}
	}
}
