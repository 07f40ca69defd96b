package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/cluster/tier/bucket"
	"kserver/cmd/kserver/internal/restore"
)

// restoration holds what the subcommands of kserver restore share.
type restoration struct {
	conn    cli.Connection
	environ []string
}

func newRestoreCommand(environ []string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore",
		Short: "Restore a deleted topic or a whole cluster from the bucket",
		Long: `List what the bucket of tiered storage holds, and restore a deleted topic or a whole cluster from it.

The commands use the bucket themselves. Give them its settings as for a broker: with --config, in the
environment or as flags. Without settings they use those of the installed service.`,
		Example: "  kserver restore list --remote.log.storage.url s3://kafka/production\n  kserver restore topic orders --config server.properties",
	}
	r := &restoration{conn: cli.NewConnection(cmd, environ), environ: environ}
	cmd.AddCommand(r.listCommand(), r.topicCommand(), r.clusterCommand())
	return cmd
}

func (r *restoration) listCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the topics in the bucket, and how far their records reach",
		Long:    "List the topics in the bucket, also the deleted ones, and how far their records reach. This needs no cluster.",
		Example: "  kserver restore list --remote.log.storage.url s3://kafka/production",
	}
	r.define(cmd, false, printBucket, func(ctx context.Context, with *restore.Restorer) (*restore.Report, error) { return with.List(ctx) })
	return cmd
}

func (r *restoration) topicCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "topic TOPIC",
		Short: "Restore a deleted topic into the running cluster",
		Long: `Restore a deleted topic, given by its name or id, with its settings and offsets. This is possible for
remote.log.delete.grace.ms after the deletion. Records that had not been uploaded are lost, and so are the
offsets of consumer groups. It needs the permissions Alter on the cluster and Create on the topic.`,
		Example: "  kserver restore topic orders --config server.properties",
	}
	r.define(cmd, true, printRestoredTopics, func(ctx context.Context, with *restore.Restorer) (*restore.Report, error) {
		return with.RestoreTopic(ctx, cmd.Flags().Arg(0))
	})
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) != 1 {
			return usageError{errors.New("restore topic: give the name or the id of one topic")}
		}
		return nil
	}
	return cmd
}

func (r *restoration) clusterCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Restore the topics, ACLs, users, quotas and group offsets into a new cluster",
		Long: `Restore the topics, ACLs, users, quotas, dynamic settings and group offsets of a lost cluster. First start all
nodes of a new cluster on empty disks, with the same remote.log.storage.url. It may have other node ids, and
fewer brokers. Run the command as a super user, and keep other clients away until it has finished.

The command refuses if the old cluster still writes to the bucket. Afterwards only the new cluster can write to
it. It is safe to interrupt and to repeat.`,
		Example: "  kserver restore cluster --config server.properties -b kafka-1:9092",
	}
	without := cmd.Flags().StringSlice("without", nil, "leave out these `topics`; they then count as deleted")
	r.define(cmd, true, printRestoredCluster, func(ctx context.Context, with *restore.Restorer) (*restore.Report, error) {
		return with.RestoreCluster(ctx, *without)
	})
	return cmd
}

// define makes do the action of a subcommand. It opens the store, and connects to the cluster if online is true.
func (r *restoration) define(cmd *cobra.Command, online bool, show func(*strings.Builder, *restore.Report) error,
	do func(context.Context, *restore.Restorer) (*restore.Report, error),
) {
	config := addConfigFlags(cmd.Flags())
	config.addKeys([]string{configs.RemoteURL})
	r.conn.Define(cmd, func(s cli.Session) error {
		settings, err := r.storeSettings(cmd, config)
		if err != nil {
			return usageError{err}
		}
		store, err := bucket.Open(settings)
		if err != nil {
			return err
		}
		with := &restore.Restorer{
			Store: bucket.WithDeadlines(store, settings.RequestTimeout), Progress: func(text string) { cmd.PrintErrln(text) },
		}
		if online {
			if with.Client, with.Timeout, err = s.Connect(); err != nil {
				return err
			}
		}
		report, err := do(s.Context(), with)
		if err != nil {
			return err
		}
		s.Warn(report.Warnings)
		return s.Show(report, func(w io.Writer) error {
			var out strings.Builder
			err := show(&out, report)
			if err == nil {
				_, err = io.WriteString(w, out.String())
			}
			return err
		})
	})
}

