package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/verify"
	"kserver/protocol/operations"
)

// parallelComparisons is the number of partitions that link verify reads at a time.
const parallelComparisons = 4

// The values of mirrorVerdict.Verdict.
const (
	verdictEqual      = "equal"
	verdictEmpty      = "nothing to compare"
	verdictDifferent  = "different"
	verdictUnverified = "not verified"
)

func newLinkVerifyCommand(c *connection) *cobra.Command {
	cmd := c.linkArgument(&cobra.Command{
		Use:   "verify NAME",
		Short: "Read the mirrors and their source, and compare all records",
		Long: `Compare all records and transaction markers up to the present end of each mirror, or up to its cut. Both sides can stay
in use. The brokers read the source, within the link's rate. The command fails if a partition differs, is stopped, or cannot
be read. Lag and the effects of retention and compaction are only reported.`,
		Example: "  kserver link verify prod\n  kserver link verify prod --topics 'orders.*'",
	})
	topics := cmd.Flags().StringArray("topics", nil, "only the mirrors that match this `pattern`; repeatable")
	var patterns []*regexp.Regexp
	check := func([]string) (err error) {
		*topics = splitPatterns(*topics)
		patterns, err = matchWhole(*topics)
		return err
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, args []string) error {
		l, err := client.DescribeLink(ctx, s.cluster.cl, args[0], true)
		if err != nil {
			return err
		}
		for _, reason := range operations.Summarize(l.NotCopied) {
			s.out.note("not copied: %s", visible(reason))
		}
		if l.Mirrors, err = selectMirrors(l, *topics, patterns); err != nil {
			return err
		}
		verdicts := compareMirrors(s, l)
		if err := s.signals.Err(); err != nil {
			return err
		}
		err = s.out.show(verdicts, func(w io.Writer) error { return printVerdicts(w, verdicts) })
		return errors.Join(err, checkVerdicts(verdicts), storeVerdicts(s.cluster, l.Name, verdicts))
	})
	return cmd
}

// selectMirrors returns the mirrors that match a pattern, or all. It fails if that could include a hidden one.
func selectMirrors(l operations.LinkStatus, given []string, patterns []*regexp.Regexp) ([]operations.MirrorStatus, error) {
	onlyNames := len(given) > 0
	for i, re := range patterns {
		if !slices.ContainsFunc(l.Mirrors, func(m operations.MirrorStatus) bool { return re.MatchString(m.Topic) }) {
			missing := client.Failf(client.ExitNotFound, "no mirror of link %s matches %s", l.Name, given[i])
			return nil, cmp.Or[error](checkNoneHidden(l), missing)
		}
		_, literal := re.LiteralPrefix()
		onlyNames = onlyNames && literal
	}
	if err := checkNoneHidden(l); err != nil && !onlyNames {
		return nil, client.Failf(client.ExitFailed, `%w; name each of the others with --topics, and write a dot as \.`, err)
	}
	if len(l.Mirrors) == 0 {
		return nil, client.Failf(client.ExitNotFound, "link %s has no mirrors", l.Name)
	}
	return slices.DeleteFunc(l.Mirrors, func(m operations.MirrorStatus) bool {
		return len(patterns) > 0 && !slices.ContainsFunc(patterns, func(re *regexp.Regexp) bool { return re.MatchString(m.Topic) })
	}), nil
}

// mirrorVerdict is a row of link verify. It has either a Result or a Problem.
type mirrorVerdict struct {
	operations.Partition
	Verdict string `json:"result"`
	*verify.Result
	Offset  *int64 `json:"offset,omitempty"` // of the difference
	Problem string `json:"problem,omitempty"`

	err    error
	doubts int64 // operations.MirrorPartition.Doubts, if the partition was unverified
}

func compareMirrors(s *session, l operations.LinkStatus) (verdicts []*mirrorVerdict) {
	// Without this, each partition of a source that is gone would wait for its own timeout.
	ctx, giveUp := context.WithCancelCause(s.signals)
	defer giveUp(nil)
	slots, done := make(chan struct{}, parallelComparisons), make(chan *mirrorVerdict)
	for _, m := range l.Mirrors {
		for _, p := range m.Partitions {
			v := &mirrorVerdict{Partition: operations.Partition{Topic: m.Topic, Index: p.Index}}
			if verdicts = append(verdicts, v); p.Unverified {
				v.doubts = p.Doubts
			}
			go func() {
				slots <- struct{}{}
				v.set(comparePartition(ctx, s.cluster, m, p))
				done <- v
				<-slots
			}()
		}
	}
	progress := newMeter(s.cmd.ErrOrStderr(), s.onTerminal(), task{unit: "partition"}, time.Now())
	progress.hinted = true // Ctrl-C does end the comparison
	defer progress.clear()
	for left, unreadable := len(verdicts), 0; left > 0; left-- {
		if v := <-done; v.Verdict != verdictUnverified || !isTransient(v.err) {
			unreadable = 0
		} else if unreadable++; unreadable == parallelComparisons {
			giveUp(fmt.Errorf("skipped, after %d partitions in a row could not be read", unreadable))
		}
		progress.update(time.Now(), remaining{items: left - 1})
	}
	return verdicts
}

