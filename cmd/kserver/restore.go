package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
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
	// These are the flags for the fields of restore.Restorer.
	rehearse, acceptDamage, newestOffsets bool
}

func newRestoreCommand(environ []string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore",
		Short: "Restore a deleted topic or a whole cluster from the bucket",
		Long: `List or verify what the bucket of tiered storage holds, and restore a deleted topic or a whole cluster from it.

The commands use the bucket themselves. Give them its settings as for a broker: with --config, in the
environment or as flags. Without settings they use those of the installed service.`,
		Example: "  kserver restore list --remote.log.storage.url s3://kafka/production\n  kserver restore topic orders --config server.properties",
	}
	r := &restoration{conn: cli.NewConnection(cmd, environ), environ: environ}
	cmd.AddCommand(r.listCommand(), r.verifyCommand(), r.topicCommand(), r.clusterCommand(), r.claimCommand(), r.forgetCommand())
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

func (r *restoration) verifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Read and check every object that a restore needs",
		Long: `Read every object that a restore needs, and compare it with its checksums. The command fails if an object is
missing or damaged. It needs no cluster, only reads, and can run while the cluster writes to the bucket.`,
		Example: "  kserver restore verify --remote.log.storage.url s3://kafka/production",
	}
	r.define(cmd, false, printVerified, func(ctx context.Context, with *restore.Restorer) (*restore.Report, error) { return with.Verify(ctx) })
	return cmd
}

func (r *restoration) addDamageFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&r.acceptDamage, "accept-damage", false, "restore what is intact, even if segments or group offsets are missing")
}

func (r *restoration) topicCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "topic TOPIC",
		Short: "Restore a deleted topic into the running cluster",
		Long: `Restore a deleted topic, given by its name or id, with its settings and offsets. This is possible for
remote.log.delete.grace.ms after the deletion. The command waits until the brokers have uploaded the rest of
the topic. It needs the permissions Alter on the cluster and Create on the topic. To restore the offsets of
consumer groups, it needs Read on them and on the topic, and their consumers must be stopped.`,
		Example: "  kserver restore topic orders --config server.properties",
	}
	r.addDamageFlag(cmd)
	cli.DryRunFlag(cmd)
	r.define(cmd, true, printRestoredTopics, func(ctx context.Context, with *restore.Restorer) (*restore.Report, error) {
		return with.RestoreTopic(ctx, cmd.Flags().Arg(0))
	})
	cmd.Args = oneTopic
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
it. It is safe to interrupt and to repeat.

With --rehearse, the old cluster may keep running. Neither the command nor the new cluster writes to the
bucket, so read-only credentials are enough. Discard that cluster afterwards.`,
		Example: "  kserver restore cluster --config server.properties -b kafka-1:9092",
	}
	without := cmd.Flags().StringSlice("without", nil, "leave out these `topics`; they stay in the bucket until kserver restore forget")
	cmd.Flags().BoolVar(&r.newestOffsets, "newest-offsets", false, "restore the newest group offsets, even if their groups' output is lost")
	cmd.Flags().BoolVar(&r.rehearse, "rehearse", false, "restore into a scratch cluster, and leave the bucket to its owner")
	r.addDamageFlag(cmd)
	cli.DryRunFlag(cmd)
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
		dryRun, _ := cmd.Flags().GetBool("dry-run") // the commands that only read lack it
		with := &restore.Restorer{
			Store: bucket.WithDeadlines(store, settings.RequestTimeout), Progress: func(text string) { cmd.PrintErrln(text) },
			Rehearse: r.rehearse, AcceptDamage: r.acceptDamage, NewestOffsets: r.newestOffsets, DryRun: dryRun,
		}
		if online {
			if with.Client, with.Timeout, err = s.Connect(); err != nil {
				return err
			}
		}
		report, err := do(s.Context(), with)
		if report != nil {
			s.Warn(report.Warnings)
		}
		if err != nil {
			return err
		}
		report.DryRun = dryRun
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
	fmt.Fprintf(out, "Metadata of %s. ACLs: %d. Users: %d. Quotas: %d.\n", moment(r.Metadata), r.ACLs, r.Users, r.Quotas)
	fmt.Fprintf(out, "Checkpoint of the group offsets: %s.\n\n", cmp.Or(moment(r.OffsetsAsOf), "none"))
	var rows [][]string
	for _, t := range r.Topics {
		deleted := moment(t.Deleted)
		if t.Unconfirmed {
			deleted = "unknown"
		}
		rows = append(rows, append(storedRow(t), deleted, t.ID.String()))
	}
	return cli.Table(out, storedHeadings+" DELETED ID", rows)
}

func printVerified(out *strings.Builder, r *restore.Report) error {
	err := printBucket(out, r)
	out.WriteString("\nVerified. All objects that a restore needs are intact.\n")
	return err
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
	outcome := "Restored. Records after the last upload are lost"
	switch {
	case r.DryRun:
		outcome = "Nothing was changed. This could be restored, without the records after the last upload"
	case slices.ContainsFunc(r.Topics, func(t *restore.Topic) bool { return t.Damaged }):
		outcome = "Restored in part. Damaged records, and those after the last upload, are lost"
	case r.Rehearsal:
		outcome = "Rehearsed. A restore would lose the records after the last upload"
	}
	fmt.Fprintf(out, "\n%s: UNTIL is the earliest time at which a partition ends.\n", outcome)
	fmt.Fprintf(out, "For %.0f hours, or until you change it, retention.ms deletes nothing from restored topics.\n", restore.RetentionHold.Hours())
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
	if r.DryRun { // the offsets depend on the restored partitions
		return nil
	}
	fmt.Fprintf(out, "Groups with offsets: %d. Offsets that were moved back to the end of their partition: %d.\n", r.Groups, r.OffsetsCut)
	if !r.OffsetsAsOf.IsZero() {
		fmt.Fprintf(out, "The offsets are those of the checkpoint of %s.\n", moment(r.OffsetsAsOf))
	}
	if len(r.Rewound) == 0 {
		return nil
	}
	out.WriteString("\nThese groups process records again, up to NEWEST, because what they wrote may be lost:\n")
	var rows [][]string
	for _, o := range r.Rewound {
		rows = append(rows, []string{o.Group, o.Topic, fmt.Sprint(o.Partition), fmt.Sprint(o.Offset), fmt.Sprint(o.Newest)})
	}
	return cli.Table(out, "GROUP TOPIC PARTITION OFFSET NEWEST", rows)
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
