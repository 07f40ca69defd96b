package connflags

import (
	"kserver/client"
	"kserver/security/clientconfig"
	"kserver/security/sso"
)

// SignOn returns the login of the selected profile, which must name an identity provider. Call Resolve first.
func (c *Flags) SignOn() (*sso.File, error) {
	switch {
	case !c.usesProfile:
		return nil, client.Usagef("a login belongs to a profile: give --profile NAME, or set %s", EnvProfile)
	case c.loaded.SignOn == nil:
		return nil, client.Usagef("%s names no identity provider: it needs security.protocol=SASL_SSL, sasl.mechanism=OAUTHBEARER, %s and %s",
			c.file, clientconfig.IssuerKey, clientconfig.ClientIDKey)
	}
	return c.loaded.SignOn, nil
}
