package connflags

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"kserver/client"
	"kserver/security/clientconfig"
)

const profileSuffix = ".properties"

// useProfile replaces a profile with the values of --command-config and -b for which it stands.
// The profile and the file of the environment yield to flags, so that their credentials are not sent to another cluster by accident.
func (c *Flags) useProfile() error {
	name := c.profile
	if name == "" && c.file == "" && !c.bootstrapGiven() {
		switch name = c.envProfile; {
		case name != "" && c.envBootstrap:
			return client.Usagef("both %s and %s are set: unset one, or give --profile or -b", EnvProfile, EnvBootstrap)
		case name != "" && c.envFile != "":
			return client.Usagef("both %s and %s are set: unset one, or give --profile", EnvProfile, EnvFile)
		case !c.securityGiven():
			c.file = c.envFile
		}
	}
	switch {
	case name == "":
		return nil
	case c.securityGiven():
		return client.Usagef("profile %s cannot be combined with --command-config, or with TLS or SASL flags", name)
	case c.configHome == "" && c.home == "":
		return client.Usagef("profile %s: neither HOME nor XDG_CONFIG_HOME is set", name)
	case strings.Contains(name, "/"):
		return client.Usagef("profile %s: give a name; --command-config takes a file", name)
	}
	dir := filepath.Join(cmp.Or(c.configHome, filepath.Join(c.home, ".config")), "kserver", "profiles")
	path := filepath.Join(dir, name+profileSuffix)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		others, _ := fs.Glob(os.DirFS(dir), "*"+profileSuffix) // the pattern is valid
		return client.Usagef("there is no profile %s; write bootstrap.servers and the client's security settings to %s; other profiles: %s",
			name, path, cmp.Or(strings.ReplaceAll(strings.Join(others, ", "), profileSuffix, ""), "none"))
	}
	file, err := clientconfig.LoadProfile(path, c.Environ)
	switch {
	case err != nil:
		return client.Usagef("profile %s: %w", name, err)
	case c.bootstrapGiven():
	case file.Bootstrap == "":
		return client.Usagef("profile %s: %s has no bootstrap.servers", name, path)
	default:
		c.Bootstrap = strings.Split(file.Bootstrap, ",")
	}
	c.file, c.loaded, c.usesProfile = path, file, true
	return nil
}

// UsesProfile reports whether Resolve has applied one.
func (c *Flags) UsesProfile() bool { return c.usesProfile }

func (c *Flags) bootstrapGiven() bool { return c.given("bootstrap-server") }

func (c *Flags) given(flag string) bool { return c.set != nil && c.set.Changed(flag) }
