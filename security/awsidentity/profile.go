package awsidentity

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"

	"gopkg.in/ini.v1"
)

const defaultProfile = "default"

// identityKeys are the settings by which a profile names an identity.
var identityKeys = []string{"aws_access_key_id", "role_arn", "credential_process", "sso_role_name", "login_session"}

// Profile holds the settings of an AWS profile. The SDK reads them too, but skips a file or line that it cannot read.
type Profile struct {
	name     string
	chosen   bool // the operator has given the name
	settings map[string]string
	err      error // why the settings are not known, or nil
}

func configFile() string {
	return cmp.Or(os.Getenv("AWS_CONFIG_FILE"), os.ExpandEnv("$HOME/.aws/config"))
}

func credentialsFile() string {
	return cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), os.ExpandEnv("$HOME/.aws/credentials"))
}

// ReadProfile merges a profile's sections in the two AWS files. Without a name, the environment selects the profile.
// A file that cannot be read is reported when the credentials are used.
func ReadProfile(name string) Profile {
	name = cmp.Or(name, os.Getenv("AWS_PROFILE"), os.Getenv("AWS_DEFAULT_PROFILE"))
	return Profile{name: cmp.Or(name, defaultProfile), chosen: name != ""}.readAgain()
}

func (p Profile) readAgain() Profile {
	p.settings, p.err = map[string]string{}, nil
	for _, path := range []string{configFile(), credentialsFile()} {
		if _, err := os.Stat(path); err != nil { // such as in a home directory that the service may not enter
			continue
		}
		f, err := ini.LoadSources(ini.LoadOptions{InsensitiveKeys: true}, path)
		switch {
		case err == nil:
			maps.Copy(p.settings, f.Section(p.name).KeysHash())
			maps.Copy(p.settings, f.Section("profile "+p.name).KeysHash())
		case errors.Is(err, fs.ErrPermission):
			p.err = err
		default: // the parser's message would quote a line
			p.err = fmt.Errorf("%s is malformed", path)
		}
	}
	if p.err == nil && len(p.settings) == 0 && p.name != defaultProfile {
		p.err = fmt.Errorf("the AWS files are without the profile %s", p.name)
	}
	return p
}

// namesIdentity reports whether the operator may have chosen an identity, for which the machine's role must not stand in.
func (p Profile) namesIdentity() bool {
	return p.err != nil || slices.ContainsFunc(identityKeys, func(key string) bool { return p.settings[key] != "" })
}

// Region returns the region of the environment or else of the profile, or "".
func (p Profile) Region() string {
	return cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), p.settings["region"])
}
