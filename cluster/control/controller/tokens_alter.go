package controller

import (
	"crypto/hmac"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/sasl"
)

// TokenConfig configures delegation tokens.
type TokenConfig struct {
	// Secret signs tokens (delegation.token.secret.key). If it is empty, tokens are disabled.
	Secret string
	// Lifetime is how long a token is valid without renewal (delegation.token.expiry.time.ms).
	// MaxLifetime is the limit with renewals (delegation.token.max.lifetime.ms).
	Lifetime, MaxLifetime time.Duration
}

// NewToken describes a token to create. Principals have the form Type:Name.
type NewToken struct {
	Owner, Requester string
	Renewers         []string
	// MaxLifetime overrides TokenConfig.MaxLifetime if it is positive and shorter.
	MaxLifetime time.Duration
	// Groups are those of the owner. The token ends at NotAfter at the latest, unless that is zero.
	Groups   []string
	NotAfter time.Time
}

const (
	// maxExpired limits how many expired tokens one CreateToken call deletes.
	maxExpired = 1000
	// maxRequesterBytes limits the total tokenBytes of the unexpired tokens that one user has requested: about
	// 50,000 typical tokens. The limit exists because requesting a token needs no permission.
	maxRequesterBytes = 16 << 20
)

var (
	errTokensDisabled = &protocol.Error{Code: protocol.DelegationTokenAuthDisabled}
	errNoToken        = &protocol.Error{Code: protocol.DelegationTokenNotFound}
	errTokenExpired   = &protocol.Error{Code: protocol.DelegationTokenExpired}
	errNotRenewer     = &protocol.Error{Code: protocol.DelegationTokenOwnerMismatch}
	errTooManyTokens  = protocol.Errorf(protocol.PolicyViolation, "The user has requested too many delegation tokens.")
)

// tokenBytes estimates the memory of a token.
func tokenBytes(t *metadata.DelegationToken) int {
	const perToken, perName = 256, 16
	n := perToken + len(t.Owner) + len(t.Requester)
	for _, names := range [...][]string{t.Renewers, t.Groups} {
		for _, name := range names {
			n += perName + len(name)
		}
	}
	return n
}

// CreateToken creates a delegation token. The same change deletes expired tokens, which bounds their
// number without a background task.
func (c *Controller) CreateToken(timeout time.Duration, t NewToken, done func(metadata.DelegationToken, *protocol.Error)) {
	c.changeToken(timeout, func(image *metadata.MetadataImage, now int64) (token metadata.DelegationToken, records []metadata.Record, err *protocol.Error) {
		id, randomErr := metadata.NewUUID(c.cfg.Random)
		if randomErr != nil {
			c.log.Error("cannot create a delegation token: failed to generate a random id", "err", randomErr)
			return token, nil, errUnknown
		}
		most := c.cfg.Tokens.MaxLifetime
		if t.MaxLifetime > 0 {
			most = min(most, t.MaxLifetime)
		}
		if !t.NotAfter.IsZero() {
			most = min(most, t.NotAfter.Sub(time.UnixMilli(now)))
		}
		token = metadata.DelegationToken{
			ID: id.String(), Owner: t.Owner, Requester: t.Requester, Renewers: t.Renewers, Groups: t.Groups, Issued: now,
			Expires: now + min(most, c.cfg.Tokens.Lifetime).Milliseconds(), Max: now + most.Milliseconds(),
		}
		held, reached := tokenBytes(&token), min(now, c.majorityMs())
		for _, old := range image.DelegationTokens() {
			switch {
			case old.Expires < reached && len(records) < maxExpired:
				records = append(records, &metadata.RemoveDelegationTokenRecord{ID: old.ID})
			case old.Expires >= now && old.Requester == t.Requester:
				held += tokenBytes(old)
			}
		}
		if held > maxRequesterBytes {
			return metadata.DelegationToken{}, nil, errTooManyTokens
		}
		return token, append(records, &metadata.DelegationTokenRecord{DelegationToken: token}), nil
	}, done)
}

// RenewToken sets the token with this HMAC to expire after period, or after TokenConfig.Lifetime if
// period is longer or not positive. principal must be the token's owner or one of its renewers.
func (c *Controller) RenewToken(timeout time.Duration, hmac []byte, principal string, period time.Duration, done func(metadata.DelegationToken, *protocol.Error)) {
	c.changeToken(timeout, func(image *metadata.MetadataImage, now int64) (metadata.DelegationToken, []metadata.Record, *protocol.Error) {
		token, err := c.tokenOf(image, hmac, principal)
		switch {
		case err != nil:
			return token, nil, err
		case token.Expires < now:
			return token, nil, errTokenExpired
		}
		longer := c.cfg.Tokens.Lifetime
		if period > 0 {
			longer = min(longer, period)
		}
		token.Expires = min(token.Max, now+longer.Milliseconds())
		return token, []metadata.Record{&metadata.DelegationTokenRecord{DelegationToken: token}}, nil
	}, done)
}

// ExpireToken sets the token with this HMAC to expire after period, or deletes it if period is
// negative. principal must be the token's owner or one of its renewers.
func (c *Controller) ExpireToken(timeout time.Duration, hmac []byte, principal string, period time.Duration, done func(metadata.DelegationToken, *protocol.Error)) {
	c.changeToken(timeout, func(image *metadata.MetadataImage, now int64) (metadata.DelegationToken, []metadata.Record, *protocol.Error) {
		token, err := c.tokenOf(image, hmac, principal)
		switch {
		case err != nil:
			return token, nil, err
		case period < 0:
			token.Expires = now
			return token, []metadata.Record{&metadata.RemoveDelegationTokenRecord{ID: token.ID}}, nil
		case token.Expires < now:
			return token, nil, errTokenExpired
		}
		token.Expires = min(token.Max, now+period.Milliseconds())
		return token, []metadata.Record{&metadata.DelegationTokenRecord{DelegationToken: token}}, nil
	}, done)
}

// changeToken executes a change to one token. now is Unix time in milliseconds.
func (c *Controller) changeToken(timeout time.Duration,
	plan func(image *metadata.MetadataImage, now int64) (metadata.DelegationToken, []metadata.Record, *protocol.Error),
	done func(metadata.DelegationToken, *protocol.Error),
) {
	type outcome struct {
		token metadata.DelegationToken
		err   *protocol.Error
	}
	changeEach(c, timeout, false, func(image *metadata.MetadataImage) ([]outcome, []metadata.Record) {
		if c.cfg.Tokens.Secret == "" {
			return []outcome{{err: errTokensDisabled}}, nil
		}
		token, records, err := plan(image, c.cfg.Clock.Now().UnixMilli())
		return []outcome{{token, err}}, records
	}, func(err error) []outcome { return []outcome{{err: asError(err)}} }, func(o []outcome) { done(o[0].token, o[0].err) })
}

// tokenOf finds a token by its HMAC, and checks that principal is its owner or one of its renewers.
func (c *Controller) tokenOf(image *metadata.MetadataImage, shown []byte, principal string) (metadata.DelegationToken, *protocol.Error) {
	for _, t := range image.DelegationTokens() {
		if hmac.Equal(sasl.TokenHMAC(c.cfg.Tokens.Secret, t.ID), shown) {
			if t.Owner != principal && !slices.Contains(t.Renewers, principal) {
				return *t, errNotRenewer
			}
			return *t, nil
		}
	}
	return metadata.DelegationToken{}, errNoToken
}
