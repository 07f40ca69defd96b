package main

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"kserver/cluster/configs"
	"kserver/cmd/kserver/internal/doctor"
)

func newDoctorCommand(environ []string, stdout io.Writer) *cobra.Command {
	var output string
	var volumes doctor.Volumes
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check whether this machine is set up to run the broker well",
		Long: `Check whether this machine is set up to run the broker well, and show how to fix each problem. The
checks cover limits, memory, kernel, clock, disks, file permissions, ports, advertised addresses,
certificates, the object store, and whether the controllers accept this node. The command writes
only a test object to the store, which it deletes again, and is safe to use while the broker is running.
It then also warns of throttled clients, slow brokers and uneven load.

To learn how much the disks carry and which setting helps, give their limits with --volume, or use
--measure. That loads each volume fully for three seconds, through a temporary file of 64 MiB. It
delays a running broker, and finds only the capacity that the broker leaves.

Without settings it uses those of the installed service, and checks file access for the service's
user. Otherwise run it as the broker's user, with the same --config, environment and flags. The
exit code is 1 when there is a problem.`,
		Example: "  kserver doctor --config /etc/kserver/server.properties\n  kserver doctor --log.dirs /data1,/data2 --measure\n" +
			"  kserver doctor --volume 1ms,3000,125MiB",
		Args: cobra.NoArgs,
	}
	config := addConfigFlags(cmd.Flags())
	config.addKeys([]string{"listeners", "advertised.listeners", "log.dirs", "log.journal.dir", configs.RemoteURL})
	cmd.Flags().StringVarP(&output, "output", "o", "table", "output format: table or json")
	cmd.Flags().BoolVar(&volumes.Measure, "measure", false, "measure the volumes whose limits are not given, and show what they carry")
	cmd.Flags().Var(&volumes.Data, "volume", "limits of each volume of log.dirs, as in 1ms,3000,125MiB; shows what it carries")
	cmd.Flags().Var(&volumes.Journal, "journal-volume", "limits of the volume that log.journal.dir has, or would have")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if output != "table" && output != "json" {
			return usageError{fmt.Errorf("--output %s: give table or json", output)}
		}
		if err := flagsFromEnvironment(cmd.Flags(), environ); err != nil {
			return usageError{err}
		}
		m, err := config.orInstalled(environ, cmd.ErrOrStderr())
		if err != nil {
			return usageError{err}
		}
		broker, err := m.read()
		if err != nil {
			return usageError{err}
		}
		var service doctor.Service
		if s := m.service; s != nil {
			service = doctor.Service{User: s.User, Group: s.Group, StateDirs: s.StateDirs, Config: m.config.file}
		}
		findings := slices.Concat(doctor.Examine(cmd.Context(), broker), doctor.Permissions(broker, service),
			doctor.Capacity(broker, volumes))
		if err := printFindings(stdout, findings, output == "json"); err != nil {
			return err
		}
		if !doctor.Healthy(findings) {
			return exitError(exitFailed)
		}
		return nil
	}
	return cmd
}

func printFindings(w io.Writer, findings []doctor.Finding, asJSON bool) error {
	if asJSON {
		e := json.NewEncoder(w)
		e.SetEscapeHTML(false)
		e.SetIndent("", "  ")
		return e.Encode(findings)
	}
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, f := range findings {
		fmt.Fprintf(out, "%s\t%s\t%s\n", f.Level, f.Check, f.Result)
		if f.Advice != "" {
			fmt.Fprintf(out, "\t\t-> %s\n", f.Advice)
		}
	}
	return out.Flush()
}
