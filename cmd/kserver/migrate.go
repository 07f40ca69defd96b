package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cmd/kserver/internal/migrate"
	"kserver/security/clientconfig"
)

// linkAdvice names the other way to migrate. A client cannot tell whether a cluster is a managed service.
const linkAdvice = "if the brokers cannot be replaced in place (ZooKeeper, an old or a managed Kafka), " +
	"kserver link copies the topics to a new cluster with the same offsets; see docs/link.md"

// migration holds the flags that the subcommands of kserver migrate share.
type migration struct {
	conn             cli.Connection
	environ          []string
	controllerConfig string
}

func newMigrateCommand(environ []string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "migrate",
		Short: "Check a Kafka cluster, and show the next step of replacing it with kserver",
		Long: `Check a running Apache Kafka cluster, and show the next step of replacing it with kserver, one node at a
time. These commands change nothing. They need the permissions Describe and DescribeConfigs on the cluster,
on all topics and on all groups.`,
		Example: "  kserver migrate check -b kafka-1:9092\n  kserver migrate status --wait -b kafka-1:9092,kafka-2:9092",
	}
	m := &migration{conn: cli.NewConnection(cmd, environ), environ: environ}
	cmd.PersistentFlags().StringVar(&m.controllerConfig, "controller-config", "",
		"connect to dedicated controllers with security.protocol, ssl.* and sasl.* from this properties `file`")
	cmd.AddCommand(m.checkCommand(), m.statusCommand())
	return cmd
}

func (m *migration) checkCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check",
		Short: "List what would block the migration, or change with it",
		Long: `List what would block the migration, or change with it: feature levels, ZooKeeper, Java plugins, tiered
topics, settings that kserver refuses or ignores, defaults that differ, and partitions that a restart takes
offline. What cannot be read is listed too. The exit code is 1 if there is a blocker.

Kafka does not show secrets, so also run the command on each node with --config, as the user and in the
environment of the broker. It then checks only that node's settings, unless you also give -b.`,
		Example: "  kserver migrate check -b kafka-1:9092\n  kserver migrate check --config /etc/kafka/server.properties",
	}
	config := addConfigFlags(cmd.Flags())
	m.conn.Define(cmd, func(s cli.Session) error {
		local := config.file != "" || len(config.overrides) > 0
		report := migrate.NewReport()
		if local && !cmd.Flags().Changed("bootstrap-server") && !cmd.Flags().Changed("profile") {
			report.Add(migrate.Unchecked, "cluster", "the running cluster: give -b")
		} else {
			t, err := m.target(s)
			if err != nil {
				return err
			}
			if report, err = cli.Ask(s, false, t.Check, nil); err != nil {
				if errors.As(client.Cause(err), new(*kerr.Error)) { // a managed service refuses some of the requests
					s.Warn([]string{linkAdvice})
				}
				return err
			}
		}
		if local {
			if err := m.checkLocal(config, report); err != nil {
				return err
			}
		}
		if report.Ready && !local {
			report.Add(migrate.Note, "cluster", linkAdvice)
		}
		if err := s.Show(report, func(w io.Writer) error { return printReport(w, report) }); err != nil || report.Ready {
			return err
		}
		return client.Failf(client.ExitFailed, "the migration is blocked\nkserver: %s", linkAdvice)
	})
	return cmd
}

// checkLocal adds the findings about the settings with which kserver would start on this machine.
func (m *migration) checkLocal(config *configFlags, report *migrate.Report) error {
	settings, notices, err := config.gather(m.environ)
	switch {
	case err != nil && settings == nil:
		return usageError{err}
	case err != nil: // such as a config provider that kserver lacks
		report.Add(migrate.Blocker, "settings", strings.Split(err.Error(), "\n")...)
	}
	report.Add(migrate.Warning, "settings", notices...)
	report.CheckSettings(settings)
	return nil
}

func (m *migration) statusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show which nodes run what, the next step, and whether the way back is open",
		Long: `Show which nodes run Kafka and which kserver, the next step of the migration, and whether the way back to
Kafka is still open. The exit code is 0 if the next step is safe now, or if the migration is done, and 1 if not.
A step is safe when all nodes are up, all partitions are in sync, and all voters and standbys have caught up.
An outage that waiting cannot avoid, such as that of a partition with a single replica, is only a warning.

With --wait, repeat the check until the next step is safe, also while no broker responds. The wait has no
limit unless you give --timeout.`,
		Example: "  kserver migrate status -b kafka-1:9092\n  kserver migrate status --wait --timeout 30m -b kafka-1:9092,kafka-2:9092",
	}
	wait := cmd.Flags().Bool("wait", false, "wait until the next step is safe")
	m.conn.Define(cmd, func(s cli.Session) error {
		t, err := m.target(s)
		if err != nil {
			return err
		}
		status, err := cli.Ask(s, *wait, t.Status, (*migrate.Status).WaitsFor)
		if err != nil {
			return err
		}
		if err := s.Show(status, func(w io.Writer) error { return printMigrationStatus(w, status) }); err != nil || status.Next.Safe {
			return err
		}
		return client.Failf(client.ExitFailed, "no step is safe now")
	})
	return cmd
}

func (m *migration) target(s cli.Session) (t migrate.Target, err error) {
	if t.Brokers, err = s.Config(); err != nil || m.controllerConfig == "" {
		return t, err
	}
	file, err := clientconfig.Load(m.controllerConfig, m.environ)
	if err != nil {
		return t, client.Usagef("--controller-config: %w", err)
	}
	s.Warn(file.Notices)
	t.Controllers = &client.Config{Timeout: t.Brokers.Timeout, Dial: file.Dial(t.Brokers.NetDialer()), SASL: file.Login}
	return t, nil
}

func printReport(w io.Writer, r *migrate.Report) error {
	var text strings.Builder
	for _, f := range r.Findings {
		if f.Where != "" {
			f.Message = f.Where + ": " + f.Message
		}
		cli.Labelled(&text, string(f.Level), f.Message)
	}
	if r.Ready {
		text.WriteString("no blocker found\n")
	}
	_, err := io.WriteString(w, text.String())
	return err
}

func printMigrationStatus(w io.Writer, s *migrate.Status) error {
	var rows [][]string
	for _, n := range s.Nodes {
		var roles []string
		if n.Broker {
			roles = append(roles, "broker")
		}
		if n.ID == s.Controller {
			roles = append(roles, "active controller")
		} else if n.Voter {
			roles = append(roles, "controller")
		}
		rows = append(rows, []string{fmt.Sprint(n.ID), n.Address, strings.Join(roles, ", "), string(n.Runs)})
	}
	if err := cli.Table(w, "NODE ADDRESS ROLES RUNS", rows); err != nil {
		return err
	}
	var text strings.Builder
	label := "next step"
	if s.Next.Node >= 0 && !s.Next.Safe {
		label = "next step, not safe yet"
	}
	cli.Labelled(&text, label, s.Next.Instruction)
	cli.Labelled(&text, "problem", s.Next.Reasons...)
	cli.Labelled(&text, "warning", s.Next.Warnings...)
	cli.Labelled(&text, "way back", string(s.WayBack)+"; "+s.WayBackReason)
	cli.Labelled(&text, "unchecked", s.Unchecked...)
	_, err := fmt.Fprint(w, "\n", text.String())
	return err
}
