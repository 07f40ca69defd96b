package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
)

const resetHelp = `Reset the committed offsets of a consumer group, so that it reads records again or skips them.
The command shows the plan, and changes nothing until you add --execute. Stop the members of the
group first: they would overwrite the new offsets.

If an offset is out of range, the partition's earliest or latest offset is used, whichever is nearer.
A time without a zone is local time, whereas kafka-consumer-groups reads it as UTC.

A reset prints the old offsets, and --to-current --export saves the current ones; --from-file brings them back.
The file is the CSV of kafka-consumer-groups: topic,partition,offset. If its lines begin with a group, only
those of GROUP are used.`

const resetExample = `  kserver group reset-offsets billing --topic orders --to-earliest
  kserver group reset-offsets billing --topic orders --to-earliest --execute
  kserver group reset-offsets billing --topic orders:0,3 --to-offset 1200 --execute
  kserver group reset-offsets billing --all-topics --to-datetime 2024-05-31T12:00:00Z
  kserver group reset-offsets billing --all-topics --shift-by -100
  kserver group reset-offsets billing --all-topics --to-current --export > saved.csv
  kserver group reset-offsets billing --from-file saved.csv --execute`

// resetTarget is the position to reset offsets to.
type resetTarget struct {
	client.Position
	shift   bool           // shift by shiftBy instead of moving to Position
	shiftBy int64          // in offsets
	current bool           // keep the committed offsets, even if they are out of range
	file    client.Offsets // the offsets of --from-file, or nil
	pinned  client.Offsets // the new offsets of a plan that has been confirmed, or nil
}

// offsetFor returns the new offset of a partition. The other arguments and the results are those of client.Position.In.
func (t resetTarget) offsetFor(row resetRow, start, end, first int64) (offset int64, clipped bool) {
	switch {
	case t.current:
		return *row.Committed, false
	case t.shift:
		t.Position = client.Position{Kind: client.AtOffset, Offset: *row.Committed + t.shiftBy}
	case t.file != nil:
		t.Position = client.Position{Kind: client.AtOffset, Offset: t.file[row.Topic][row.Partition]}
	}
	return t.In(start, end, first)
}

// resetRow is the plan for a partition.
type resetRow struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Committed is the committed offset before the reset, null if there is none.
	Committed *int64 `json:"committed"`
	New       int64  `json:"new"`
	// Clipped reports that the requested offset is outside the partition's range.
	Clipped bool `json:"clipped,omitempty"`
	// skipped is the number of records that the group then never reads. It is negative for records that the group reads again.
	skipped int64
	// deleted counts the records from a pinned New on that have been deleted since. The commit passes them: an offset before the
	// partition's start would make consumers follow auto.offset.reset.
	deleted int64
}

// position returns the first offset in [start, end] that the group has not read.
func (r resetRow) position(start, end int64) int64 {
	if r.Committed == nil {
		return start
	}
	return min(max(*r.Committed, start), end)
}

// resetScope selects the partitions of a topic to reset.
type resetScope struct {
	topic      string
	partitions []int32 // empty: all
}

// parseScope reads --topic: NAME or NAME:0,1,2. A slash or a space may replace the colon, as in the output of commands.
func parseScope(text string) (resetScope, error) {
	topic, list, some := text, "", false
	if i := strings.IndexAny(text, ":/ "); i >= 0 {
		topic, list, some = text[:i], text[i+1:], true
	}
	scope := resetScope{topic: topic}
	if topic == "" {
		return scope, client.Usagef("--topic %s: give a topic, or topic:partition,...", text)
	}
	if !some {
		return scope, nil
	}
	for word := range strings.SplitSeq(list, ",") {
		n, err := strconv.ParseInt(strings.TrimSpace(word), 10, 32)
		if err != nil || n < 0 {
			return scope, client.Usagef("--topic %s: %q is not a partition number", text, word)
		}
		scope.partitions = append(scope.partitions, int32(n))
	}
	return scope, nil
}

// scopesOf selects the partitions that have an offset.
func scopesOf(offsets client.Offsets) (scopes []resetScope) {
	for _, topic := range slices.Sorted(maps.Keys(offsets)) {
		scopes = append(scopes, resetScope{topic, slices.Sorted(maps.Keys(offsets[topic]))})
	}
	return scopes
}

