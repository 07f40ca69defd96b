package cli

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/internal/interrupt"
)

// session is one run of a command. It holds the cluster connection, the output, and a context that is
// cancelled by a signal.
type session struct {
	conn *connection
	cmd  *cobra.Command
	// signals is cancelled by the first termination signal.
	signals  context.Context
	watch    *client.Watcher
	embedded *embedded // nil unless a Runner runs the command

	// moveRate is the rate of the moves that the command starts, or 0; see throttled.
	moveRate byteRate

	cl     *kgo.Client
	adm    *kadm.Client
	served map[int16]int16 // the highest version of each API that the broker supports; nil until requested
}

// run returns the RunE of a command that opens its own clients. A second signal ends the command
// immediately.
func (c *connection) run(do func(s *session, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		embedded, _ := cmd.Context().Value(embeddedKey{}).(*embedded)
		work := func(ctx context.Context) error {
			s := &session{conn: c, cmd: cmd, signals: ctx, watch: client.NewWatcher(cmd.ErrOrStderr()), embedded: embedded}
			defer s.close()
			if err := c.UseProfile(); err != nil {
				return err
			}
			return s.suggestACL(s.explain(do(s, args)), args)
		}
		if embedded != nil {
			c.Timeout = embedded.Timeout
			return work(cmd.Context())
		}
		err := interrupt.Run(cmd.Context(), work)
		if _, again := errors.AsType[interrupt.Signal](err); again {
			return client.Failf(client.ExitInterrupted, "interrupted")
		}
		return err
	}
}

// admin returns the RunE of an admin command, whose ctx expires after --timeout. check, if not nil,
// validates the command line before connecting.
func (c *connection) admin(check func(args []string) error, do func(ctx context.Context, s *session, args []string) error) func(*cobra.Command, []string) error {
	return c.run(func(s *session, args []string) error {
		if err := s.checkOutput(); err != nil {
			return err
		}
		if check != nil {
			if err := check(args); err != nil {
				return err
			}
		}
		ctx, cancel := context.WithTimeout(s.signals, c.Timeout)
		defer cancel()
		if err := s.open(ctx); err != nil {
			return err
		}
		return do(ctx, s, args)
	})
}

// open creates the client and checks that a broker responds. It closes the previous client.
func (s *session) open(ctx context.Context, extra ...kgo.Opt) error {
	cl, err := s.newClient(extra)
	if err != nil {
		return err
	}
	s.cl, s.adm = cl, kadm.NewClient(cl)
	s.adm.SetTimeoutMillis(int32(min(s.conn.Timeout.Milliseconds(), 1<<30)))
	ping, cancel := context.WithTimeout(ctx, s.conn.Timeout)
	defer cancel()
	if err := client.Ping(ping, cl); err != nil {
		if reason, ok := client.DialFailure(err); ok && s.signals.Err() == nil {
			reason = strings.TrimPrefix(reason, s.conn.Where()+": ") // name a single address once
			return client.Failf(client.ExitUnreachable, "no broker at %s: %s; use -b host:port for another address", s.conn.Where(), reason)
		}
		return err
	}
	// Drop the seeds that are down. For some requests the client tries only a few brokers, and a node
	// that is down could use up two attempts: as a seed and as a broker.
	up := slices.DeleteFunc(slices.Clone(s.conn.Bootstrap), s.watch.IsDown)
	if len(up) == 0 || len(up) == len(s.conn.Bootstrap) {
		return nil
	}
	s.conn.Bootstrap = up
	return cl.UpdateSeedBrokers(up...)
}

// newClient closes the previous client and creates a new client. Under a Runner it returns the
// Target's client, or a new client with the Target's options plus the extra options.
func (s *session) newClient(extra []kgo.Opt) (*kgo.Client, error) {
	if s.embedded != nil && len(extra) == 0 {
		return s.embedded.Client, nil
	}
	if s.embedded != nil {
		return kgo.NewClient(append(s.embedded.Client.Opts(), extra...)...)
	}
	cfg, err := s.conn.Config()
	if err != nil {
		return nil, err
	}
	s.close()
	return kgo.NewClient(append(append(cfg.Options(), kgo.WithHooks(s.watch)), extra...)...)
}

// close closes the client, unless it belongs to the caller of a Runner.
func (s *session) close() {
	if s.cl == nil || s.embedded != nil && s.cl == s.embedded.Client {
		return
	}
	client.Close(s.cl)
	s.cl = nil
}

// optional shortens the timeout for data that the command does not strictly need, so that time remains
// for the other requests.
func (s *session) optional(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, max(s.conn.Timeout/3, client.MinSilence))
}

// need fails unless the broker supports all the given APIs. The parameter doing describes the
// operation in the error message.
func (s *session) need(ctx context.Context, doing string, keys ...kmsg.Key) error {
	if s.served == nil {
		resp, err := s.versions(ctx)
		if err != nil {
			return err
		}
		s.served = make(map[int16]int16, len(resp.ApiKeys))
		for _, k := range resp.ApiKeys {
			s.served[k.ApiKey] = k.MaxVersion
		}
	}
	for _, key := range keys {
		if _, ok := s.served[int16(key)]; !ok {
			return client.Failf(client.ExitUnsupported, "%s is not supported by this broker: it lacks the %s API", doing, key.Name())
		}
	}
	return nil
}
