package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/client/command"
	"kserver/protocol/operations"
)

func newLinkPromoteCommand(c *connection) *cobra.Command {
	return promotionCommand(c, operations.LinkPromote, &cobra.Command{
		Use:   "promote NAME",
		Short: "Turn mirrors into ordinary topics, or refuse if that would lose anything",
		Long: `Turn mirrors into ordinary topics, and wait until they accept writes. Forwarded producers see only a pause.
The command refuses if the source has another producer, an open transaction or a group that still consumes, or if a mirror lags.`,
		Example: "  kserver link promote prod --dry-run\n  kserver link promote prod --topics 'orders.*'",
	})
}

func newLinkFailoverCommand(c *connection) *cobra.Command {
	return promotionCommand(c, operations.LinkFailover, &cobra.Command{
		Use:   "failover NAME",
		Short: "Turn mirrors into ordinary topics without the source, and report where they were cut",
		Long: `Turn mirrors into ordinary topics without the source, and wait until they accept writes. This cannot be undone:
records that are not copied yet stay missing, and open transactions are aborted. --dry-run shows where it would cut.`,
		Example: "  kserver link failover prod --dry-run\n  kserver link failover prod",
	})
}

func promotionCommand(c *connection, action operations.LinkAction, cmd *cobra.Command) *cobra.Command {
	topics := cmd.Flags().StringArray("topics", nil, "only mirrors that match this `pattern`; repeatable (default: all, and end the link)")
	dryRun := dryRunFlag(cmd)
	check := func([]string) error {
		*topics = splitPatterns(*topics)
		_, err := matchWhole(*topics)
		return err
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, args []string) error {
		return promote(ctx, s, operations.AlterLink{Action: action, Name: args[0], Topics: *topics, ValidateOnly: *dryRun})
	})
	return c.linkArgument(cmd)
}

// promotion is the output of link promote and link failover. Its numbers may be operations.Unknown.
type promotion struct {
	linkResult
	Cuts []mirrorCut `json:"cuts"`
	// These are from the status of the link when the command began.
	Groups    int   `json:"groups"`
	OffsetsMs int64 `json:"offsets_ms"`
	ContactMs int64 `json:"contact_ms"`
	forwards  bool
}

// mirrorCut is where copying has ended in a partition. Lag is what the source had beyond that at the last contact.
type mirrorCut struct {
	operations.Partition
	Cut     int64 `json:"cut"`
	Lag     int64 `json:"lag_records"`
	Aborted int   `json:"aborted_transactions"`
	// Exposed is operations.MirrorPartition.Exposed.
	Exposed int64 `json:"exposed_records"`
}

func promote(ctx context.Context, s *session, change operations.AlterLink) error {
	l, err := client.DescribeLink(ctx, s.cluster.cl, change.Name, true)
	if err != nil {
		return err
	}
	ctx, cancel := s.cluster.step()
	defer cancel()
	altered, err := client.AlterLink(ctx, s.cluster.cl, change)
	if err != nil {
		return err
	}
	p := promotion{linkResult{linkPart(change, "promoted"), altered}, []mirrorCut{}, l.Groups, l.OffsetsMs, l.ContactMs, false}
	if altered.Obstacles.Total > 0 {
		return p.refuse(s.out, change.ValidateOnly)
	}
	topics := slices.Sorted(slices.Values(altered.Topics))
	for _, m := range mirrorsOf(l, topics) { // a promoted topic no longer shows why it had stopped
		p.forwards = p.forwards || m.Forwarding != nil
		if m.Problem != "" && change.Action == operations.LinkFailover {
			p.Note("warning: topic %s: %s", m.Topic, m.Problem)
		}
	}
	if !change.ValidateOnly {
		if l, err = awaitPromotion(s, change.Name, topics); err != nil {
			return err
		}
	}
	mirrors := mirrorsOf(l, topics)
	for _, m := range mirrors {
		p.addCuts(m)
	}
	if !change.ValidateOnly || change.Action == operations.LinkFailover { // a promotion would wait for them
		p.noteForwarded()
	}
	p.Title = fmt.Sprintf("link %s: %s %s", p.Name, count(len(topics), "topic"), p.Done)
	err = s.out.show(p, func(w io.Writer) error { return p.print(w, change.Action == operations.LinkFailover) })
	if unseen := len(topics) - len(mirrors); unseen > 0 {
		return client.Failf(client.ExitFailed, "the state of %s is unknown: deleted, or hidden by ACLs", count(unseen, "topic"))
	}
	return err
}