// planReset computes the new offset of each partition in scopes. timed holds the offsets for the
// target's timestamp.
func planReset(t resetTarget, scopes []resetScope, commits client.Offsets, e client.Extent, timed client.Offsets) ([]resetRow, error) {
	rows := []resetRow{}
	planned := make(map[partitionID]bool)
	for _, scope := range scopes {
		partitions := scope.partitions
		if len(partitions) == 0 {
			for partition := range e.Start[scope.topic] {
				partitions = append(partitions, partition)
			}
		}
		for _, partition := range partitions {
			if planned[partitionID{scope.topic, partition}] {
				continue
			}
			planned[partitionID{scope.topic, partition}] = true
			start, ok := e.Start.Get(scope.topic, partition)
			end, known := e.End.Get(scope.topic, partition)
			if !ok || !known {
				return nil, noPartition(scope.topic, partition, len(e.Start[scope.topic]))
			}
			row := resetRow{Topic: scope.topic, Partition: partition}
			if commit, ok := commits.Get(scope.topic, partition); ok {
				row.Committed = &commit
			}
			first, ok := timed.Get(scope.topic, partition)
			if !ok {
				first = end
			}
			if (t.shift || t.current) && row.Committed == nil {
				if len(scope.partitions) == 0 {
					continue // of a whole topic, partitions without a committed offset are skipped
				}
				return nil, client.Failf(client.ExitNotFound, "the group has no committed offset for %s/%d", scope.topic, partition)
			}
			row.New, row.Clipped = t.offsetFor(row, start, end, first)
			if t.pinned != nil {
				pinned, ok := t.pinned.Get(scope.topic, partition)
				if !ok || pinned > end {
					return nil, client.Failf(client.ExitFailed, "%s/%d has changed since the preview; nothing was reset", scope.topic, partition)
				}
				row.New, row.deleted = pinned, max(start-pinned, 0)
			}
			if !t.current {
				row.skipped = row.New + row.deleted - row.position(start, end)
			}
			rows = append(rows, row)
		}
	}
	slices.SortFunc(rows, func(a, b resetRow) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return rows, nil
}

// resetFlags are the flags of reset-offsets.
type resetFlags struct {
	topics             []string
	allTopics          bool
	earliest, latest   bool
	offset             int64
	datetime           string
	shiftBy            int64
	current            bool
	file               string
	execute, export    bool
	hasOffset, hasDate bool
	hasShift, hasFile  bool
}

func (f resetFlags) target(now time.Time) (resetTarget, error) {
	n := 0
	for _, given := range []bool{f.earliest, f.latest, f.hasOffset, f.hasDate, f.hasShift, f.current, f.hasFile} {
		if given {
			n++
		}
	}
	if n != 1 {
		return resetTarget{}, client.Usagef(
			"give the target with one of --to-earliest, --to-latest, --to-offset, --to-datetime, --shift-by, --to-current and --from-file")
	}
	switch {
	case f.current, f.hasFile:
		return resetTarget{Position: client.Position{Kind: client.AtOffset}, current: f.current}, nil
	case f.earliest:
		return resetTarget{Position: client.Position{Kind: client.AtStart}}, nil
	case f.latest:
		return resetTarget{Position: client.Position{Kind: client.AtEnd}}, nil
	case f.hasOffset:
		if f.offset < 0 {
			return resetTarget{}, client.Usagef("--to-offset %d: give an offset, which is 0 or more", f.offset)
		}
		return resetTarget{Position: client.Position{Kind: client.AtOffset, Offset: f.offset}}, nil
	case f.hasShift:
		return resetTarget{shift: true, shiftBy: f.shiftBy}, nil
	}
	t, err := client.ParseTime(strings.TrimPrefix(f.datetime, "@"), now)
	if err != nil {
		return resetTarget{}, client.Usagef("--to-datetime: %w", err)
	}
	return resetTarget{Position: client.Position{Kind: client.AtTime, Time: t}}, nil
}

// noteTime prints the instant of --to-datetime, and warns if Kafka's flag of that name would mean another.
func (f resetFlags) noteTime(out *output, to client.Position, now time.Time) {
	out.noteInstant("--to-datetime", to)
	if kafka, _ := f.target(now.UTC()); !kafka.Time.Equal(to.Time) {
		out.note("warning: a time without a zone is local time (%s), but kafka-consumer-groups reads it as UTC; for that, give %s",
			to.Time.Format("-07:00"), kafka.Time.Format(time.RFC3339Nano))
	}
}

// scopes returns the selected topics. nil means all topics with committed offsets, or all in the file.
func (f resetFlags) scopes() ([]resetScope, error) {
	if named := len(f.topics) > 0; f.allTopics && named || !f.allTopics && !named && !f.hasFile {
		return nil, client.Usagef("select topics with --topic or --all-topics")
	}
	var scopes []resetScope
	for _, text := range f.topics {
		scope, err := parseScope(text)
		if err != nil {
			return nil, err
		}
		scopes = append(scopes, scope)
	}
	return scopes, nil
}

func (f *resetFlags) define(flags *pflag.FlagSet) {
	flags.SortFlags = false
	flags.StringArrayVarP(&f.topics, "topic", "t", nil,
		"reset the offsets of this `topic`, or of some partitions with topic:0,1; may be repeated")
	flags.BoolVar(&f.allTopics, "all-topics", false, "reset the offsets of every topic for which the group has committed offsets")
	flags.BoolVar(&f.earliest, "to-earliest", false, "reset to the earliest offset")
	flags.BoolVar(&f.latest, "to-latest", false, "reset to the latest offset, so that the group reads only new records")
	flags.Int64Var(&f.offset, "to-offset", 0, "reset to this `offset`")
	flags.StringVar(&f.datetime, "to-datetime", "",
		"reset to the first record at or after this `time`: 2024-05-31T12:00:00Z, milliseconds since 1970, or 90m for 90 minutes ago")
	flags.Int64Var(&f.shiftBy, "shift-by", 0, "shift the offsets forward by this `number`; a negative number shifts them back")
	flags.BoolVar(&f.current, "to-current", false, "keep the committed offsets; with --export, this saves them")
	flags.StringVar(&f.file, "from-file", "", "reset to the offsets in this CSV `file`; - is standard input")
	flags.BoolVar(&f.export, "export", false, "print the new offsets as CSV for --from-file")
	flags.BoolVar(&f.execute, "execute", false, "make the change; without this flag the command only shows the plan")
}

func newGroupResetCommand(c *connection) *cobra.Command {
	var f resetFlags
	cmd := &cobra.Command{
		Use:               "reset-offsets GROUP",
		Aliases:           []string{"reset"},
		Short:             "Reset the committed offsets of a consumer group",
		Long:              resetHelp,
		Example:           resetExample,
		Args:              exactly("group"),
		ValidArgsFunction: c.groupNames(1),
	}
	flags := cmd.Flags()
	f.define(flags)
	dryRun := flags.Bool("dry-run", false, "only show the plan, which is the default")
	complete(cmd, "topic", c.topicNames(0))
	now := time.Now()
	var target resetTarget
	var scopes []resetScope
	check := func(args []string) (err error) {
		f.hasOffset, f.hasDate, f.hasShift = flags.Changed("to-offset"), flags.Changed("to-datetime"), flags.Changed("shift-by")
		f.hasFile = flags.Changed("from-file")
		if f.export && flags.Changed("output") {
			return client.Usagef("--export prints CSV, and cannot be combined with --output")
		}
		if f.execute && *dryRun {
			return client.Usagef("--execute cannot be combined with --dry-run")
		}
		if target, err = f.target(now); err != nil {
			return err
		}
		if scopes, err = f.scopes(); err != nil || !f.hasFile {
			return err
		}
		if target.file, err = readOffsetsFile(f.file, cmd.InOrStdin(), args[0]); err == nil {
			scopes, err = scopesInFile(target.file, scopes)
		}
		return err
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, args []string) error {
		f.noteTime(s.out, target.Position, now)
		return f.run(ctx, s, args[0], target, scopes)
	})
	return cmd
}

