package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
)

const (
	cordonedDirsKey = "cordoned.log.dirs"
	dirMoveHelp     = "\n\nClients are not interrupted. The broker copies one replica at a time, at most at the rate of its setting\n" +
		"replica.alter.log.dirs.io.max.bytes.per.second. The moves continue if the command is interrupted."
)

// dirOptions are the flags of the commands that move replicas between log directories.
type dirOptions struct {
	broker int32
	noWait bool
	dryRun *bool
}

func dirFlags(cmd *cobra.Command, waits bool) *dirOptions {
	o := &dirOptions{}
	cmd.Flags().SortFlags = false
	cmd.Flags().Int32Var(&o.broker, "broker", 0, "the `id` of the broker; needed if the cluster has several")
	if waits {
		cmd.Flags().BoolVar(&o.noWait, "no-wait", false, "start the moves, and do not wait for them")
	}
	o.dryRun = dryRunFlag(cmd)
	return o
}

func newDirMoveCommand(c *connection) *cobra.Command {
	var sel selection
	var to string
	cmd := &cobra.Command{
		Use:               "move TOPIC... --to DIRECTORY",
		Short:             "Move a broker's replicas to one of its log directories",
		Long:              "Move a broker's replicas of the topics to one of its log directories." + dirMoveHelp,
		Example:           "  kserver cluster log-dirs move orders --partition 0,1 --broker 2 --to /disk2/kserver",
		ValidArgsFunction: c.topicNames(0),
	}
	o := dirFlags(cmd, true)
	cmd.Flags().StringVar(&to, "to", "", "the log `directory`, as kserver cluster log-dirs shows it")
	cmd.Flags().Int32SliceVarP(&sel.partitions, "partition", "p", nil, "only the partitions with these `numbers`, instead of all")
	check := func(topics []string) error {
		if len(topics) == 0 || to == "" {
			return client.Usagef("%s: give a topic, and the directory with --to; see %s --help", short(cmd), cmd.CommandPath())
		}
		return sel.parse(cmd, topics)
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, topics []string) error {
		m, err := s.cluster.adm.Metadata(ctx)
		if err != nil {
			return err
		}
		partitions, err := sel.resolve(m.Topics)
		if err != nil {
			return err
		}
		l, err := chosenDirLayout(ctx, s, o)
		if err != nil {
			return err
		}
		dir, err := l.dir(to)
		if err == nil {
			err = l.moveTo(dir, partitions)
		}
		if err != nil {
			return err
		}
		return moveBetweenDirs(ctx, s, l, o)
	})
	return cmd
}

func newDirBalanceCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "balance",
		Short: "Spread a broker's replicas over its log directories",
		Long: "Move replicas until the broker's log directories are filled in proportion to the sizes of their volumes, within about 10 %.\n" +
			"Cordoned directories are left alone." + dirMoveHelp,
		Example: "  kserver cluster log-dirs balance --broker 2 --dry-run",
		Args:    exactly(),
	}
	o := dirFlags(cmd, true)
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, _ []string) error {
		l, err := chosenDirLayout(ctx, s, o)
		if err != nil {
			return err
		}
		l.balance()
		return moveBetweenDirs(ctx, s, l, o)
	})
	return cmd
}

func newDirCancelCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "cancel",
		Short:   "Cancel a broker's moves between log directories",
		Long:    "Cancel a broker's unfinished moves between log directories, and delete their copies. A cordoned directory stays cordoned.",
		Example: "  kserver cluster log-dirs cancel --broker 2",
		Args:    exactly(),
	}
	o := dirFlags(cmd, false)
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, _ []string) error {
		l, err := chosenDirLayout(ctx, s, o)
		if err != nil {
			return err
		}
		l.cancel()
		return moveBetweenDirs(ctx, s, l, o)
	})
	return cmd
}

func newDirEmptyCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "empty DIRECTORY",
		Short: "Move all replicas out of a log directory, so that it can be removed",
		Long: "Add a log directory to the broker's " + cordonedDirsKey + ", so that it gets no new replicas, and move its replicas to the\n" +
			"broker's other directories. Then it can be removed from log.dirs." + dirMoveHelp,
		Example: "  kserver cluster log-dirs empty /disk2/kserver --broker 2",
		Args:    exactly("directory"),
	}
	o := dirFlags(cmd, true)
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, args []string) error { return emptyDir(ctx, s, args[0], o) })
	return cmd
}

