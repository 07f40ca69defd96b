package connflags

import (
	"fmt"
	"maps"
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
	case err != nil || c.usesProfile:
		return err
	case c.file == "":
		if c.given("profile") || c.given("command-config") {
			c.doubtDefault("--profile or --command-config is empty")
		}
		return nil
	case c.usesTLS() || c.saslMechanism != "" || c.saslUser != "":
		return client.Usagef("--command-config cannot be combined with other TLS or SASL flags")
	}
	if c.loaded, err = clientconfig.Load(c.file, c.Environ); err != nil {
		return client.Usagef("--command-config: %w", err)
	}
	named := addresses(strings.Split(c.loaded.Bootstrap, ","))
	if c.bootstrapGiven() {
		return nil
	}
	if len(named) == 0 {
		c.checkAddressKeys()
		return nil
	}
	for _, address := range named {
		if _, err := client.ParseAddress(address); err != nil {
			return client.Usagef("%s: bootstrap.servers %w", c.file, err)
		}
	}
	shared := c.usesAny(named)
	if c.envBootstrap && !shared {
		c.conflict = client.Usagef("%s names %s, but %s names %s: unset the variable, or give both -b and --command-config",
			c.file, strings.Join(named, ", "), EnvBootstrap, c.Where())
	}
	c.Bootstrap, c.fileAlone = named, c.given("command-config") && (!c.envBootstrap || !shared)
	return nil
}

// checkAddressKeys notes a conflict if a file without bootstrap.servers seems to name its cluster with another key,
// unless the environment names the same cluster.
func (c *Flags) checkAddressKeys() {
	for _, key := range slices.Sorted(maps.Keys(c.loaded.AddressKeys)) {
		why := c.file + " has " + key + ", but no address in bootstrap.servers"
		c.doubtDefault(why)
		meant := addresses(strings.Split(c.loaded.AddressKeys[key], ","))
		leftEmpty := key == "bootstrap.servers" // any other key without a value may be followed by a YAML list
		if c.envBootstrap && !leftEmpty && !c.usesAny(meant) {
			c.conflict = client.Usagef("%s, and %s may name another cluster (%s): name the cluster with -b", why, EnvBootstrap, c.Where())
		}
	}
}

// usesAny reports whether one of the addresses is a bootstrap server.
func (c *Flags) usesAny(list []string) bool {
	return slices.ContainsFunc(list, func(address string) bool {
		return slices.ContainsFunc(addresses(c.Bootstrap), func(other string) bool { return fold(other) == fold(address) })
	})
}

// doubtDefault notes why the user may not have meant the default cluster, unless another one is named.
func (c *Flags) doubtDefault(why string) {
	if !c.bootstrapGiven() && !c.envBootstrap {
		c.conflict = client.Usagef("%s: name the cluster with -b", why)
	}
}

// Conflict returns an error if Resolve has found signs that the user may mean another cluster. A command must then change nothing.
func (c *Flags) Conflict() error { return c.conflict }

// WarnOfVariable warns that an address from the environment is used, if nothing shows that it belongs to the file's cluster.
func (c *Flags) WarnOfVariable(name, address string) {
	if c.fileAlone {
		fmt.Fprintf(c.stderr(), "warning: %s selects %s, which may not belong to the cluster of %s\n", name, address, c.file)
	}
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