// run plans the reset, and shows or commits it.
func (f resetFlags) run(ctx context.Context, s *session, group string, target resetTarget, scopes []resetScope) error {
	if s.embedded != nil && s.embedded.pinned != "" {
		if err := json.Unmarshal([]byte(s.embedded.pinned), &target.pinned); err != nil {
			return fmt.Errorf("the offsets of the preview: %w", err)
		}
	}
	rows, err := resetRows(ctx, s, group, target, scopes)
	switch {
	case err != nil:
		return err
	case f.export && len(rows) == 0:
		return client.Failf(client.ExitNotFound, "group %s has no offsets in these topics: there is nothing to export", group)
	case f.execute:
		if err := commitReset(ctx, s, group, rows); err != nil {
			return err
		}
	case !f.export:
		refusal := cmp.Or(checkInactive(ctx, s.cluster, group), s.cluster.checkGroupAccess(ctx, group, kmsg.ACLOperationRead))
		return showResetPlan(s, group, rows, refusal)
	case !f.current:
		s.out.note("these are the planned offsets, nothing has changed; --to-current exports the committed ones")
	}
	if f.export {
		return exportReset(s.out, rows)
	}
	return showReset(s.out, rows)
}

// resetRows fetches the offsets and computes the plan. Without scopes it covers all partitions with
// committed offsets.
func resetRows(ctx context.Context, s *session, group string, t resetTarget, scopes []resetScope) ([]resetRow, error) {
	s.cluster.findCoordinator(ctx, group)
	fetched, err := s.cluster.adm.FetchOffsets(ctx, group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("offsets of group %s: %w", group, err)
	}
	if err := fetched.Error(); err != nil && t.current { // a saved file must not lack a partition
		return nil, fmt.Errorf("offsets of group %s: %w", group, err)
	}
	commits := committedOffsets(fetched)
	if scopes == nil {
		if scopes = scopesOf(commits); len(scopes) == 0 {
			return nil, client.Failf(client.ExitNotFound, "group %s has no offsets; name the topics with --topic", group)
		}
	}
	if len(commits) == 0 {
		s.out.note("warning: group %s has no committed offsets; if the name is misspelt, the reset creates a new group (see kserver group list)",
			visible(group))
	}
	var topics []string
	for _, scope := range scopes {
		topics = append(topics, scope.topic)
	}
	if _, err := s.cluster.topics(ctx, topics...); err != nil {
		return nil, err
	}
	e, err := client.ListExtent(ctx, s.cluster.adm, false, namedPartitions(scopes), topics...)
	if err != nil {
		return nil, err
	}
	timed := make(client.Offsets)
	if t.Kind == client.AtTime {
		if timed, _, err = client.Resolve(ctx, s.cluster.adm, t.Position, e); err != nil {
			return nil, err
		}
	}
	return planReset(t, scopes, commits, e, timed)
}

