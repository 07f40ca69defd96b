package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
	"kserver/client/command"
)

// moveOptions holds the flags that all commands that move replicas have.
type moveOptions struct {
	throttle              byteRate
	force, noWait, dryRun bool
}

// addFlags adds the flags. forced says what --force accepts.
func (o *moveOptions) addFlags(cmd *cobra.Command, forced string) {
	throttleFlag(cmd, &o.throttle)
	cmd.Flags().BoolVar(&o.force, "force", false, "continue even if "+forced)
	cmd.Flags().BoolVar(&o.noWait, "no-wait", false, "return as soon as the reassignment has started")
}

// reassignOptions holds the flags of partition reassign.
type reassignOptions struct {
	selection
	moveOptions
	to, brokers  []int32
	list, cancel bool
}

func newReassignCommand(c *connection) *cobra.Command {
	var o reassignOptions
	cmd := &cobra.Command{
		Use:   "reassign [TOPIC...]",
		Short: "Move replicas to other brokers; list or cancel reassignments",
		Long: "Move the replicas of partitions to other brokers, and wait until the new replicas are in sync. An old replica is deleted\n" +
			"only then. The reassignment continues after Ctrl-C; run the same command again to wait for it.\n\n" +
			"The command checks the whole plan before it changes anything, and prints how to roll back. A leader that keeps its replica\n" +
			"stays the leader until the next preferred election (kserver partition elect).\n\n" +
			"--file takes the JSON of kafka-reassign-partitions.sh, with or without \"log_dirs\":\n  " + fileExample,
		Example: "  kserver partition reassign orders --partition 0 --to 2,3,4\n  kserver partition reassign orders payments --brokers 4,5,6\n" +
			"  kserver partition reassign --file plan.json --dry-run\n  kserver partition reassign --file plan.json --throttle 50MiB\n" +
			"  kserver partition reassign --list\n  kserver partition reassign --cancel orders",
		ValidArgsFunction: c.topicNames(0),
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.Int32SliceVarP(&o.partitions, "partition", "p", nil, "only the partitions of the topic with these `numbers`")
	f.Int32SliceVar(&o.to, "to", nil, "give each partition exactly these `brokers`; the first is the preferred leader")
	f.Int32SliceVar(&o.brokers, "brokers", nil, "move the replicas that are elsewhere to these `brokers`, spread over the racks")
	f.StringVarP(&o.file, "file", "f", "", "read the partitions and their replicas from this JSON `file`; - is standard input")
	f.BoolVar(&o.all, "all", false, "all topics, including internal ones")
	f.BoolVar(&o.list, "list", false, "show the reassignments in progress")
	f.BoolVar(&o.cancel, "cancel", false, "cancel reassignments in progress; their partitions keep the old replicas")
	o.addFlags(cmd, "the plan weakens rack placement or min.insync.replicas, needs a broker that is down or short of space, "+
		"or replaces a reassignment in progress")
	dryRun := dryRunFlag(cmd)
	check := func(topics []string) error {
		o.dryRun = *dryRun
		return o.parse(cmd, topics)
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, _ []string) error {
		l, err := s.cluster.planningLayout(ctx)
		if err != nil {
			return err
		}
		selected, err := o.resolve(l.topics)
		switch {
		case err != nil:
			return err
		case o.list:
			return listMoves(ctx, s, l, selected)
		case o.cancel:
			return cancelMoves(ctx, s, l, selected, o.dryRun)
		}
		goals, dirs, err := o.goals(l, selected)
		if err != nil {
			return err
		}
		return reassignTo(ctx, s, l, goals, dirs, o.moveOptions)
	})
	return cmd
}

func (o *reassignOptions) parse(cmd *cobra.Command, topics []string) error {
	other := o.list || o.cancel
	switch actions := countTrue(len(o.to) > 0, len(o.brokers) > 0, o.file != "" && !other, o.list, o.cancel); {
	case actions == 0:
		return client.Usagef("%s: give the new replicas with --to, --brokers or --file, or give --list or --cancel", short(cmd))
	case actions > 1:
		return client.Usagef("%s: give only one of --to, --brokers, --file, --list and --cancel; the last two also take a --file", short(cmd))
	case other && (o.throttle != 0 || o.force || o.noWait), o.list && o.dryRun:
		return client.Usagef("%s: --list and --cancel take no --throttle, --force or --no-wait, and --list no --dry-run", short(cmd))
	}
	o.all = o.all || o.list && len(topics) == 0 && o.file == ""
	return o.selection.parse(cmd, topics)
}

