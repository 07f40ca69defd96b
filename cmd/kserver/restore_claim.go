package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"kserver/client/cli"
	"kserver/cmd/kserver/internal/restore"
)

func (r *restoration) claimCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "claim",
		Short: "Let the running cluster use a bucket that it refuses, and give up what only the bucket has",
		Long: `Let the running cluster use a bucket that it refuses: a new one, or one that is ahead of the cluster because
the disks are an old copy. The brokers then cut the bucket back to their own logs. Records that only the bucket
has are deleted after remote.log.delete.grace.ms. To keep them, use kserver restore cluster on new nodes instead.
The older recovery points are given up too.

The command refuses while another copy of the cluster writes to the bucket. It needs Alter on the cluster.`,
		Example: "  kserver restore claim --give-up-newer-records --config server.properties",
	}
	sure := cmd.Flags().Bool("give-up-newer-records", false, "confirm that the records which the cluster lacks may be deleted")
	dryRun := cli.DryRunFlag(cmd)
	show := func(out *strings.Builder, r *restore.Report) error {
		text := "The bucket now belongs to this copy of the cluster %s. Its brokers begin to write within a minute.\n"
		if *dryRun {
			text = "This copy of the cluster %s could claim the bucket. That gives up the records that only the bucket has.\n"
		}
		fmt.Fprintf(out, text, r.Owner)
		return nil
	}
	r.define(cmd, true, show, func(ctx context.Context, with *restore.Restorer) (*restore.Report, error) {
		if !*sure && !*dryRun {
			return nil, errors.New("the records that only the bucket has would be deleted: see kserver restore list, " +
				"and confirm with --give-up-newer-records")
		}
		return with.Claim(ctx)
	})
	return cmd
}

func (r *restoration) forgetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "forget TOPIC",
		Short: "Remove a topic that the cluster does not know from the bucket",
		Long: `Treat a topic of the bucket as deleted, given by its name or id. It is removed after remote.log.delete.grace.ms.
This is for the topics that kserver restore list shows as unknown: the cluster lacks them, and has no record of their deletion.`,
		Example: "  kserver restore forget orders --config server.properties",
	}
	dryRun := cli.DryRunFlag(cmd)
	show := func(out *strings.Builder, r *restore.Report) error {
		text := "The topic %s now counts as deleted, and is removed after the grace period.\n"
		if *dryRun {
			text = "The topic %s could be removed from the bucket.\n"
		}
		fmt.Fprintf(out, text, r.Topics[0].ID)
		return nil
	}
	r.define(cmd, false, show, func(ctx context.Context, with *restore.Restorer) (*restore.Report, error) {
		return with.Forget(ctx, cmd.Flags().Arg(0))
	})
	cmd.Args = oneTopic
	return cmd
}

func oneTopic(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return usageError{fmt.Errorf("restore %s: give the name or the id of one topic", cmd.Name())}
	}
	return nil
}

func oneGroup(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return usageError{fmt.Errorf("restore %s: give the name of one group", cmd.Name())}
	}
	return nil
}