// committedOffsets leaves out the partitions that have an error or no offset.
func committedOffsets(fetched kadm.OffsetResponses) client.Offsets {
	commits := make(client.Offsets)
	fetched.Each(func(o kadm.OffsetResponse) {
		if o.Err == nil && o.At >= 0 {
			commits.Set(o.Topic, o.Partition, o.At)
		}
	})
	return commits
}

// namedPartitions returns the partition numbers of all scopes, or nil if one of them is a whole topic.
func namedPartitions(scopes []resetScope) (partitions []int32) {
	for _, scope := range scopes {
		if len(scope.partitions) == 0 {
			return nil
		}
		partitions = append(partitions, scope.partitions...)
	}
	return partitions
}

// checkInactive fails if the group has members.
func checkInactive(ctx context.Context, cc *clusterClient, group string) error {
	if err := cc.need(ctx, "resetting offsets", kmsg.OffsetCommit, kmsg.DescribeGroups); err != nil {
		return err
	}
	g, err := cc.describeGroup(ctx, group)
	if failure, ok := errors.AsType[*client.Failure](err); err != nil && !(ok && failure.Code == client.ExitNotFound) {
		return err // the first commit creates a missing group
	}
	if g.active() {
		return client.Failf(client.ExitFailed, "group %s is %s with %s; stop them first, because they would overwrite the offsets",
			group, g.State, count(len(g.Members), "member"))
	}
	return nil
}

// commitReset commits a plan, if the group has no members. It prints the way back also if it fails, because a part may have succeeded.
func commitReset(ctx context.Context, s *session, group string, rows []resetRow) error {
	if err := checkInactive(ctx, s.cluster, group); err != nil {
		return err
	}
	var commit kadm.Offsets
	old := client.Offsets{}
	for _, r := range rows {
		commit.Add(kadm.Offset{Topic: r.Topic, Partition: r.Partition, At: r.New + r.deleted, LeaderEpoch: -1})
		if r.Committed != nil && *r.Committed != r.New {
			old.Set(r.Topic, r.Partition, *r.Committed)
		}
	}
	s.out.note("after the reset, the group %s", resetEffect(rows)) // the way back comes last, because users save its lines
	answers, err := s.cluster.adm.CommitOffsets(ctx, group, commit)
	noteUndo(s.out, group, old)
	if err != nil {
		return fmt.Errorf("group %s: %w", group, err)
	}
	var failures tally
	answers.Each(func(o kadm.OffsetResponse) {
		failures.add(client.ResponseError(fmt.Sprintf("group %s, %s/%d", group, o.Topic, o.Partition), o.Err, ""))
	})
	return failures.err()
}
