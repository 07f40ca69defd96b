package cli

import (
	"slices"

	"github.com/spf13/cobra"

	"kserver/client/connflags"
)

// The environment variables of the commands. The broker must not read them as settings.
const (
	EnvBootstrap = connflags.EnvBootstrap
	EnvUser      = connflags.EnvUser
	EnvPassword  = connflags.EnvPassword
	EnvProfile   = connflags.EnvProfile
	EnvFile      = connflags.EnvFile

	EnvRegistry         = "KSERVER_REGISTRY"
	EnvRegistryUser     = "KSERVER_REGISTRY_USER"
	EnvRegistryPassword = "KSERVER_REGISTRY_PASSWORD"
)

// IsVariable reports whether the commands use the environment variable.
func IsVariable(name string) bool {
	return slices.Contains([]string{
		EnvBootstrap, EnvUser, EnvPassword, EnvProfile, EnvFile, EnvRegistry, EnvRegistryUser, EnvRegistryPassword,
	}, name)
}

// connection holds the flags that a command shares with its subcommands.
type connection struct {
	connflags.Flags
	output   string // --output, if the command has it
	registry string // --registry, if the command has it
}

// newConnection adds the connection flags to a command and its subcommands.
func newConnection(cmd *cobra.Command, environ []string) *connection {
	c := new(connection)
	cmd.PersistentFlags().SortFlags = false
	c.Register(cmd.PersistentFlags(), environ, cmd.ErrOrStderr)
	return c
}
