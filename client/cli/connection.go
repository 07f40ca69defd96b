package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/internal/interrupt"
	"kserver/security/clientconfig"
)

// The environment variables of the commands. A broker must not take them for settings.
const (
	EnvBootstrap = "KSERVER_BOOTSTRAP"
	EnvUser      = "KSERVER_USER"
	EnvPassword  = "KSERVER_PASSWORD"
)

// IsVariable reports whether an environment variable is one of the commands'.
func IsVariable(name string) bool {
	return name == EnvBootstrap || name == EnvUser || name == EnvPassword
}

// DefaultBootstrap is the broker that the commands ask unless told otherwise.
const DefaultBootstrap = "127.0.0.1:9092"

const (
	clientID        = "kserver"
	softwareVersion = "cli" // Kafka wants one; brokers count clients by it
	defaultPort     = "9092"
	defaultTimeout  = 15 * time.Second
	leastTimeout    = 100 * time.Millisecond
	// dialTimeout and requestTimeout bound one attempt; --timeout bounds all of them together.
	dialTimeout    = 5 * time.Second
	requestTimeout = 10 * time.Second
	// closeTimeout bounds the end of a client, which tells brokers that answer no more.
	closeTimeout = time.Second
	// metadataMinAge is how long to wait before asking again where partitions are.
	metadataMinAge = 250 * time.Millisecond
)

// connection says which cluster to talk to and how; its fields are flags.
type connection struct {
	bootstrap []string
	timeout   time.Duration
	output    string // of --output, by commands that have it

	tls                     bool
	tlsCA, tlsCert, tlsKey  string
	tlsSkipVerify           bool
	saslMechanism, saslUser string
	envUser, password       string // of the environment
	file                    string // --command-config
	environ                 []string
	stderr                  func() io.Writer
}

// newConnection adds the flags of the connection to a command and all below it.
func newConnection(cmd *cobra.Command, environ []string) *connection {
	c := &connection{environ: environ, stderr: cmd.ErrOrStderr}
	bootstrap := DefaultBootstrap
	for _, variable := range environ {
		switch name, value, _ := strings.Cut(variable, "="); {
		case name == EnvBootstrap && value != "":
			bootstrap = value
		case name == EnvUser:
			c.envUser = value
		case name == EnvPassword:
			c.password = value
		}
	}
	f := cmd.PersistentFlags()
	f.SortFlags = false
	f.StringSliceVarP(&c.bootstrap, "bootstrap-server", "b", strings.Split(bootstrap, ","), "connect to the cluster through these brokers, as `host:port,...`; "+EnvBootstrap+" in the environment does the same")
	f.DurationVar(&c.timeout, "timeout", defaultTimeout, "fail if the cluster does not respond within this `time`")
	f.BoolVar(&c.tls, "tls", false, "connect with TLS")
	f.StringVar(&c.tlsCA, "tls-ca", "", "trust the certificates in this PEM `file` instead of the system's; implies --tls")
	f.StringVar(&c.tlsCert, "tls-cert", "", "authenticate with the client certificate in this PEM `file`; implies --tls")
	f.StringVar(&c.tlsKey, "tls-key", "", "PEM `file` with the private key of --tls-cert, if that file does not have it")
	f.BoolVar(&c.tlsSkipVerify, "tls-skip-verify", false, "do not verify the broker's certificate, for tests only; implies --tls")
	f.StringVar(&c.saslMechanism, "sasl", "", "authenticate with this SASL `mechanism`: plain, scram-sha-256 or scram-sha-512; "+EnvPassword+" in the environment holds the password")
	f.StringVar(&c.saslUser, "sasl-user", "", "authenticate as the user with this `name` instead of "+EnvUser+" in the environment")
	f.StringVar(&c.saslUser, "user", "", "SASL user `name`; the same as --sasl-user")
	f.StringVar(&c.file, "command-config", "", "read security.protocol, ssl.* and sasl.* from this properties `file`, as Kafka's own tools do")
	return c
}

// where names the brokers in messages.
func (c *connection) where() string { return strings.Join(c.bootstrap, ", ") }

// closedHint guesses why a broker closes a fresh connection.
func (c *connection) closedHint() string {
	switch {
	case c.file != "":
		return "does the listener have the security.protocol and the login of " + c.file + "?"
	case c.usesTLS():
		return "is it a TLS listener of a Kafka broker?"
	case c.saslMechanism != "":
		return "does it take " + c.saslMechanism + ", and is it a TLS listener (--tls)?"
	}
	return "does it want TLS (--tls) or a user (--sasl), or is it no Kafka broker?"
}

func (c *connection) usesTLS() bool {
	return c.tls || c.tlsCA != "" || c.tlsCert != "" || c.tlsSkipVerify
}

