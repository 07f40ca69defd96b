package console

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"kserver/security/sso"
	"kserver/web"
)

// A page waits for a refresh for refreshWait if it can use the old token instead, and otherwise for expiredWait.
const (
	refreshWait = time.Second
	expiredWait = 5 * time.Second
)

// tokenSession holds the token of a person who has logged in through the provider. Only requests refresh it.
type tokenSession struct {
	provider *sso.Provider
	token    atomic.Pointer[sso.Token]
	// refreshes caches nothing. It makes concurrent requests share one refresh, which goes on if they give up.
	refreshes web.Cache[struct{}]
}

func newTokenSession(provider *sso.Provider, token sso.Token) *tokenSession {
	s := &tokenSession{provider: provider}
	s.token.Store(&token)
	return s
}

// AccessToken implements web.TokenSource.
func (s *tokenSession) AccessToken() string { return s.token.Load().Access }

// renewed returns a valid access token, which it refreshes if that is due.
//
// Errors: as for sso.Provider.Renew.
func (s *tokenSession) renewed(ctx context.Context) (string, error) {
	var err error
	switch token := s.token.Load(); {
	case token.Expired():
		_, err = s.refreshes.Get(ctx, 0, expiredWait, s.refresh)
	case token.Due():
		_, err = s.refreshes.Get(ctx, 0, refreshWait, s.refresh)
	}
	switch token := s.token.Load(); {
	case errors.Is(err, sso.ErrLoggedOut):
		return "", err
	case !token.Expired():
		return token.Access, nil
	case err == nil || errors.Is(err, web.ErrPending):
		return "", s.provider.Errorf("has not responded, and your token has expired")
	}
	return "", err
}

func (s *tokenSession) refresh(ctx context.Context) (struct{}, error) {
	token, err := s.provider.Renew(ctx, *s.token.Load())
	if err == nil {
		s.token.Store(&token)
	}
	return struct{}{}, err
}