func (r *restoration) storeSettings(cmd *cobra.Command, config *configFlags) (configs.Remote, error) {
	if err := flagsFromEnvironment(cmd.Flags(), r.environ); err != nil {
		return configs.Remote{}, err
	}
	m, err := config.orInstalled(r.environ, cmd.ErrOrStderr())
	if err != nil {
		return configs.Remote{}, err
	}
	b, err := m.read()
	if err != nil {
		return configs.Remote{}, err
	}
	if b.Remote.URL == "" {
		return configs.Remote{}, fmt.Errorf("name the bucket with --%s, or give a broker's settings with --config", configs.RemoteURL)
	}
	return b.Remote, nil
}

func printBucket(out *strings.Builder, r *restore.Report) error {
	if r.Owner != "" {
		fmt.Fprintf(out, "The bucket belongs to the cluster %s, last seen at %s.\n", r.Owner, moment(r.Heartbeat))
	}
	fmt.Fprintf(out, "Metadata of %s. ACLs: %d. Users: %d. Quotas: %d.\n\n", moment(r.Metadata), r.ACLs, r.Users, r.Quotas)
	var rows [][]string
	for _, t := range r.Topics {
		rows = append(rows, append(storedRow(t), moment(t.Deleted), t.ID.String()))
	}
	return cli.Table(out, storedHeadings+" DELETED ID", rows)
}

func printRestoredTopics(out *strings.Builder, r *restore.Report) error {
	var rows [][]string
	var empty []string
	for _, t := range r.Topics {
		row := storedRow(t)
		if rows = append(rows, row); row[2] == noRecords {
			empty = append(empty, t.Name)
		}
	}
	if err := cli.Table(out, storedHeadings, rows); err != nil {
		return err
	}
	out.WriteString("\nRestored. Records after the last upload are lost: UNTIL is the earliest time at which a partition ends.\n")
	if len(empty) > 0 {
		fmt.Fprintf(out, "Not tiered or never uploaded, and so restored without records: %s.\n", firstOf(empty))
	}
	return nil
}

func printRestoredCluster(out *strings.Builder, r *restore.Report) error {
	if err := printRestoredTopics(out, r); err != nil {
		return err
	}
	fmt.Fprintf(out, "Metadata of %s. ACLs: %d. Users: %d. Quotas: %d.\n", moment(r.Metadata), r.ACLs, r.Users, r.Quotas)
	fmt.Fprintf(out, "Groups with offsets: %d. Offsets that were moved back to the end of their partition: %d.\n", r.Groups, r.OffsetsCut)
	return nil
}

const (
	storedHeadings = "TOPIC PARTITIONS RECORDS SIZE END-OFFSETS UNTIL"
	noRecords      = "none"
)

// storedRow sums up the partitions of a topic in the bucket.
func storedRow(t *restore.Topic) []string {
	kind, bytes := noRecords, int64(0)
	var until time.Time
	var ends []string
	for i, s := range t.Stored {
		if ends = append(ends, fmt.Sprint(t.End(int32(i)))); s == nil || s.End == 0 {
			continue
		}
		if kind = "tiered"; s.Snapshot {
			kind = "snapshot"
		}
		if bytes += s.Bytes; !s.Until.IsZero() && (until.IsZero() || s.Until.Before(until)) {
			until = s.Until
		}
	}
	if t.Damaged {
		kind = "damaged"
	}
	const shown = 4 // --output json has all
	if len(ends) > shown {
		ends = append(ends[:shown], "...")
	}
	return []string{t.Name, fmt.Sprint(t.Partitions), kind, humanize.IBytes(uint64(bytes)), strings.Join(ends, ","), moment(until)}
}

func moment(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}