// options are the client's options for these flags.
func (c *connection) options() ([]kgo.Opt, error) {
	var seeds []string
	for _, address := range c.bootstrap {
		seed, err := seedAddress(address)
		if err != nil {
			return nil, err
		}
		seeds = append(seeds, seed)
	}
	if c.timeout < leastTimeout {
		return nil, usagef("--timeout %s: give a time of at least %s, such as 15s", c.timeout, leastTimeout)
	}
	c.bootstrap = seeds
	opts := []kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.ClientID(clientID), kgo.SoftwareNameAndVersion(clientID, softwareVersion), kgo.DisableClientMetrics(),
		kgo.RetryTimeout(c.timeout), kgo.RequestTimeoutOverhead(max(min(c.timeout, requestTimeout), leastTimeout)), kgo.MetadataMinAge(metadataMinAge),
	}
	dial, mechanism, err := c.security(&net.Dialer{Timeout: min(c.timeout, dialTimeout)})
	if err != nil {
		return nil, err
	}
	opts = append(opts, kgo.Dialer(newFailFastDialer(dial, c.timeout, seeds).DialContext))
	if mechanism != nil {
		opts = append(opts, kgo.SASL(mechanism))
	}
	return opts, nil
}

// security returns how to connect and how to log in, from --command-config or the flags for TLS and SASL.
func (c *connection) security(dialer *net.Dialer) (dialFunc, sasl.Mechanism, error) {
	if c.file != "" {
		if c.usesTLS() || c.saslMechanism != "" || c.saslUser != "" {
			return nil, nil, usagef("--command-config says how to connect: give no other flag for TLS or SASL")
		}
		file, err := clientconfig.Load(c.file, c.environ)
		if err != nil {
			return nil, nil, usagef("--command-config: %w", err)
		}
		for _, notice := range file.Notices {
			fmt.Fprintf(c.stderr(), "warning: %s\n", notice)
		}
		c.stderr = func() io.Writer { return io.Discard } // a command may open several clients
		return file.Dial(dialer), file.Login, nil
	}
	dial := dialer.DialContext
	if c.usesTLS() {
		config, err := c.tlsConfig()
		if err != nil {
			return nil, nil, err
		}
		dial = (&tls.Dialer{NetDialer: dialer, Config: config}).DialContext
	}
	mechanism, err := c.mechanism()
	return dial, mechanism, err
}

// seedAddress completes a broker's address by the default port.
func seedAddress(address string) (string, error) {
	address = strings.TrimSpace(address)
	if rest, ok := strings.CutPrefix(address, "PLAINTEXT://"); ok {
		address = rest // as a listener is written in the configuration
	}
	host, port, err := net.SplitHostPort(address)
	if bare := strings.Trim(address, "[]"); err != nil && (!strings.Contains(bare, ":") || net.ParseIP(bare) != nil) {
		host, port, err = bare, defaultPort, nil
	}
	number, perr := strconv.ParseUint(port, 10, 16)
	if err != nil || perr != nil || number == 0 || strings.ContainsAny(host, "/ ") {
		return "", usagef("--bootstrap-server %s: give it as host:port", address)
	}
	return net.JoinHostPort(cmp.Or(host, "127.0.0.1"), port), nil
}

