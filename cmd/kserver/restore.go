package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/cluster/tier/bucket"
	"kserver/cluster/tier/stores"
	"kserver/cmd/kserver/internal/restore"
)

// restoration holds what the subcommands of kserver restore share.
type restoration struct {
	conn    cli.Connection
	environ []string
	// These are the flags for the fields of restore.Restorer.
	rehearse, acceptDamage, acceptEmpty, acceptOldPoint, newest, newestOffsets bool
	at                                                                         string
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
	cmd.AddCommand(r.listCommand(), r.verifyCommand(), r.topicCommand(), r.clusterCommand(), r.newerCommand(), r.offsetsCommand(),
		r.claimCommand(), r.forgetCommand())
	return cmd
}

func (r *restoration) listCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the recovery points and the topics in the bucket",
		Long: `List the recovery points, and the topics in the bucket with their offsets at the newest point, also the deleted
ones. This needs no cluster.`,
		Example: "  kserver restore list --remote.log.storage.url s3://kafka/production",
	}
	r.addAtFlag(cmd)
	r.define(cmd, false, printBucket, func(ctx context.Context, with *restore.Restorer) (*restore.Report, error) { return with.List(ctx) })
	return cmd
}

func (r *restoration) verifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Read and check every object that a restore needs",
		Long: `Read every object that a restore to any recovery point needs, and compare it with its checksums. The command fails if
an object is missing or damaged. It needs no cluster, only reads, and can run while the cluster writes to the bucket.`,
		Example: "  kserver restore verify --remote.log.storage.url s3://kafka/production",
	}
	r.define(cmd, false, printVerified, func(ctx context.Context, with *restore.Restorer) (*restore.Report, error) { return with.Verify(ctx) })
	return cmd
}

func (r *restoration) addAtFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&r.at, "at", "", "use the newest recovery point at or before this `time`: a date, or an age such as 9h")
}

// parseAt returns the time of --at, or zero.
func (r *restoration) parseAt(cmd *cobra.Command) (time.Time, error) {
	if !cmd.Flags().Changed("at") {
		return time.Time{}, nil
	}
	if cmd.Flags().Lookup("as") != nil && !cmd.Flags().Changed("as") {
		return time.Time{}, errors.New("--at needs --as NAME: the records of an older recovery point are restored beside the topic")
	}
	at, err := client.ParseTime(strings.TrimPrefix(r.at, "@"), time.Now())
	switch {
	case err != nil:
		return at, fmt.Errorf("--at: %w", err)
	case at.IsZero() || at.After(time.Now().Add(time.Minute)): // a broker's clock may be ahead
		return at, fmt.Errorf("--at %s is in the future, or before all recovery points", r.at)
	}
	return at, nil
}

func (r *restoration) addDamageFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&r.acceptDamage, "accept-damage", false, "restore what is intact, even if segments or group offsets are missing")
}

