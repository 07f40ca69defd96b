package connflags

import (
	"slices"
	"strings"

	"kserver/client"
	"kserver/security/clientconfig"
)

// Resolve selects the cluster: that of -b, or else of the profile or properties file, or else of the environment.
// It reads the file only once, because that may be a pipe.
func (c *Flags) Resolve() (err error) {
	if c.loaded != nil {
		return nil
	}
	switch err := c.useProfile(); {
	case err != nil || c.usesProfile || c.file == "":
		return err
	case c.usesTLS() || c.saslMechanism != "" || c.saslUser != "":
		return client.Usagef("--command-config cannot be combined with other TLS or SASL flags")
	}
	if c.loaded, err = clientconfig.Load(c.file, c.Environ); err != nil {
		return client.Usagef("--command-config: %w", err)
	}
	named := addresses(strings.Split(c.loaded.Bootstrap, ","))
	if c.bootstrapGiven() || len(named) == 0 {
		return nil
	}
	shared := false
	for _, address := range named {
		if _, err := client.ParseAddress(address); err != nil {
			return client.Usagef("%s: bootstrap.servers %w", c.file, err)
		}
		shared = shared || slices.ContainsFunc(addresses(c.Bootstrap), func(other string) bool { return fold(other) == fold(address) })
	}
	if c.envBootstrap && !shared {
		c.overruled = c.Bootstrap
	}
	c.Bootstrap = named
	return nil
}

// Conflict returns an error if Resolve has found no broker that both the file and the environment name. A command must then
// change nothing.
func (c *Flags) Conflict() error {
	if c.overruled == nil {
		return nil
	}
	return client.Usagef("%s names %s, but %s names %s: unset the variable, or give both -b and --command-config",
		c.file, c.Where(), EnvBootstrap, strings.Join(c.overruled, ", "))
}

// addresses drops the empty entries of a list, which would stand for the default cluster.
func addresses(list []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(address string) bool { return strings.TrimSpace(address) == "" })
}

// fold returns the same text for the spellings of an address, and "" for an invalid one.
func fold(address string) string {
	address, _ = client.ParseAddress(strings.ToLower(address))
	return strings.Replace(address, "localhost:", "127.0.0.1:", 1)
}
