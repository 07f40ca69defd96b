package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/client/schemas"
	"kserver/security/clientconfig"
)

const (
	registryPort = "8081"
	// registryTry limits the wait for a registry that the user has not asked for.
	registryTry = 3 * time.Second
)

// registryFlag adds --registry to a command and its subcommands.
func (c *connection) registryFlag(cmd *cobra.Command) {
	cmd.PersistentFlags().StringVar(&c.registry, "registry", "", "use the schema registry at this `URL` instead of port "+registryPort+
		" of the bootstrap server; "+EnvRegistry+" in the environment does the same")
}

// getenv returns an environment variable, or "".
func (c *connection) getenv(name string) string {
	for _, variable := range slices.Backward(c.Environ) {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value
		}
	}
	return ""
}

// registryConfig finds the registry and the login for it. asked is false if the user has not asked
// for a registry, and the command only tries one.
func (c *connection) registryConfig(asked bool) (schemas.Config, error) {
	cfg := schemas.Config{
		Timeout:     c.Timeout,
		AddressHint: "use --registry URL for another address; kserver serves a registry if schema.registry.listeners is set",
		LoginHint:   "set " + EnvRegistryUser + " and " + EnvRegistryPassword + ", or basic.auth.user.info in --command-config",
	}
	if !asked {
		cfg.Timeout = min(cfg.Timeout, registryTry)
	}
	broker, err := c.Config()
	if err != nil {
		return cfg, err
	}
	file, err := c.Registry()
	if err != nil {
		return cfg, err
	}
	var hosts []string
	for _, seed := range broker.Seeds {
		host, _, _ := net.SplitHostPort(seed) // config has checked the address
		hosts = append(hosts, host)
	}
	if cfg.URLs, err = c.registryURLs(file, hosts); err != nil {
		return cfg, err
	}
	isBroker := func(host string) bool {
		return slices.ContainsFunc(hosts, func(h string) bool { return strings.EqualFold(h, host) || isLoopback(h) && isLoopback(host) })
	}
	if cfg.TLS = file.TLS; cfg.TLS == nil && file.BrokerTLS != nil {
		cfg.TLS = func(host string) *tls.Config {
			config := file.BrokerTLS(host)
			if !isBroker(host) {
				config.Certificates = nil
			}
			return config
		}
	}
	// The password or token for the brokers goes only to their hosts, and never over a network in plain text.
	unfit := func(u *url.URL) bool {
		return !isBroker(u.Hostname()) || u.Scheme != "https" && !(asked && isLoopback(u.Hostname()))
	}
	switch {
	case cfg.URLs[0].User != nil:
	case takeLogin(&cfg, file):
	case c.registryVariable(EnvRegistryUser) != "":
		cfg.User, cfg.Password = c.registryVariable(EnvRegistryUser), c.registryVariable(EnvRegistryPassword)
	case (file.SASLUser != "" || file.SignOn != nil) && slices.ContainsFunc(cfg.URLs, unfit):
		cfg.LoginHint = "the SASL password or token is sent only to a bootstrap server's host, over HTTPS or loopback: " + cfg.LoginHint
		if !asked {
			cfg.LoginHint = "give --decode"
		}
	case file.SignOn != nil:
		cfg.CurrentToken = file.SignOn.AccessToken
	default:
		cfg.User, cfg.Password = file.SASLUser, file.SASLPassword
	}
	return cfg, nil
}

// registryVariable returns a variable of the environment, unless a profile names the cluster: it may be meant for another one.
func (c *connection) registryVariable(name string) string {
	if c.UsesProfile() {
		return ""
	}
	return c.getenv(name)
}

// registryURLs returns the URLs that the user has named, or else the default port of the brokers' hosts.
func (c *connection) registryURLs(file *clientconfig.Registry, hosts []string) ([]*url.URL, error) {
	for _, given := range [][2]string{{"--registry", c.registry}, {"schema.registry.url", file.URL}, {EnvRegistry, c.registryVariable(EnvRegistry)}} {
		if given[1] == "" {
			continue
		}
		urls, err := schemas.ParseURLs(given[1])
		if err != nil {
			return nil, client.Usagef("%s: %w", given[0], err)
		}
		if given[0] == EnvRegistry {
			c.WarnOfVariable(EnvRegistry, urls[0].Host)
		}
		return urls, nil
	}
	scheme := "http"
	if file.TLS != nil || file.BrokerTLS != nil {
		scheme = "https"
	}
	var urls []*url.URL
	for _, host := range slices.Compact(slices.Clone(hosts)) {
		urls = append(urls, &url.URL{Scheme: scheme, Host: net.JoinHostPort(host, registryPort)})
	}
	return urls, nil
}

// takeLogin copies a file's login for the registry into cfg, unless the file has none, or is meant
// for another registry.
func takeLogin(cfg *schemas.Config, file *clientconfig.Registry) bool {
	if file.User == "" && file.Token == "" {
		return false
	}
	named, _ := schemas.ParseURLs(file.URL) // an invalid list names no host
	for _, u := range cfg.URLs {
		same := func(n *url.URL) bool { return n.Scheme == u.Scheme && strings.EqualFold(n.Host, u.Host) }
		if file.URL != "" && !slices.ContainsFunc(named, same) {
			cfg.LoginHint = "the file's login is sent only to its schema.registry.url: " + cfg.LoginHint
			return false
		}
	}
	cfg.User, cfg.Password, cfg.Token = file.User, file.Password, file.Token
	return true
}

func isLoopback(host string) bool {
	address, err := netip.ParseAddr(host)
	return err == nil && address.IsLoopback() || strings.EqualFold(host, "localhost")
}

// openRegistry returns a client for the registry, which the caller must close. See registryConfig for asked.
func (c *connection) openRegistry(asked bool) (*schemas.Client, error) {
	cfg, err := c.registryConfig(asked)
	if err != nil {
		return nil, err
	}
	return schemas.New(cfg)
}

// withRegistry returns the RunE of a command that needs a registry and no broker. --timeout applies to each request.
func (c *connection) withRegistry(do func(s *session, r *schemas.Client, args []string) error) func(*cobra.Command, []string) error {
	return c.run(func(s *session, args []string) error {
		if err := s.out.checkOutput(); err != nil {
			return err
		}
		if slices.Contains(args, "") { // in a script, an unset variable must not mean the whole registry
			return client.Usagef("%s: an argument is empty", short(s.cmd))
		}
		r, err := c.openRegistry(true)
		if err != nil {
			return err
		}
		defer r.Close()
		return printable(do(s, r, args))
	})
}

// printable escapes the control characters in an error, whose text may come from a registry or a schema.
func printable(err error) error {
	if err == nil || visibleLines(err.Error()) == err.Error() {
		return err
	}
	f := &client.Failure{Code: client.ExitFailed, Message: visibleLines(err.Error()), Cause: err}
	if known, ok := errors.AsType[*client.Failure](err); ok {
		f.Code = known.Code
	}
	return f
}

// subjectNames completes a subject as the first argument, and then files if the command takes one.
func (c *connection) subjectNames(thenFile bool) completion {
	return func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 1 && thenFile {
			return nil, cobra.ShellCompDirectiveDefault
		}
		r, err := c.openRegistry(true)
		if err != nil || len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		defer r.Close()
		ctx, cancel := context.WithTimeout(context.Background(), completionTimeout)
		defer cancel()
		subjects, _ := r.Subjects(ctx, r.Qualify(""), false) // after a failure there is nothing to suggest
		return slices.DeleteFunc(subjects, func(s string) bool { return visible(s) != s }), cobra.ShellCompDirectiveNoFileComp
	}
}
