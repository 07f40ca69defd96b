package sso

import (
	"cmp"
	"context"
	"errors"

	"golang.org/x/oauth2"
)

// Prompt asks the person to open a page in any browser, and to enter or confirm a code there. Both are the provider's text.
type Prompt func(page, code string)

// deviceLogin runs the device flow (RFC 8628), and waits for the person. It always uses PKCE, which some
// providers demand and the others ignore.
func (p *Provider) deviceLogin(ctx context.Context, prompt Prompt) (Token, error) {
	e, err := p.discover(ctx)
	if err != nil {
		return Token{}, err
	}
	verifier := oauth2.GenerateVerifier()
	device, err := e.oauth.DeviceAuth(p.context(ctx), oauth2.S256ChallengeOption(verifier))
	if err != nil {
		return Token{}, p.Errorf("did not start the device flow for the client %s: %v", p.cfg.ClientID, err)
	}
	prompt(cmp.Or(device.VerificationURIComplete, device.VerificationURI), device.UserCode)
	issued, err := e.oauth.DeviceAccessToken(p.context(ctx), device, oauth2.VerifierOption(verifier))
	switch {
	case err == context.DeadlineExceeded: // that of the code; the timeout of a request is wrapped
		return Token{}, errors.New("the code has expired before the login was confirmed")
	case err != nil:
		return Token{}, p.Errorf("did not complete the login: %v", err)
	}
	return newToken(issued), nil
}
