package sso

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/oauth2"
)

const (
	// retryInterval is the time between attempts to refresh a token that is still valid.
	retryInterval = 15 * time.Second
	// assumedLife is the lifetime of a token for which the provider gives none.
	assumedLife = time.Minute
	// expiryMargin is how much earlier than announced a token may expire: its exp claim has whole seconds.
	expiryMargin = time.Second
)

// ErrLoggedOut means that the person has to log in again.
var ErrLoggedOut = errors.New("you are not logged in")

// Token holds what the provider has issued for one login.
type Token struct {
	Access  string `json:"access_token"`
	Refresh string `json:"refresh_token,omitempty"`
	// ID tells the provider which session a logout ends.
	ID string `json:"-"`
	// Expiry is the end of Access, by this machine's clock. RefreshAt is at first in the middle of its
	// lifetime, so a connection that reauthenticates near the end (KIP-368) gets the next token.
	Expiry    time.Time `json:"expiry"`
	RefreshAt time.Time `json:"refresh_at"`
}

func newToken(issued *oauth2.Token) Token {
	now := time.Now().Round(0) // the monotonic clock stops while a laptop sleeps
	life := cmp.Or(issued.Expiry, now.Add(assumedLife)).Sub(now) - expiryMargin
	id, _ := issued.Extra("id_token").(string)
	return Token{Access: issued.AccessToken, Refresh: issued.RefreshToken, ID: id, Expiry: now.Add(life), RefreshAt: now.Add(life / 2)}
}

// Expired reports whether the access token has ended.
func (t Token) Expired() bool { return !time.Now().Before(t.Expiry) }

// Due reports whether Renew has work to do.
func (t Token) Due() bool {
	return t.Expired() || (t.Refresh != "" && !time.Now().Before(t.RefreshAt))
}

// Renew returns the token to use and to keep in place of t. It refreshes t if that is due. While the provider
// is down, t stays in use until it expires. A provider may accept a refresh token only once, so the calls for
// one login must not overlap.
//
// Errors: ErrLoggedOut. After any other error, a later call may succeed.
func (p *Provider) Renew(ctx context.Context, t Token) (Token, error) {
	switch {
	case !t.Due():
		return t, nil
	case t.Refresh == "":
		return Token{}, fmt.Errorf("%w: %w", ErrLoggedOut, p.Errorf("gave no refresh token; it may need the scope offline_access"))
	}
	next, err := p.refresh(ctx, t)
	if err == nil || errors.Is(err, ErrLoggedOut) || t.Expired() {
		return next, err
	}
	t.RefreshAt = time.Now().Add(retryInterval)
	return t, nil
}

func (p *Provider) refresh(ctx context.Context, t Token) (Token, error) {
	e, err := p.discover(ctx)
	if err != nil {
		return Token{}, err
	}
	issued, err := e.oauth.TokenSource(p.context(ctx), &oauth2.Token{RefreshToken: t.Refresh}).Token()
	switch {
	case refused(err):
		return Token{}, fmt.Errorf("%w: %w", ErrLoggedOut, p.Errorf("has ended the session: %v", err))
	case err != nil:
		return Token{}, p.Errorf("is not available to refresh your token: %v", err)
	}
	next := newToken(issued)
	next.ID = cmp.Or(next.ID, t.ID)
	return next, nil
}

// refused reports whether err is the provider's decision (RFC 6749, section 5.2), and not an outage or overload.
func refused(err error) bool {
	e, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok || e.ErrorCode == "" {
		return false
	}
	return e.Response.StatusCode < http.StatusInternalServerError && e.Response.StatusCode != http.StatusTooManyRequests
}
