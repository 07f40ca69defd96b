package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/report"
)

func newCommitCommand() *cobra.Command {
	common := new(commonOptions)
	var inFlight int
	cmd := &cobra.Command{
		Use:   "commit",
		Short: "Commit offsets asynchronously on one connection",
		Long: `Commit offsets asynchronously on one connection, and report the commits per second and their latency.

This is the load of an application that commits after each record. Each request has one offset, and the partitions take turns.
The client does not join the group, and fetches no records. The run fails unless the group ends up with the last offset sent.`,
		Example: `  kbench commit --temporary-topic --in-flight 100 -d 10s`,
		Args:    usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var c check
			common.validateWithoutRecords(&c)
			c.rule(inFlight >= 1 && inFlight <= maxBuffered, "--in-flight must be 1 to %d", maxBuffered)
			if err := c.err(); err != nil {
				return err
			}
			s, err := begin(cmd.Context(), common)
			if err != nil {
				return err
			}
			defer s.close()
			return common.conclude(cmd, s.finish(s.commit(inFlight)))
		},
	}
	common.registerWithoutRecords(cmd.Flags())
	cmd.Flags().IntVar(&inFlight, "in-flight", 100, "maximum commits without a response; 1 is a synchronous commit")
	return cmd
}

// commit commits the offsets of a new group until the time is up.
func (s *session) commit(inFlight int) error {
	o, t := s.o, s.target
	group := s.newGroups(newRun(), 1)[0]
	coordinator, err := t.coordinator(s.ctx, group)
	if err != nil {
		return err
	}
	// The client repeats this request until the coordinator has loaded its groups.
	if _, err := t.admin.FetchOffsets(s.ctx, group); err != nil && !isUnknownGroup(err) {
		return fmt.Errorf("fetch the offsets of group %s: %w", group, err)
	}
	committer, err := load.NewCommitter(s.ctx, &load.CommitOptions{
		Via: o.via, Coordinator: coordinator, ClientID: o.ClientID, Group: group, Topic: o.Topic, Partitions: t.endpoint.Partitions,
		InFlight: inFlight, Timeout: o.Timeout,
	})
	if err != nil {
		return err
	}
	defer committer.Close()
	w, err := s.newWindow(o.WarmUp)
	if err != nil {
		return err
	}
	s.result.Workload = fmt.Sprintf("one connection commits offsets, at most %d in flight", inFlight)
	m := load.NewMeter(w, 1)
	state := func(time.Duration) string { return fmt.Sprintf("%s  %d commits", clock(w), m.Counts().AllRecords) }
	err = s.measure(w, state, func(ctx context.Context) error { return committer.Run(ctx, m) })
	f := s.flow(m, 0)
	s.result.OffsetCommits = &report.OffsetCommits{Committed: f.Records, PerSecond: f.RecordsPerSecond, Latency: f.Latency}
	if err != nil || s.result.Interrupted {
		return err
	}
	partition, sent := committer.Last()
	offsets, err := t.admin.FetchOffsets(s.ctx, group)
	if stored, _ := offsets.Lookup(o.Topic, partition); err == nil && stored.At != sent {
		err = fmt.Errorf("%w: the last commit had the offset %d, but the group has %d", errIntegrity, sent, stored.At)
	}
	return err
}
