package connflags

import (
	"kserver/client"
	"kserver/security/sso"
)

// SignOn returns the login of the selected profile, which must name an identity provider. Call Resolve first.
func (c *Flags) SignOn() (*sso.File, error) {
	switch {
	case !c.usesProfile:
		return nil, client.Usagef("a login belongs to a profile: give --profile NAME, or set %s", EnvProfile)
	case c.loaded.SignOn == nil:
		return nil, client.Usagef("%s names no identity provider; kserver login --help shows a profile that does", c.file)
	}
	return c.loaded.SignOn, nil
}
