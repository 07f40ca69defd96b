// Package connflags defines the flags and environment variables that select a Kafka cluster and say how
// to connect to it. The commands of kserver and kbench share them.
package connflags

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/client"
	"kserver/security/clientconfig"
)

// The environment variables that stand in for flags.
const (
	EnvBootstrap = "KSERVER_BOOTSTRAP"
	EnvUser      = "KSERVER_USER"
	EnvPassword  = "KSERVER_PASSWORD"
	EnvProfile   = "KSERVER_PROFILE"
	EnvFile      = "KSERVER_COMMAND_CONFIG"
)

// DefaultTimeout is the default of --timeout.
const DefaultTimeout = 15 * time.Second

// Flags holds the values of the flags.
type Flags struct {
	Bootstrap []string
	Timeout   time.Duration
	Environ   []string // as os.Environ returns it

	tls                       bool
	tlsCA, tlsCert, tlsKey    string
	tlsSkipVerify             bool
	saslMechanism, saslUser   string
	envUser, password         string // from the environment
	file, envFile             string // --command-config
	profile, envProfile       string
	home, configHome          string // from the environment
	envBootstrap, usesProfile bool
	loaded                    *clientconfig.Connection // the content of file
	conflict                  error                    // see Conflict
	fileAlone                 bool                     // only --command-config names the cluster
	set                       *pflag.FlagSet           // nil before Register
	stderr                    func() io.Writer
}

// Register adds the flags to f. Warnings about a file of --command-config go to stderr.
func (c *Flags) Register(f *pflag.FlagSet, environ []string, stderr func() io.Writer) {
	c.Environ, c.stderr = environ, stderr
	bootstrap := client.DefaultBootstrap
	for _, variable := range environ {
		switch name, value, _ := strings.Cut(variable, "="); {
		case name == EnvBootstrap && value != "":
			bootstrap, c.envBootstrap = value, true
		case name == EnvUser:
			c.envUser = value
		case name == EnvPassword:
			c.password = value
		case name == EnvProfile:
			c.envProfile = value
		case name == EnvFile:
			c.envFile = value
		case name == "HOME":
			c.home = value
		case name == "XDG_CONFIG_HOME":
			c.configHome = value
		}
	}
	f.StringSliceVarP(&c.Bootstrap, "bootstrap-server", "b", strings.Split(bootstrap, ","),
		"connect to the cluster through these brokers, as `host:port,...`; "+EnvBootstrap+" in the environment does the same")
	c.set = f
	f.StringVar(&c.profile, "profile", "", "connect as ~/.config/kserver/profiles/`NAME`.properties says: it has bootstrap.servers, and "+
		"the settings of --command-config; "+EnvProfile+" in the environment does the same")
	f.DurationVar(&c.Timeout, "timeout", DefaultTimeout, "fail if the cluster does not respond within this `time`")
	f.BoolVar(&c.tls, "tls", false, "connect with TLS")
	f.StringVar(&c.tlsCA, "tls-ca", "", "trust the certificates in this PEM `file` instead of the system's; implies --tls")
	f.StringVar(&c.tlsCert, "tls-cert", "", "authenticate with the client certificate in this PEM `file`; implies --tls")
	f.StringVar(&c.tlsKey, "tls-key", "", "PEM `file` with the private key of --tls-cert, if that file does not have it")
	f.BoolVar(&c.tlsSkipVerify, "tls-skip-verify", false, "do not verify the broker's certificate, for tests only; implies --tls")
	f.StringVar(&c.saslMechanism, "sasl", "",
		"authenticate with this SASL `mechanism`: plain, scram-sha-256 or scram-sha-512; "+EnvPassword+" in the environment holds the password")
	f.StringVar(&c.saslUser, "sasl-user", "", "authenticate as the user with this `name` instead of "+EnvUser+" in the environment")
	f.StringVar(&c.saslUser, "user", "", "SASL user `name`; the same as --sasl-user")
	f.StringVar(&c.file, "command-config", "", "read bootstrap.servers, security.protocol, ssl.* and sasl.* from this properties `file`; "+
		EnvFile+" in the environment does the same, but not with -b, TLS or SASL flags")
}

// Where returns the bootstrap servers as text, for messages.
func (c *Flags) Where() string { return strings.Join(c.Bootstrap, ", ") }

// User returns the name by which ACLs know the client, or "" if only the broker knows it.
func (c *Flags) User() string {
	if c.file == "" && c.saslMechanism == "" && c.tlsCert == "" {
		return "ANONYMOUS"
	}
	if r, err := c.Registry(); err == nil {
		return r.SASLUser
	}
	return ""
}