func emptyDir(ctx context.Context, s *session, name string, o *dirOptions) error {
	l, err := chosenDirLayout(ctx, s, o)
	if err != nil {
		return err
	}
	dir, err := l.dir(name)
	if err != nil {
		return err
	}
	wasCordoned, holdsMetadata := dir.cordoned, holdsMetadataLog(ctx, s.cluster, l.broker, dir.path)
	if err := l.empty(dir); err != nil {
		return err
	}
	var notes []string
	if !wasCordoned && *o.dryRun {
		notes = append(notes, dir.path+" is added to "+cordonedDirsKey+".")
	} else if !wasCordoned {
		if err := cordon(ctx, s.cluster, l); err != nil {
			return err
		}
		return emptyDir(ctx, s, name, o) // it may have got more replicas meanwhile
	}
	if holdsMetadata {
		notes = append(notes, dir.path+" keeps the metadata log. Before you remove it from log.dirs, stop the node and move "+
			"__cluster_metadata-0 to metadata.log.dir or, without that setting, to the new first directory of log.dirs.")
	}
	return moveBetweenDirs(ctx, s, l, o, notes...)
}

// cordon cordons the directories that are marked so in l, and waits until the broker has applied that.
func cordon(ctx context.Context, cc *clusterClient, l *dirLayout) error {
	cordoned := func(l *dirLayout) string {
		var paths []string
		for _, d := range l.dirs {
			if d.cordoned {
				paths = append(paths, d.path)
			}
		}
		return strings.Join(paths, ",")
	}
	want := cordoned(l)
	answers, err := cc.adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: cordonedDirsKey, Value: &want}}, l.broker)
	if err != nil {
		return err
	}
	for _, a := range answers {
		if a.Err != nil {
			return client.ResponseError(fmt.Sprintf("%s of broker %d", cordonedDirsKey, l.broker), a.Err, a.ErrMessage)
		}
	}
	for ; ; time.Sleep(retryPause) {
		now, err := readDirLayout(ctx, cc, l.broker)
		if ctx.Err() != nil && cc.signals.Err() == nil {
			return client.Failf(client.ExitFailed, "broker %d does not report %s as cordoned; Apache Kafka can do so since 4.3", l.broker, want)
		}
		if err != nil || cordoned(now) == want {
			return err
		}
	}
}

// holdsMetadataLog reports whether a broker's settings put its metadata log in a directory. It returns
// false if they cannot be read.
func holdsMetadataLog(ctx context.Context, cc *clusterClient, broker int32, dir string) bool {
	answers, _ := cc.adm.DescribeBrokerConfigs(ctx, broker)
	values := map[string]string{}
	for _, a := range answers {
		for _, c := range a.Configs {
			values[c.Key] = c.MaybeValue()
		}
	}
	first, _, _ := strings.Cut(cmp.Or(values["log.dirs"], values["log.dir"]), ",")
	home := path.Clean(cmp.Or(values["metadata.log.dir"], first))
	return dir == home || !path.IsAbs(home) && strings.HasSuffix(dir, "/"+strings.TrimLeft(home, "./"))
}

// chosenDirLayout returns the layout of the broker that the command line names, or of the only one.
func chosenDirLayout(ctx context.Context, s *session, o *dirOptions) (*dirLayout, error) {
	if err := s.cluster.need(ctx, "moving replicas between log directories", kmsg.DescribeLogDirs, kmsg.AlterReplicaLogDirs); err != nil {
		return nil, err
	}
	m, err := s.cluster.adm.BrokerMetadata(ctx)
	if err != nil {
		return nil, err
	}
	running := m.Brokers.NodeIDs()
	switch named := s.cmd.Flags().Changed("broker"); {
	case !named && len(running) == 1:
		o.broker = running[0]
	case !named:
		return nil, client.Usagef("%s: give one of the brokers %s with --broker", short(s.cmd), ids(running))
	case !slices.Contains(running, o.broker):
		return nil, client.Failf(client.ExitNotFound, "broker %d is unknown or down; these are running: %s", o.broker, ids(running))
	}
	return readDirLayout(ctx, s.cluster, o.broker)
}

func readDirLayout(ctx context.Context, cc *clusterClient, broker int32) (*dirLayout, error) {
	described, err := cc.adm.DescribeBrokerLogDirs(ctx, broker, nil)
	if err != nil {
		return nil, err
	}
	return newDirLayout(broker, described), nil
}

