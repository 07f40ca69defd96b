package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/protocol/operations"
)

const lagHeadings = " LAG LAG-TIME LAST-CONTACT "

func newLinkListCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List the links", Example: "  kserver link list", Args: exactly()}
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, _ []string) error {
		links, err := client.DescribeLinks(ctx, s.cluster.cl)
		if err != nil {
			return err
		}
		return s.out.show(orEmpty(links), func(w io.Writer) error {
			var rows [][]string
			for _, l := range links {
				source := cmp.Or(l.Settings.SourceConfig, strings.Join(l.Settings.Source, ","))
				lag, lagTime, contact := lagCells(l.MirrorLag, l.State != operations.LinkEnded)
				topics, problems := fmt.Sprint(len(l.Mirrors)+l.Hidden), strings.Join(l.Problems, "; ")
				rows = append(rows, []string{l.Name, string(l.State), source, topics, lag, lagTime, contact, problems})
			}
			return Table(w, "LINK STATE SOURCE TOPICS"+lagHeadings+"PROBLEMS", rows)
		})
	})
	return cmd
}

func newLinkStatusCommand(c *connection) *cobra.Command {
	cmd := c.linkArgument(&cobra.Command{
		Use:     "status NAME",
		Aliases: []string{"describe"},
		Short:   "Show the lag of a link, its problems, and what it does not copy",
		Example: "  kserver link status prod\n  kserver link status prod --partitions",
	})
	partitions := cmd.Flags().Bool("partitions", false, "show each partition")
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, args []string) error {
		l, err := client.DescribeLink(ctx, s.cluster.cl, args[0], *partitions)
		if err != nil {
			return err
		}
		if err := checkNoneHidden(l); err != nil {
			s.out.note("warning: %v", err)
		}
		l.Mirrors = orEmpty(l.Mirrors)
		return s.out.show(l, func(w io.Writer) error {
			if _, err := fmt.Fprintln(w, linkSummary(l)); err != nil {
				return err
			}
			if *partitions {
				return printMirrorPartitions(w, l.Mirrors)
			}
			return printMirrors(w, l.Mirrors)
		})
	})
	return cmd
}

func linkSummary(l operations.LinkStatus) string {
	var text strings.Builder
	line := func(label string, values ...string) {
		for _, value := range values {
			fmt.Fprintf(&text, "%-18s  %s\n", label, visible(value))
		}
	}
	line("link", l.Name)
	line("state", string(l.State))
	line("source cluster", l.SourceCluster)
	for _, c := range linkChanges(operations.LinkSettings{}, l.Settings) {
		line(c.What, *c.New)
	}
	if l.State != operations.LinkEnded {
		line("lag in records", knownNumber(l.Records))
		line("lag in time", knownTime(l.Ms, ""))
		line("last contact", knownTime(l.ContactMs, " ago"))
		line("group offsets", groupOffsetsAge(l.Groups, l.OffsetsMs))
	}
	if back := l.Returned; back != nil {
		line("offsets at source", groupOffsetsAge(back.Groups, back.OffsetsMs))
	}
	line("problem", l.Problems...)
	overtaken := 0
	for _, m := range l.Mirrors {
		overtaken += m.Overtaken
	}
	if overtaken > 0 {
		line("overtaken", "the source's retention overtook the first copy in "+count(overtaken, "partition")+"; it went on from the new start")
	}
	line("not copied", operations.Summarize(l.NotCopied)...)
	return text.String()
}

func printMirrors(w io.Writer, mirrors []operations.MirrorStatus) error {
	var rows [][]string
	headings := "TOPIC PARTITIONS STATE" + lagHeadings
	forwards := slices.ContainsFunc(mirrors, func(m operations.MirrorStatus) bool { return m.Forwarding != nil })
	if forwards {
		headings += "FORWARDED DIRECT LAST-DIRECT-RECORD "
	}
	for _, m := range mirrors {
		state := string(m.State)
		if m.Failover {
			state += " by failover"
		}
		if m.Stopped > 0 {
			state += fmt.Sprintf(", %d stopped", m.Stopped)
		}
		if m.Unverified > 0 {
			state += fmt.Sprintf(", %d unverified", m.Unverified)
		}
		if m.Overtaken > 0 {
			state += fmt.Sprintf(", %d overtaken", m.Overtaken)
		}
		lag, lagTime, contact := lagCells(m.MirrorLag, m.State == operations.Mirroring)
		row := []string{m.Topic, fmt.Sprint(m.PartitionCount), state, lag, lagTime, contact}
		if t := m.Forwarding; t != nil {
			row = append(row, trafficCells(t.Recent)...)
		} else if forwards {
			row = append(row, "", "", "")
		}
		rows = append(rows, append(row, m.Problem))
	}
	return Table(w, headings+"PROBLEM", rows)
}

// trafficCells returns the rates of forwarded and of direct records, and the time of the last direct one.
func trafficCells(t *operations.RecentTraffic) []string {
	if t == nil {
		return []string{"unknown", "unknown", "unknown"}
	}
	last := knownTime(t.LastDirectMs, " ago")
	if t.LastDirectMs == operations.Unknown {
		last = "none in the " + knownTime(t.WatchedMs, " watched")
	}
	return []string{knownRate(t.ForwardedRate), knownRate(t.DirectRate), last}
}

func knownRate(perSecond float64) string {
	if perSecond == operations.Unknown {
		return "unknown"
	}
	return fmt.Sprintf("%.1f/s", perSecond)
}

func printMirrorPartitions(w io.Writer, mirrors []operations.MirrorStatus) error {
	var rows [][]string
	for _, m := range mirrors {
		for _, p := range m.Partitions {
			state := string(m.State)
			if p.Stopped && m.State == operations.Mirroring {
				state = "stopped"
			}
			if p.Unverified {
				state += ", unverified"
			}
			if p.OvertakenAt > 0 {
				state += fmt.Sprint(", skipped to ", p.OvertakenAt)
			}
			lag, lagTime, contact := lagCells(p.MirrorLag, m.State == operations.Mirroring)
			rows = append(rows, []string{
				m.Topic, fmt.Sprint(p.Index), state, knownNumber(p.End), knownNumber(p.SourceEnd), lag, lagTime, contact, p.Problem,
			})
		}
	}
	return Table(w, "TOPIC PARTITION STATE COPIED-TO SOURCE-END"+lagHeadings+"PROBLEM", rows)
}

// lagCells returns the cells below lagHeadings. They are empty once mirroring has ended.
func lagCells(lag operations.MirrorLag, mirroring bool) (records, lagTime, contact string) {
	if !mirroring {
		return "", "", ""
	}
	return knownNumber(lag.Records), knownTime(lag.Ms, ""), knownTime(lag.ContactMs, " ago")
}

func groupOffsetsAge(groups int, ms int64) string {
	if ms == operations.Unknown {
		return "age unknown"
	}
	return count(groups, "group") + ", as of " + knownTime(ms, " ago")
}

func knownNumber(n int64) string {
	if n == operations.Unknown {
		return "unknown"
	}
	return fmt.Sprint(n)
}

// knownTime formats milliseconds as seconds or larger units.
func knownTime(ms int64, suffix string) string {
	switch d := time.Duration(ms) * time.Millisecond; {
	case ms == operations.Unknown:
		return "unknown"
	case d < time.Minute:
		return fmt.Sprintf("%.1fs%s", d.Seconds(), suffix)
	default:
		return d.Round(time.Second).String() + suffix
	}
}