// mirrorsOf returns the mirrors whose topics are in a sorted list.
func mirrorsOf(l operations.LinkStatus, topics []string) []operations.MirrorStatus {
	return slices.DeleteFunc(slices.Clone(l.Mirrors), func(m operations.MirrorStatus) bool {
		_, found := slices.BinarySearch(topics, m.Topic)
		return !found
	})
}

func awaitPromotion(s *session, link string, topics []string) (l operations.LinkStatus, err error) {
	err = s.await(task{name: "the promotion", unit: "topic", poll: func(ctx context.Context) (r remaining, err error) {
		l, err = client.DescribeLink(ctx, s.cluster.cl, link, true)
		for _, m := range mirrorsOf(l, topics) {
			if m.State == operations.MirrorPromoted {
				continue
			}
			if r.items++; m.Problem != "" {
				r.waiting = append(r.waiting, "topic "+m.Topic+": "+m.Problem)
			}
		}
		return r, err
	}})
	return l, err
}

func (p *promotion) addCuts(m operations.MirrorStatus) {
	for _, part := range m.Partitions {
		cut := mirrorCut{operations.Partition{Topic: m.Topic, Index: part.Index}, part.End, operations.Unknown, part.OpenTxns, part.Exposed}
		if part.End != operations.Unknown && part.SourceEnd >= part.End {
			cut.Lag = part.SourceEnd - part.End
		}
		p.Cuts = append(p.Cuts, cut)
	}
}

// refuse returns the obstacles as an error. JSON output has them too. A dry run also names what would be left out.
func (p promotion) refuse(out *output, dryRun bool) error {
	p.Done = "refused"
	message := "link " + p.Name + ": the promotion is refused, and no topic has changed:"
	for _, obstacle := range operations.Summarize(p.Obstacles) {
		message += "\n  " + visible(obstacle)
	}
	if dryRun {
		for _, reason := range operations.Summarize(p.NotCopied) {
			message += "\nnot copied: " + visible(reason)
		}
	}
	message += "\nTo do without a topic or group, use kserver link alter with --exclude-topics or --exclude-groups." +
		"\nTo switch without these checks, use kserver link failover."
	return errors.Join(out.show(p, func(io.Writer) error { return nil }), client.Failf(client.ExitFailed, "%s", message))
}

func (p promotion) print(w io.Writer, failover bool) error {
	headings, columns := "TOPIC PARTITION CUT", 3
	if failover {
		headings, columns = headings+" LAST-KNOWN-LAG ABORTED-TRANSACTIONS", 5
		p.Note("last contact with the source: %s", knownTime(p.ContactMs, " ago"))
		p.Note("records that the source has from the cut on are missing here; there can be more than the last known lag")
		p.Note("topic settings: up to a minute older than the last contact; check any retention that was raised since then")
		p.Note("group offsets: %s; consumers repeat what they have read since then", groupOffsetsAge(p.Groups, p.OffsetsMs))
	}
	if slices.ContainsFunc(p.Cuts, func(c mirrorCut) bool { return c.Aborted > 0 }) {
		p.Note("a transaction that is aborted in one partition can be committed in another")
	}
	for _, reason := range operations.Summarize(p.NotCopied) {
		p.Note("not copied: %s", reason)
	}
	var rows [][]string
	for _, c := range p.Cuts {
		rows = append(rows, []string{c.Topic, fmt.Sprint(c.Index), knownNumber(c.Cut), knownNumber(c.Lag), fmt.Sprint(c.Aborted)}[:columns])
	}
	return errors.Join(printPlan(w, command.Plan{p.PlanPart}), Table(w, headings, rows))
}

// noteForwarded says how many acknowledged forwarded records are missing.
func (p *promotion) noteForwarded() {
	exposed := slices.DeleteFunc(slices.Clone(p.Cuts), func(c mirrorCut) bool { return c.Exposed == 0 })
	for _, c := range exposed {
		p.Note("partition %s/%d: acknowledged forwarded records that are missing, all of producers without idempotence: at most %s",
			c.Topic, c.Index, knownNumber(c.Exposed))
	}
	if p.forwards && len(exposed) == 0 {
		p.Note("forwarded records: no acknowledged one is missing")
	}
}
