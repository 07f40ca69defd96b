package wire

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
)

// Via configures connections to brokers. The zero value is TCP without encryption or authentication.
type Via struct {
	// Connect opens a connection, with encryption if it is configured.
	Connect func(ctx context.Context, network, addr string) (net.Conn, error)
	// Login is the SASL client, or nil without authentication.
	Login sasl.Mechanism
}

// NewClient returns a franz-go client that connects in the same way, and sends no metrics.
func (v Via) NewClient(brokers []string, clientID string, opts ...kgo.Opt) (*kgo.Client, error) {
	opts = append(opts, kgo.SeedBrokers(brokers...), kgo.ClientID(clientID), kgo.DisableClientMetrics())
	if v.Connect != nil {
		opts = append(opts, kgo.Dialer(v.Connect))
	}
	if v.Login != nil {
		opts = append(opts, kgo.SASL(v.Login))
	}
	return kgo.NewClient(opts...)
}

// Dial connects to addr (host:port), asks for the broker's API versions and logs in. timeout bounds all of that.
func (v Via) Dial(ctx context.Context, addr, clientID string, timeout time.Duration) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	connect := v.Connect
	if connect == nil {
		connect = new(net.Dialer).DialContext
	}
	nc, err := connect(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := &Conn{c: nc, formatter: kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID))}
	c.r.init(c.c, readBufferBytes)
	deadline, _ := ctx.Deadline()
	if err := c.apiVersions(deadline); err != nil {
		return nil, errors.Join(fmt.Errorf("ask %s for its API versions: %w", addr, err), c.Close())
	}
	if v.Login != nil {
		if err := c.login(ctx, v.Login, addr, timeout); err != nil {
			return nil, errors.Join(fmt.Errorf("log in at %s: %w", addr, err), c.Close())
		}
	}
	return c, nil
}

// login authenticates, if the broker's listener requires it.
func (c *Conn) login(ctx context.Context, mechanism sasl.Mechanism, addr string, timeout time.Duration) error {
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.Mechanism = mechanism.Name()
	resp, err := c.Do(handshake, timeout)
	if err != nil {
		return err
	}
	if r := resp.(*kmsg.SASLHandshakeResponse); r.ErrorCode != 0 {
		return fmt.Errorf("%w; the broker supports %v", kerr.ErrorForCode(r.ErrorCode), r.SupportedMechanisms)
	}
	session, message, err := mechanism.Authenticate(ctx, addr)
	for done := false; err == nil && !done; {
		step := kmsg.NewPtrSASLAuthenticateRequest()
		step.SASLAuthBytes = message
		if resp, err = c.Do(step, timeout); err != nil {
			break
		}
		r := resp.(*kmsg.SASLAuthenticateResponse)
		if r.ErrorCode != 0 {
			if r.ErrorMessage != nil {
				return fmt.Errorf("%w: %s", kerr.ErrorForCode(r.ErrorCode), *r.ErrorMessage)
			}
			return kerr.ErrorForCode(r.ErrorCode)
		}
		if r.SessionLifetimeMillis > 0 {
			c.renewAt = time.Now().Add(time.Duration(r.SessionLifetimeMillis) * time.Millisecond / 10 * 9)
		}
		done, message, err = session.Challenge(r.SASLAuthBytes)
	}
	return err
}
