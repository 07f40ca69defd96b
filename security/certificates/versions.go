package certificates

import (
	"crypto/tls"
	"slices"
	"strings"
)

// versions returns the minimum and maximum TLS version. Versions before 1.2 are disabled, as in
// current Java.
func (c *Config) versions() (least, newest uint16, err error) {
	const key = "ssl.enabled.protocols"
	least, newest = tls.VersionTLS13, tls.VersionTLS12
	served := false
	for _, name := range c.Protocols {
		switch name {
		case "TLSv1.2":
			least, served = tls.VersionTLS12, true
		case "TLSv1.3":
			newest, served = tls.VersionTLS13, true
		case "TLSv1", "TLSv1.1", "SSLv3", "SSLv2Hello":
		default:
			return 0, 0, settingErrorf(key, "has %q; use TLSv1.2, TLSv1.3 or both", name)
		}
	}
	if !served {
		return 0, 0, settingErrorf(key, "has no secure TLS version; use TLSv1.2, TLSv1.3 or both")
	}
	switch c.Protocol {
	case "TLS", "TLSv1.3":
	case "TLSv1.2":
		newest = tls.VersionTLS12
	default:
		return 0, 0, settingErrorf("ssl.protocol", "is %q; use TLSv1.3 or TLSv1.2", c.Protocol)
	}
	if len(c.CipherSuites) > 0 {
		// A version is disabled if the list has no cipher suite for it.
		suites, unknown := c.suites()
		if len(unknown) == len(c.CipherSuites) {
			return 0, 0, settingErrorf("ssl.cipher.suites", "has no supported cipher suite; supported are %s", strings.Join(suiteNames(), ", "))
		}
		if !slices.ContainsFunc(c.CipherSuites, isTLS13Suite) {
			newest = tls.VersionTLS12
		}
		if len(suites) == 0 {
			least = tls.VersionTLS13
		}
	}
	if least > newest {
		return 0, 0, settingErrorf(key, "has no TLS version that ssl.protocol and ssl.cipher.suites also allow")
	}
	return least, newest, nil
}

// suites returns the TLS 1.2 suites in c.CipherSuites, and the names that Go does not know. TLS 1.3
// suites are not configurable: Go enables all three.
func (c *Config) suites() (ids []uint16, unknown []string) {
	known := slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites())
	for _, name := range c.CipherSuites {
		// Java keeps the historical SSL_ prefix for old suites.
		plain := strings.Replace(name, "SSL_", "TLS_", 1)
		i := slices.IndexFunc(known, func(s *tls.CipherSuite) bool { return s.Name == plain })
		switch {
		case i < 0:
			unknown = append(unknown, name)
		case !isTLS13Suite(name):
			ids = append(ids, known[i].ID)
		}
	}
	return ids, unknown
}

func suiteNames() (names []string) {
	for _, s := range tls.CipherSuites() {
		names = append(names, s.Name)
	}
	return names
}

func isTLS13Suite(name string) bool {
	return slices.ContainsFunc(tls.CipherSuites(), func(s *tls.CipherSuite) bool {
		return s.Name == name && slices.Equal(s.SupportedVersions, []uint16{tls.VersionTLS13})
	})
}
