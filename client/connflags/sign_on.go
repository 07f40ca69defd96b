package connflags

import (
	"context"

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

// SignsOn reports whether the selected profile names an identity provider. Call Resolve first.
func (c *Flags) SignsOn() bool { return c.loaded != nil && c.loaded.SignOn != nil }

// RefreshLogin makes sure that a profile with an identity provider has a valid token. A client would retry until its timeout, and hide
// the reason. Config calls it; call it before a deadline begins, so that a slow provider is not taken for a slow broker.
func (c *Flags) RefreshLogin() error {
	if !c.SignsOn() {
		return nil
	}
	_, err := c.loaded.SignOn.AccessToken(context.Background())
	return err
}
