package s3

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

// profile holds the settings of the selected AWS profile. The library reads its keys, but ignores its other settings.
type profile map[string]string

func profileName() string {
	return cmp.Or(os.Getenv("AWS_PROFILE"), os.Getenv("AWS_DEFAULT_PROFILE"), "default")
}

// malformed is set in a profile if a file exists but cannot be read, and so may name an identity.
const malformed = "(malformed)"

// readProfile merges the profile's sections in the two AWS files. The library reports a file that cannot be read.
func readProfile() profile {
	p := profile{}
	for _, file := range [][2]string{{"AWS_CONFIG_FILE", "config"}, {"AWS_SHARED_CREDENTIALS_FILE", "credentials"}} {
		path := cmp.Or(os.Getenv(file[0]), os.ExpandEnv("$HOME/.aws/")+file[1])
		if f, err := ini.LoadSources(ini.LoadOptions{InsensitiveKeys: true}, path); err == nil {
			maps.Copy(p, f.Section(profileName()).KeysHash())
			maps.Copy(p, f.Section("profile "+profileName()).KeysHash())
		} else if _, err := os.Stat(path); err == nil {
			p[malformed] = file[1]
		}
	}
	return p
}

// namesIdentity reports whether the operator has chosen an identity, for which the machine's role must not stand in.
func (p profile) namesIdentity() bool {
	missing := len(p) == 0 && profileName() != "default"
	return missing || p[malformed]+p["role_arn"]+p["aws_access_key_id"]+p["credential_process"]+p["sso_role_name"] != ""
}

func (p profile) region() string {
	return cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), p["region"])
}

// trustBundle adds the CAs of AWS_CA_BUNDLE to those that t trusts. The variable may be meant for another program, so the error matters
// only if the other CAs do not verify the store.
func (p profile) trustBundle(t *http.Transport) error {
	path := cmp.Or(os.Getenv("AWS_CA_BUNDLE"), p["ca_bundle"])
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