// goals returns the replicas that each selected partition is to have, even if it has them already, and
// the log directories that the file names.
func (o *reassignOptions) goals(l *layout, selected []kadm.PartitionDetail) (goals []move, dirs map[replica]string, err error) {
	to, dirs := map[topicPartition][]int32{}, map[replica]string{}
	for _, p := range selected {
		if to[nameOf(p)] = o.to; len(o.brokers) > 0 {
			to[nameOf(p)] = l.target(p)
		}
	}
	for _, e := range o.entries {
		to[e.topicPartition] = e.replicas
		for i, dir := range e.dirs {
			if dir != anyDir {
				dirs[replica{e.topicPartition, e.replicas[i]}] = dir
			}
		}
	}
	if len(o.brokers) > 0 {
		if err := l.confine(to, o.brokers); err != nil {
			return nil, nil, err
		}
	}
	for _, p := range selected {
		goals = append(goals, move{nameOf(p), l.original(p), to[nameOf(p)]})
	}
	return goals, dirs, nil
}

// confine replaces the replicas in targets that are not on the given brokers.
func (l *layout) confine(targets map[topicPartition][]int32, brokers []int32) error {
	if closed := without(brokers, l.open()); len(closed) > 0 {
		return client.Failf(client.ExitFailed, "--brokers: broker %d is unknown, down, draining or in maintenance; these can take replicas: %s",
			closed[0], ids(l.open()))
	}
	var topics []string
	others := l.registered()
	for name := range targets {
		topics = append(topics, name.topic)
	}
	l.topics.EachPartition(func(p kadm.PartitionDetail) { others = append(others, without(p.Replicas, others)...) })
	slices.Sort(topics)
	for _, m := range l.place(slices.Compact(topics), 0, without(others, brokers)...) {
		if _, selected := targets[m.topicPartition]; !selected {
			continue
		}
		if len(m.to) < len(m.from) {
			return client.Failf(client.ExitFailed, "%s has %s, which need as many brokers; nothing was changed", m, count(len(m.from), "replica"))
		}
		targets[m.topicPartition] = m.to
	}
	return nil
}

// reassignTo moves partitions to their goals. It starts only the moves that are not in progress or
// complete yet, so repeating a command just waits.
func reassignTo(ctx context.Context, s *session, l *layout, goals []move, dirs map[replica]string, o moveOptions) error {
	begun := func(m move) bool { return slices.Equal(m.to, l.target(l.detail(m.topicPartition))) }
	moves := slices.DeleteFunc(slices.Clone(goals), begun)
	d := s.cluster.disks(ctx, l.involved(goals))
	minISR, err := s.cluster.minISR(ctx, topicsOf(moves))
	if err != nil {
		return err
	}
	r := l.review(moves, dirs, d, minISR)
	r.risks = append(r.risks, s.cluster.shorterRetention(ctx, l, moves)...)
	if err := verdict(s.out, r, o.force); err != nil {
		return err
	}
	changed := slices.DeleteFunc(slices.Clone(goals), func(m move) bool {
		p := l.detail(m.topicPartition)
		return slices.Equal(m.to, p.Replicas) && !l.isMoving(p) && len(d.misplaced(m, dirs)) == 0
	})
	if err := checkMinFactor(ctx, s.cluster, l, moves); err != nil {
		return err
	}
	if o.dryRun {
		return s.out.showDryRun(planReassign(ctx, s.cluster, l, changed, dirs, d, minISR))
	}
	if l.hasStates {
		if err := pinPartitions(s, slices.DeleteFunc(slices.Clone(goals), func(m move) bool { return !begun(m) })); err != nil {
			return err
		}
	}
	noteRollback(s.out, l, changed, dirs, d)
	done := "reassigned"
	own := func(p kadm.PartitionDetail) bool {
		return slices.ContainsFunc(goals, func(m move) bool { return m.topicPartition == nameOf(p) })
	}
	err = throttled(ctx, s, l, topicsOf(goals), moves, own, o.throttle, func() (bool, error) {
		if err := s.cluster.startMovesInto(moves, dirs); err != nil || o.noWait {
			done = "being reassigned"
			return false, err
		}
		err := awaitGoals(s, changed, dirs)
		return err == nil, err
	})
	if err != nil {
		return err
	}
	return showMoves(s.out, changed, done, "every partition has these replicas already")
}