func comparePartition(
	ctx context.Context, cc *clusterClient, m operations.MirrorStatus, p operations.MirrorPartition,
) (r verify.Result, err error) {
	switch {
	case p.Stopped:
		return r, client.Failf(client.ExitFailed, "it has stopped: %s", p.Problem)
	case p.End == operations.Unknown:
		return r, client.Failf(client.ExitFailed, "its end is unknown: %s", cmp.Or(p.Problem, "its leader does not respond"))
	case ctx.Err() != nil:
		return r, context.Cause(ctx)
	}
	logs := verify.Remote(ctx, cc.cl, operations.Partition{Topic: m.Topic, Index: p.Index}, p.End, cc.conn.Timeout)
	logs.Cut = m.State == operations.MirrorSealing || m.State == operations.MirrorPromoted
	if m.Compacted {
		retentionMs, err := tombstoneRetentionMs(cc, m.Topic)
		if err != nil {
			return r, err
		}
		logs.Expired = func(ms int64) bool { return ms <= time.Now().UnixMilli()-retentionMs }
	}
	switch r, err = logs.Compare(); {
	case errors.Is(err, context.Canceled):
		err = context.Cause(ctx)
	case err != nil:
	case logs.Cut && !m.Failover && r.SourceEnd > r.End:
		err = &verify.Difference{Offset: r.End, What: "the source has got records after the promotion"}
	case !logs.Cut && r.End == 0 && r.SourceEnd > r.SourceStart:
		err = client.Failf(client.ExitFailed, "none of its records is copied yet")
	}
	return r, err
}

// tombstoneRetentionMs returns how long both sides keep tombstones and markers at least.
func tombstoneRetentionMs(cc *clusterClient, topic string) (int64, error) {
	const key = "delete.retention.ms"
	ctx, cancel := cc.step()
	defer cancel()
	entries, err := cc.describeConfig(ctx, resource{kmsg.ConfigResourceTypeTopic, topic})
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(configValues(entries)[key], 10, 64)
}

func (v *mirrorVerdict) set(r verify.Result, err error) {
	switch d, differs := errors.AsType[*verify.Difference](err); {
	case differs:
		v.Verdict, v.Offset, v.Problem, v.err = verdictDifferent, &d.Offset, d.Error(), d
	case err != nil:
		v.Verdict, v.Problem, v.err = verdictUnverified, err.Error(), err
	case r.Equal+r.Compacted == 0:
		v.Verdict, v.Result = verdictEmpty, &r
	default:
		v.Verdict, v.Result = verdictEqual, &r
	}
}

// storeVerdicts tells the link which of its unverified partitions are equal to their source.
func storeVerdicts(cc *clusterClient, link string, verdicts []*mirrorVerdict) error {
	const perRequest = operations.MaxLinkBytes / 400 // with the longest names
	var equal []operations.VerifiedPartition
	for _, v := range verdicts {
		if v.doubts > 0 && v.err == nil {
			equal = append(equal, operations.VerifiedPartition{Partition: v.Partition, Doubts: v.doubts})
		}
	}
	for chunk := range slices.Chunk(equal, perRequest) {
		ctx, cancel := cc.step()
		_, err := client.AlterLink(ctx, cc.cl, operations.AlterLink{Action: operations.LinkVerified, Name: link, Verified: chunk})
		if cancel(); err != nil {
			return fmt.Errorf("some partitions stay marked as unverified: %w", err)
		}
	}
	return nil
}

// checkVerdicts returns an error that names the first partition with a problem.
func checkVerdicts(verdicts []*mirrorVerdict) error {
	failed := slices.DeleteFunc(slices.Clone(verdicts), func(v *mirrorVerdict) bool { return v.err == nil })
	if len(failed) == 0 {
		return nil
	}
	v := failed[0]
	message := fmt.Sprintf("verification failed for %d of %s; topic %s, partition %d: %s",
		len(failed), count(len(verdicts), "partition"), v.Topic, v.Index, visible(v.Problem))
	return &client.Failure{Code: client.ExitFailed, Message: message, Cause: v.err}
}

func printVerdicts(w io.Writer, verdicts []*mirrorVerdict) error {
	var rows [][]string
	for _, v := range verdicts {
		cells := []string{"", "", "", v.Problem}
		if r := v.Result; r != nil {
			cells = []string{fmt.Sprint(r.Equal), fmt.Sprint(r.End), fmt.Sprint(r.SourceEnd - r.End), notCompared(r)}
		}
		rows = append(rows, append([]string{v.Topic, fmt.Sprint(v.Index), v.Verdict}, cells...))
	}
	return Table(w, "TOPIC PARTITION RESULT RECORDS END LAG NOTE", rows)
}

// notCompared describes what only one side still has.
func notCompared(r *verify.Result) string {
	var notes []string
	if to := min(r.SourceStart, r.End); r.MirrorStart < to {
		notes = append(notes, fmt.Sprintf("only the mirror has offsets %d to %d", r.MirrorStart, to-1))
	}
	if to := min(r.MirrorStart, r.End); r.SourceStart < to {
		notes = append(notes, fmt.Sprintf("only the source has offsets %d to %d", r.SourceStart, to-1))
	}
	if r.Compacted > 0 {
		notes = append(notes, count(int(r.Compacted), "record")+" compacted on one side")
	}
	return strings.Join(notes, "; ")
}