// dirMoveLine is the move of a replica in the output of a command.
type dirMoveLine struct {
	Broker    int32  `json:"broker"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      string `json:"from"`
	To        string `json:"to"` // equal to From if the move was cancelled
	Size      int64  `json:"size"`
}

// moveBetweenDirs carries out the plan in l, and waits for all moves of the broker. notes are for the operator.
func moveBetweenDirs(ctx context.Context, s *session, l *dirLayout, o *dirOptions, notes ...string) error {
	changes := l.changes()
	if *o.dryRun {
		if err := s.cluster.mayAlterCluster(ctx); err != nil {
			return err
		}
		plan := command.Plan{planDirMoves(l.broker, changes, notes)}
		return s.out.showPlan(plan, plan)
	}
	if err := startDirMoves(s.cluster, l.broker, changes); err != nil {
		return err
	}
	lines, goals, size := []dirMoveLine{}, map[topicPartition]string{}, int64(0)
	for _, r := range changes {
		lines = append(lines, dirMoveLine{l.broker, r.topic, r.index, r.dir.path, r.goal.path, r.size})
		if r.goal != r.dir {
			goals[r.topicPartition], size = r.goal.path, size+r.size
		}
	}
	result := fmt.Sprintf("%s (%s) moved", count(len(goals), "replica"), byteSize(size))
	switch {
	case len(changes) == 0:
		result = "no replica has to move"
	case len(goals) == 0:
		result = count(len(changes), "move") + " cancelled"
	case o.noWait:
		result = fmt.Sprintf("%s (%s) moving", count(len(goals), "replica"), byteSize(size))
	default:
		if err := awaitDirMoves(s, l.broker, goals); err != nil {
			return err
		}
	}
	for _, note := range notes {
		s.out.note("%s", note)
	}
	return s.out.show(lines, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "broker %d: %s\n", l.broker, result)
		return err
	})
}

func planDirMoves(broker int32, changes []*dirReplica, notes []string) command.PlanPart {
	part := command.NewPart("broker", fmt.Sprint(broker), "")
	moves, size := 0, int64(0)
	for _, r := range changes {
		if r.goal == r.dir {
			part.Change(r.String(), "moving to "+r.heading.path, r.dir.path)
			continue
		}
		part.Change(r.String(), r.dir.path, r.goal.path)
		moves, size = moves+1, size+r.size
	}
	part.Title = fmt.Sprintf("broker %d would move %s (%s) between log directories", broker, count(moves, "replica"), byteSize(size))
	part.Notes = append(part.Notes, notes...)
	return part
}

// startDirMoves sends the moves that the broker does not know yet. Cancellations go first, because they free space.
func startDirMoves(cc *clusterClient, broker int32, changes []*dirReplica) error {
	var cancelled, started []*dirReplica
	for _, r := range changes {
		switch r.goal {
		case r.heading:
		case r.dir:
			cancelled = append(cancelled, r)
		default:
			started = append(started, r)
		}
	}
	const perRequest = 100 // the broker syncs a directory for each
	batches := slices.Collect(slices.Chunk(cancelled, perRequest))
	for _, batch := range slices.AppendSeq(batches, slices.Chunk(started, perRequest)) {
		var req kadm.AlterReplicaLogDirsReq
		for _, r := range batch {
			req.Add(r.goal.path, kadm.TopicsSet{r.topic: {r.index: {}}})
		}
		ctx, cancel := cc.step()
		answers, err := cc.adm.AlterBrokerReplicaLogDirs(ctx, broker, req)
		cancel()
		if err != nil {
			return err
		}
		for _, a := range answers.Sorted() {
			what := fmt.Sprintf("the move of %s on broker %d", topicPartition{a.Topic, a.Partition}, broker)
			switch {
			case a.Err == nil, errors.Is(a.Err, kerr.ReplicaNotAvailable), errors.Is(a.Err, kerr.UnknownTopicOrPartition): // removed meanwhile
			case errors.Is(a.Err, kerr.KafkaStorageError):
				return client.Failf(client.ExitFailed, "%s was refused: the replica is damaged, or a disk is offline, hung or too full; "+
					"see the broker's log. Moves that have started continue", what)
			default:
				return client.ResponseError(what, a.Err, "")
			}
		}
	}
	return nil
}

// awaitDirMoves waits until no replica of goals is moving, and fails if one is not in its directory then.
func awaitDirMoves(s *session, broker int32, goals map[topicPartition]string) error {
	var failed []string
	err := s.await(task{
		name: "the move between log directories", unit: "replica", cancel: fmt.Sprintf("kserver cluster log-dirs cancel --broker %d", broker),
		poll: func(ctx context.Context) (left remaining, err error) {
			l, err := readDirLayout(ctx, s.cluster, broker)
			if err != nil {
				return left, err
			}
			failed = nil
			for _, r := range l.replicas {
				switch goal, ours := goals[r.topicPartition]; {
				case !ours || r.dir.path == goal:
				case r.heading.path == goal:
					left.items, left.size, left.left = left.items+1, left.size+r.size, left.left+r.needs(r.heading)
				default:
					failed = append(failed, r.String())
				}
			}
			for _, d := range l.dirs {
				if d.err != nil && left.items == 0 && len(failed) == 0 && !l.hasAll(goals) {
					return left, client.Failf(client.ExitFailed, "log directory %s of broker %d is offline", d.path, broker)
				}
			}
			return left, nil
		},
	})
	if err == nil && len(failed) > 0 {
		return client.Failf(client.ExitFailed, "%s did not move, such as %s: the move was cancelled or has failed; see the log of broker %d",
			count(len(failed), "replica"), failed[0], broker)
	}
	return err
}
