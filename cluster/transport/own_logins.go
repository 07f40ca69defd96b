package transport

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/protocol/operations"
	"kserver/security/sasl"
)

// Connections between nodes outlive the credentials with which they were made, so a bad credential would show only at the next restart.
// Each node therefore checks its own.

// renewInterval is the time between calls of sasl.Renewer.Renew.
const renewInterval = time.Second

// ownLogin is this node's SASL client for one listener of other nodes.
type ownLogin struct {
	client sasl.Client

	mu       sync.Mutex
	err      error                     // why a new login would fail
	compared *metadata.ScramCredential // the stored credential that err is about, for SCRAM
}

// startLogin renews a client's tokens until ctx ends.
func (s *Security) startLogin(ctx context.Context, client sasl.Client) *ownLogin {
	l := &ownLogin{client: client}
	if renewer, ok := client.(sasl.Renewer); ok {
		s.scope.Go(func() { l.renew(ctx, renewer, s.logger) })
	}
	return l
}

func (l *ownLogin) renew(ctx context.Context, renewer sasl.Renewer, logger *slog.Logger) {
	defer renewer.Release()
	for ctx.Err() == nil {
		err := renewer.Renew(ctx)
		if err != nil && l.err == nil && ctx.Err() == nil {
			logger.Warn("cannot renew the credentials for other nodes: retrying", "mechanism", l.client.Name(), "err", err)
		}
		l.mu.Lock()
		l.err = err
		l.mu.Unlock()
		clock.Sleep(clock.System, renewInterval, ctx.Done())
	}
}

var errOtherPassword = errors.New("the password in its settings is not the one that the cluster stores for its user: " +
	"store it again with kserver user add")

// check returns why a new login would fail, or nil.
func (l *ownLogin) check(image *metadata.MetadataImage) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	m, isScram := sasl.ScramByName(l.client.Name())
	if !isScram {
		return l.err
	}
	user := sasl.User(l.client)
	switch c, stored := image.ScramCredential(user, int8(m)); {
	case !image.HasScramUser(user): // the settings apply
		return nil
	case !stored:
		return errOtherPassword
	case c != l.compared:
		l.compared, l.err = c, nil
		if !sasl.HasPassword(l.client, m, sasl.ScramCredential{Salt: c.Salt, StoredKey: c.StoredKey, Iterations: int(c.Iterations)}) {
			l.err = errOtherPassword
		}
	}
	return l.err
}

// Report adds the state of this node's credentials and certificates to r. It waits for no file and no other host.
func (s *Security) Report(image *metadata.MetadataImage, r *operations.Logins) {
	for _, l := range s.logins {
		if _, isScram := sasl.ScramByName(l.client.Name()); isScram {
			r.Users = append(r.Users, sasl.User(l.client))
		}
		if err := l.check(image); err != nil {
			r.Lockouts = append(r.Lockouts, l.client.Name()+": "+err.Error())
		}
	}
	for _, listener := range s.between {
		if store := s.stores[listener]; store != nil {
			if err := store.Lockout(); err != nil {
				r.Lockouts = append(r.Lockouts, err.Error())
			}
		}
	}
	r.Lockouts = append(r.Lockouts, s.peers.refusals()...)
	r.Users, r.Lockouts = slices.Compact(r.Users), slices.Compact(r.Lockouts)
	state := s.certificateState()
	s.saved.report(r, state.NeedsPrevious)
	r.Problems, r.Warnings = append(r.Problems, state.Invalid...), slices.Concat(r.Warnings, state.Warnings, state.Expiring)
}
