package awsidentity

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"

	"gopkg.in/ini.v1"
)

// Profile holds the settings of an AWS profile. The library reads its keys, but ignores its other settings.
type Profile struct {
	name     string
	settings map[string]string
}

// malformed is set in a profile if a file exists but cannot be read, and so may name an identity.
const malformed = "(malformed)"

// ReadProfile merges a profile's sections in the two AWS files. Without a name, the environment selects the profile.
// A file that cannot be read is reported when the credentials are used.
func ReadProfile(name string) Profile {
	p := Profile{cmp.Or(name, os.Getenv("AWS_PROFILE"), os.Getenv("AWS_DEFAULT_PROFILE"), "default"), map[string]string{}}
	for _, file := range [][2]string{{"AWS_CONFIG_FILE", "config"}, {"AWS_SHARED_CREDENTIALS_FILE", "credentials"}} {
		path := cmp.Or(os.Getenv(file[0]), os.ExpandEnv("$HOME/.aws/")+file[1])
		if f, err := ini.LoadSources(ini.LoadOptions{InsensitiveKeys: true}, path); err == nil {
			maps.Copy(p.settings, f.Section(p.name).KeysHash())
			maps.Copy(p.settings, f.Section("profile "+p.name).KeysHash())
		} else if _, err := os.Stat(path); err == nil {
			p.settings[malformed] = file[1]
		}
	}
	return p
}

// namesIdentity reports whether the operator has chosen an identity, for which the machine's role must not stand in.
func (p Profile) namesIdentity() bool {
	s := p.settings
	missing := len(s) == 0 && p.name != "default"
	return missing || s[malformed]+s["role_arn"]+s["aws_access_key_id"]+s["credential_process"]+s["sso_role_name"] != ""
}

// Region returns the region of the environment or else of the profile, or "".
func (p Profile) Region() string {
	return cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), p.settings["region"])
}

// TrustBundle adds the CAs of AWS_CA_BUNDLE to those that t trusts. The variable may be meant for another program, so the error matters
// only if the other CAs do not verify a server.
func (p Profile) TrustBundle(t *http.Transport) error {
	path := cmp.Or(os.Getenv("AWS_CA_BUNDLE"), p.settings["ca_bundle"])
	if path == "" {
		return nil
	}
	roots, _ := x509.SystemCertPool() // without any, the bundle suffices
	roots = cmp.Or(roots, x509.NewCertPool())
	if text, err := os.ReadFile(path); err != nil || !roots.AppendCertsFromPEM(text) {
		return fmt.Errorf("AWS_CA_BUNDLE or ca_bundle: %w", cmp.Or(err, errors.New(path+" has no PEM certificate")))
	}
	t.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
	return nil
}