// pinPartitions assigns partitions the replicas that they have, or are getting. The balancer would otherwise move
// exactly these partitions, to make up for the rest of the plan.
func pinPartitions(s *session, goals []move) error {
	refused, err := s.cluster.reassign(goals, assigned)
	for _, topic := range slices.Sorted(maps.Keys(refused)) {
		s.out.note("warning: the balancer may still move partitions of %s: %v", topic, refused[topic])
	}
	return err
}

// planReassign shows the moves. Kafka has no dry run for this.
func planReassign(
	ctx context.Context, cc *clusterClient, l *layout, moves []move, dirs map[replica]string, d disks, minISR map[string]int,
) (command.Plan, error) {
	if err := cc.mayAlterCluster(ctx); err != nil {
		return nil, err
	}
	part := command.NewPart("partitions", "", "could be reassigned")
	part.Title = count(len(moves), "partition") + " could be reassigned"
	for _, m := range moves {
		if !slices.Equal(m.from, m.to) {
			part.Change("replicas of "+m.String(), ids(m.from), ids(m.to))
		}
		for _, r := range d.misplaced(m, dirs) {
			part.Changes = append(part.Changes, command.Change{What: fmt.Sprintf("directory of %s on %d", m, r.broker), New: new(dirs[r])})
			if now, ok := d.replicas[r]; ok {
				part.Changes[len(part.Changes)-1].Old = &now.Dir
			}
		}
		if n := minISR[m.topic]; len(m.from) < min(n, len(m.to)) {
			part.Note("Writes to %s with acks=all are refused until the new replicas have caught up, because min.insync.replicas is %d.", m, n)
		}
	}
	if len(moves) > 0 {
		part.Add("to copy", l.toCopy(moves, d))
		part.MarkVolatile()
	}
	return command.Plan{part}, nil
}

// noteRollback prints how to undo the moves. It leaves out those that an earlier run has started, because
// the old order of their replicas is no longer known.
func noteRollback(out *output, l *layout, moves []move, dirs map[replica]string, d disks) {
	file := partitionFile{Version: 1}
	for _, m := range moves {
		p := l.detail(m.topicPartition)
		if l.isMoving(p) && slices.Equal(m.to, l.target(p)) {
			continue
		}
		e := fileEntry{topicPartition: m.topicPartition, replicas: m.from}
		for i, id := range m.from {
			if now, ok := d.replicas[replica{m.topicPartition, id}]; ok && len(dirs) > 0 {
				if e.dirs == nil {
					e.dirs = slices.Repeat([]string{anyDir}, len(m.from))
				}
				e.dirs[i] = now.Dir
			}
		}
		file.Partitions = append(file.Partitions, e)
	}
	switch entries := file.Partitions; {
	case len(entries) == 1 && entries[0].dirs == nil:
		e := entries[0]
		out.note("to roll back: kserver partition reassign %s --partition %d --to %s", e.topic, e.index, ids(e.replicas))
	case len(entries) > 0:
		text, _ := json.Marshal(file) // plain values always encode
		out.note("to roll back, save the next line as a file, and give it to kserver partition reassign --file\n%s", text)
	}
}

// movedLine is the result of a command for one partition.
type movedLine struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	Done      string  `json:"done"`
}

// showMoves prints what was done to the partitions, or the text none if there are none.
func showMoves(out *output, moves []move, done, none string) error {
	list := []movedLine{}
	for _, m := range moves {
		list = append(list, movedLine{m.topic, m.index, m.from, m.to, done})
	}
	return out.show(list, func(w io.Writer) (err error) {
		if len(moves) == 0 {
			_, err = fmt.Fprintln(w, none)
		} else {
			_, err = fmt.Fprintln(w, count(len(moves), "partition"), done)
		}
		return err
	})
}