func (c *connection) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{InsecureSkipVerify: c.tlsSkipVerify, MinVersion: tls.VersionTLS12}
	if c.tlsCA != "" {
		pem, err := os.ReadFile(c.tlsCA)
		if err != nil {
			return nil, usagef("--tls-ca: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, usagef("--tls-ca %s: no certificate in PEM form in it", c.tlsCA)
		}
	}
	if c.tlsCert != "" || c.tlsKey != "" {
		pair, err := tls.LoadX509KeyPair(c.tlsCert, cmp.Or(c.tlsKey, c.tlsCert))
		if err != nil {
			return nil, usagef("--tls-cert: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

func (c *connection) mechanism() (sasl.Mechanism, error) {
	if c.saslMechanism == "" {
		if c.saslUser != "" {
			return nil, usagef("a user needs --sasl, which says how to log in")
		}
		return nil, nil
	}
	user := cmp.Or(c.saslUser, c.envUser) // commands about users have another --user
	if user == "" {
		return nil, usagef("--sasl needs a user: give --sasl-user, or set %s in the environment, and the password in %s", EnvUser, EnvPassword)
	}
	switch strings.ToLower(c.saslMechanism) {
	case "plain":
		return plain.Auth{User: user, Pass: c.password}.AsMechanism(), nil
	case "scram-sha-256":
		return scram.Auth{User: user, Pass: c.password}.AsSha256Mechanism(), nil
	case "scram-sha-512":
		return scram.Auth{User: user, Pass: c.password}.AsSha512Mechanism(), nil
	}
	return nil, usagef("--sasl %s: give plain, scram-sha-256 or scram-sha-512", c.saslMechanism)
}

// session is one run of a command: its cluster, its output, and the context that a signal ends.
type session struct {
	conn *connection
	cmd  *cobra.Command
	// signals ends at the first signal that asks to stop.
	signals context.Context
	watch   *watcher
	inside  *running // nil for a command of a shell

	cl     *kgo.Client
	adm    *kadm.Client
	served map[int16]int16 // API keys the broker serves with their highest versions; nil until asked
}

// run makes the RunE of a command that opens its clients itself. A second signal ends the command at once.
func (c *connection) run(do func(s *session, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		inside, _ := cmd.Context().Value(runningKey{}).(*running)
		work := func(ctx context.Context) error {
			s := &session{conn: c, cmd: cmd, signals: ctx, watch: newWatcher(cmd.ErrOrStderr()), inside: inside}
			defer s.close()
			return s.explain(do(s, args))
		}
		if inside != nil {
			c.timeout = inside.Timeout
			return work(cmd.Context())
		}
		err := interrupt.Run(cmd.Context(), work)
		if _, again := errors.AsType[interrupt.Signal](err); again {
			return failf(ExitInterrupted, "interrupted")
		}
		return err
	}
}

// admin makes the RunE of a command that asks and prints; ctx ends with --timeout. check looks at the command line
// before any broker is asked; it may be nil.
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
		ctx, cancel := context.WithTimeout(s.signals, c.timeout)
		defer cancel()
		if err := s.open(ctx); err != nil {
			return err
		}
		return do(ctx, s, args)
	})
}

// open makes the client and makes sure that a broker answers. A client opened before is closed.
func (s *session) open(ctx context.Context, extra ...kgo.Opt) error {
	cl, err := s.client(extra)
	if err != nil {
		return err
	}
	s.cl, s.adm = cl, kadm.NewClient(cl)
	s.adm.SetTimeoutMillis(int32(min(s.conn.timeout.Milliseconds(), 1<<30)))
	ping, cancel := context.WithTimeout(ctx, s.conn.timeout)
	defer cancel()
	if err := answers(ping, cl); err != nil {
		if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" && s.signals.Err() == nil {
			reason := strings.TrimPrefix(networkReason(err), s.conn.where()+": ") // name a single address once
			return failf(ExitUnreachable, "no broker at %s: %s; -b host:port names another", s.conn.where(), reason)
		}
		return err
	}
	// The client tries only a few brokers for some requests, and a node that is down would count twice.
	up := slices.DeleteFunc(slices.Clone(s.conn.bootstrap), s.watch.isDown)
	if len(up) == 0 || len(up) == len(s.conn.bootstrap) {
		return nil
	}
	s.conn.bootstrap = up
	return cl.UpdateSeedBrokers(up...)
}

// client makes a client after closing the one before. Inside of another program it is the one of that program,
// or one that connects as that does.
func (s *session) client(extra []kgo.Opt) (*kgo.Client, error) {
	if s.inside != nil && len(extra) == 0 {
		return s.inside.Client, nil
	}
	if s.inside != nil {
		return kgo.NewClient(append(s.inside.Client.Opts(), extra...)...)
	}
	opts, err := s.conn.options()
	if err != nil {
		return nil, err
	}
	s.close()
	return kgo.NewClient(append(append(opts, kgo.WithHooks(s.watch)), extra...)...)
}

// answers waits until a broker answers, or ctx ends: Ping itself looks at ctx only once it is connected.
func answers(ctx context.Context, cl *kgo.Client) error {
	answered := make(chan error, 1)
	ping := func() { answered <- cl.Ping(ctx) }
	go ping()
	for {
		select {
		case err := <-answered:
			if !errors.Is(err, errSilent) {
				return err
			}
			time.AfterFunc(leastTimeout, ping) // brokers that are starting accept connections and answer later
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// close closes the client. One that waits for a broker is left behind: whatever counts was done before.
func (s *session) close() {
	if s.cl == nil || s.inside != nil && s.cl == s.inside.Client {
		return
	}
	closed := make(chan struct{})
	go func(cl *kgo.Client) {
		defer close(closed)
		cl.Close()
	}(s.cl)
	s.cl = nil
	select {
	case <-closed:
	case <-time.After(closeTimeout):
	}
}

// optional limits the wait for something that a command can do without, so that the rest has time left.
func (s *session) optional(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, max(s.conn.timeout/3, minSilence))
}

// need fails when the broker does not serve an API; doing says what for.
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
			return failf(ExitUnsupported, "%s is not supported by this broker: it does not serve %s", doing, key.Name())
		}
	}
	return nil
}