func (r *restoration) topicCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "topic TOPIC",
		Short: "Restore a deleted topic, or the backup of a live one under another name",
		Long: `Restore a deleted topic, given by its name or id, with its settings and offsets. This is possible for
remote.log.delete.grace.ms after the deletion. The command waits until the brokers have uploaded the rest of
the topic. It needs the permissions Alter on the cluster and Create on the topic. To restore the offsets of
consumer groups, it needs Read on them and on the topic, and their consumers must be stopped.

With --as, the records are copied within the bucket into a new topic that deletes and compacts nothing, without group
offsets. The copy has the records that a topic without compaction has deleted within remote.log.backup.retention.ms. It
ends at the recovery point that --at selects. Without --at, a live topic is copied up to the newest point, or up to
its last upload if it has deleted newer records. Once the copy has begun, its records are kept for 24 hours, and you
can interrupt and repeat the command.`,
		Example: "  kserver restore topic orders --config server.properties\n" +
			"  kserver restore topic orders --as orders-restored --at 9h --config server.properties",
	}
	as := cmd.Flags().String("as", "", "restore into a new topic with this `name`, and leave TOPIC as it is")
	r.addAtFlag(cmd)
	r.addDamageFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("as", "accept-damage")
	cli.DryRunFlag(cmd)
	r.define(cmd, true, printRestoredTopics, func(ctx context.Context, with *restore.Restorer) (*restore.Report, error) {
		if cmd.Flags().Changed("as") {
			return with.RestoreTopicAs(ctx, cmd.Flags().Arg(0), *as)
		}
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

All topics and groups return to the last recovery point, from which applications continue correctly. The command
counts the records that the bucket has after that point; kserver restore newer prints them afterwards.

With --at, they return to an older point, and the later points are given up. Topics that were deleted since are back.
ACLs, users, quotas, settings and schemas are the newest in any case.

The command refuses if a topic has no backup, or if the old cluster still writes to the bucket. Afterwards only the
new cluster can write to it. It is safe to interrupt and to repeat.

With --rehearse, the old cluster may keep running. Neither the command nor the new cluster writes to the
bucket, so read-only credentials are enough. Discard that cluster afterwards.`,
		Example: "  kserver restore cluster --config server.properties -b kafka-1:9092",
	}
	without := cmd.Flags().StringSlice("without", nil, "leave out these `topics`; they stay in the bucket until kserver restore forget")
	cmd.Flags().BoolVar(&r.acceptEmpty, "accept-empty", false, "restore the topics that have no backup, without records")
	cmd.Flags().BoolVar(&r.newest, "newest", false, "also restore the records after the recovery point; applications may skip or repeat work")
	cmd.Flags().BoolVar(&r.newestOffsets, "newest-offsets", false, "like --newest, and with the newest group offsets too")
	cmd.Flags().BoolVar(&r.acceptOldPoint, "accept-old-point", false, "return to the recovery point even if it is much older than the records")
	cmd.MarkFlagsMutuallyExclusive("accept-old-point", "newest")
	cmd.MarkFlagsMutuallyExclusive("accept-old-point", "newest-offsets")
	r.addAtFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("at", "newest")
	cmd.MarkFlagsMutuallyExclusive("at", "newest-offsets")
	cmd.Flags().BoolVar(&r.rehearse, "rehearse", false, "restore into a scratch cluster, and leave the bucket to its owner")
	r.addDamageFlag(cmd)
	cli.DryRunFlag(cmd)
	r.define(cmd, true, printRestoredCluster, func(ctx context.Context, with *restore.Restorer) (*restore.Report, error) {
		return with.RestoreCluster(ctx, *without)
	})
	return cmd
}

func (r *restoration) newerCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "newer TOPIC",
		Short: "Print the records that the last restore of the cluster has left out",
		Long: `Print the committed records of a topic that were newer than the recovery point of the last restore, as JSON lines for
kserver produce. They stay in the bucket for remote.log.delete.grace.ms after the restore. This needs no cluster.

Send them again only if their producer does not: Connect sources and Streams applications repeat that work by themselves.`,
		Example: "  kserver restore newer orders --config server.properties > orders.json\n" +
			"  kserver produce orders --file orders.json -i json --keep-partitions",
	}
	earlier := cmd.Flags().Uint("earlier", 0, "go back by this `number` of restores")
	r.define(cmd, false, nil, func(ctx context.Context, with *restore.Restorer) (*restore.Report, error) {
		out := bufio.NewWriter(cmd.OutOrStdout())
		return nil, cmp.Or(with.PrintNewer(ctx, out, cmd.Flags().Arg(0), *earlier), out.Flush())
	})
	cmd.Args = oneTopic
	return cmd
}

func (r *restoration) offsetsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "offsets GROUP",
		Short: "Print the offsets that a group had at a recovery point",
		Long:  "Print the offsets that a group had at a recovery point, as a file for kserver group reset-offsets. This needs no cluster.",
		Example: "  kserver restore offsets billing --at 9h --config server.properties > saved-offsets\n" +
			"  kserver group reset-offsets billing --from-file saved-offsets --execute",
	}
	r.addAtFlag(cmd)
	r.define(cmd, false, nil, func(ctx context.Context, with *restore.Restorer) (*restore.Report, error) {
		return nil, with.PrintOffsets(ctx, cmd.OutOrStdout(), cmd.Flags().Arg(0))
	})
	cmd.Args = oneGroup
	return cmd
}

// define makes do the action of a subcommand. It opens the store, and connects to the cluster if online is true.
// show is nil if do prints by itself.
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
		at, err := r.parseAt(cmd)
		if err != nil {
			return usageError{err}
		}
		store, err := stores.Open(settings)
		if err != nil {
			return err
		}
		dryRun, _ := cmd.Flags().GetBool("dry-run") // the commands that only read lack it
		with := &restore.Restorer{
			Store: bucket.WithDeadlines(store, settings.RequestTimeout), Progress: func(text string) { cmd.PrintErrln(text) },
			Rehearse: r.rehearse, AcceptDamage: r.acceptDamage, NewestOffsets: r.newestOffsets, DryRun: dryRun,
			Newest: r.newest, AcceptEmpty: r.acceptEmpty, AcceptOldPoint: r.acceptOldPoint, At: at,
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
		if err != nil || show == nil {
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
