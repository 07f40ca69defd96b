package main

import (
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/cmd/kserver/internal/diagnose"
)

func newDiagnoseCommand(environ []string, stdout io.Writer) *cobra.Command {
	var file, log, client string
	var force bool
	cmd := &cobra.Command{
		Use:   "diagnose",
		Short: "Write one file for a bug report, without secrets",
		Long: `Write one file for a bug report about the broker on this machine, without secrets: version, limits,
disks, settings, metrics, the cluster's state, names and sizes of files in log.dirs, and the end of
the server log. The file contains no records. The broker need not be running, and nothing else is
changed.

Give the broker's own settings: the same --config, environment and flags. Without settings the
command uses those of the installed service. Information that is not available is left out, and
the file says why.`,
		Example: "  kserver diagnose --config /etc/kserver/server.properties\n  kserver diagnose --log kserver.log -f report.tar.gz",
		Args:    cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.StringVarP(&file, "file", "f", "kserver-diagnosis.tar.gz", "write the report to this `file`, or with - to standard output")
	flags.BoolVar(&force, "force", false, "replace the file if it exists")
	flags.StringVar(&log, "log", "", "read the end of the server log from this `file` instead of systemd's journal")
	flags.StringVar(&client, "command-config", "", "connect to the broker with security.protocol, ssl.* and sasl.* from this properties `file`")
	config := addConfigFlags(flags)
	config.addKeys([]string{"log.dirs", "metrics.listeners", "listeners"})
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := flagsFromEnvironment(flags, environ); err != nil {
			return usageError{err}
		}
		for _, variable := range environ {
			if value, ok := strings.CutPrefix(variable, cli.EnvFile+"="); ok && client == "" {
				client = value
			}
		}
		for _, override := range config.overrides {
			if !strings.Contains(override, "=") {
				return usageError{errors.New("--override: give it as key=value")}
			}
		}
		var settings []configs.Setting
		m, err := config.orInstalled(environ, cmd.ErrOrStderr())
		if err == nil { // the archive reports the error
			settings, _, err = m.config.gather(m.environ)
		}
		return diagnose.Write(cmd.Context(), stdout, cmd.ErrOrStderr(), file, force, diagnose.Config{
			Version: versionLine(), Settings: settings, SettingsErr: err, Environ: m.environ, Log: log, Client: client,
		})
	}
	return cmd
}