// ClosedHint suggests why a broker closed a new connection.
func (c *Flags) ClosedHint() (hint string) {
	switch {
	case c.file != "":
		return "do security.protocol and the SASL settings of the listener match " + c.file + "?"
	case c.usesTLS() && c.saslMechanism != "":
		hint = "does the listener accept " + c.saslMechanism + ", and is it a TLS listener of a Kafka broker?"
	case c.usesTLS():
		hint = "does the listener require SASL (--sasl), or is it not a TLS listener of a Kafka broker?"
	case c.saslMechanism != "":
		hint = "does the listener accept " + c.saslMechanism + ", and does it require TLS (--tls)?"
	default:
		hint = "does the listener require TLS (--tls) or SASL (--sasl), or is it not a Kafka broker?"
	}
	if c.envFile != "" {
		hint += " " + EnvFile + " does not apply with -b, TLS or SASL flags: give --command-config, without TLS or SASL flags"
	}
	return hint
}

// securityGiven reports whether a flag says how to secure the connection.
func (c *Flags) securityGiven() bool {
	return c.file != "" || c.usesTLS() || c.saslMechanism != "" || c.saslUser != ""
}

func (c *Flags) usesTLS() bool {
	return c.tls || c.tlsCA != "" || c.tlsCert != "" || c.tlsSkipVerify
}

// Config checks the flags and converts them into a client.Config.
func (c *Flags) Config() (client.Config, error) {
	cfg := client.Config{Timeout: c.Timeout}
	if err := c.Resolve(); err != nil {
		return cfg, err
	}
	for _, address := range addresses(c.Bootstrap) {
		seed, err := client.ParseAddress(address)
		if err != nil {
			return cfg, client.Usagef("--bootstrap-server %w", err)
		}
		cfg.Seeds = append(cfg.Seeds, seed)
	}
	if len(cfg.Seeds) == 0 {
		return cfg, client.Usagef("--bootstrap-server is empty")
	}
	if c.Timeout < client.MinTimeout {
		return cfg, client.Usagef("--timeout %s: give a time of at least %s, such as 15s", c.Timeout, client.MinTimeout)
	}
	c.Bootstrap = cfg.Seeds
	var err error
	cfg.Dial, cfg.SASL, err = c.security(cfg.NetDialer())
	return cfg, err
}

// security returns how to connect and how to log in, from --command-config or the flags for TLS and SASL.
func (c *Flags) security(dialer *net.Dialer) (client.DialFunc, sasl.Mechanism, error) {
	if file := c.loaded; file != nil {
		for _, notice := range file.Notices {
			fmt.Fprintf(c.stderr(), "warning: %s\n", notice)
		}
		file.Notices = nil // a command may open several clients
		return file.Dial(dialer), file.Login, c.RefreshLogin()
	}
	dial := dialer.DialContext
	if c.usesTLS() {
		config, err := c.renewingTLS()
		if err != nil {
			return nil, nil, err
		}
		dial = clientconfig.DialTLS(dialer, config)
	}
	mechanism, err := c.mechanism()
	return dial, mechanism, err
}

func (c *Flags) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{InsecureSkipVerify: c.tlsSkipVerify, MinVersion: tls.VersionTLS12}
	if c.tlsCA != "" {
		pem, err := os.ReadFile(c.tlsCA)
		if err != nil {
			return nil, client.Usagef("--tls-ca: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, client.Usagef("--tls-ca %s: the file has no PEM certificate", c.tlsCA)
		}
	}
	if c.tlsCert != "" || c.tlsKey != "" {
		pair, err := tls.LoadX509KeyPair(c.tlsCert, cmp.Or(c.tlsKey, c.tlsCert))
		if err != nil {
			return nil, client.Usagef("--tls-cert: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

func (c *Flags) mechanism() (sasl.Mechanism, error) {
	if c.saslMechanism == "" {
		if c.saslUser != "" {
			return nil, client.Usagef("a user name requires --sasl, which selects the SASL mechanism")
		}
		return nil, nil
	}
	user := cmp.Or(c.saslUser, c.envUser) // commands about users have another --user
	if user == "" {
		return nil, client.Usagef("--sasl needs a user: give --sasl-user, or set %s in the environment, and the password in %s",
			EnvUser, EnvPassword)
	}
	switch strings.ToLower(c.saslMechanism) {
	case "plain":
		return plain.Auth{User: user, Pass: c.password}.AsMechanism(), nil
	case "scram-sha-256":
		return scram.Auth{User: user, Pass: c.password}.AsSha256Mechanism(), nil
	case "scram-sha-512":
		return scram.Auth{User: user, Pass: c.password}.AsSha512Mechanism(), nil
	}
	return nil, client.Usagef("--sasl %s: give plain, scram-sha-256 or scram-sha-512", c.saslMechanism)
}

// Registry returns the settings for a schema registry: those of --command-config, or what the flags for TLS
// and SASL say in its place.
func (c *Flags) Registry() (*clientconfig.Registry, error) {
	if c.file != "" {
		file, err := clientconfig.LoadRegistry(c.file, c.Environ)
		if err != nil {
			return nil, client.Usagef("--command-config: %w", err)
		}
		return file, nil
	}
	r := &clientconfig.Registry{}
	if c.saslMechanism != "" {
		r.SASLUser, r.SASLPassword = cmp.Or(c.saslUser, c.envUser), c.password
	}
	if c.usesTLS() {
		var err error
		if r.BrokerTLS, err = c.renewingTLS(); err != nil {
			return nil, err
		}
	}
	return r, nil
}
