package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
)

func newTopicCreateCommand(c *connection) *cobra.Command {
	var (
		partitions  int32
		replicas    int16
		configs     []string
		ifNotExists bool
	)
	cmd := &cobra.Command{
		Use:     "create TOPIC...",
		Short:   "Create topics",
		Example: "  kserver topic create orders --partitions 6\n  kserver topic create events -p 12 -r 3 -c retention.ms=86400000 -c compression.type=zstd",
		Args:    names("topic"),
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.Int32VarP(&partitions, "partitions", "p", -1, "`number` of partitions; -1 means the cluster's default")
	f.Int16VarP(&replicas, "replicas", "r", -1, "`number` of replicas of each partition (replication factor); -1 means the cluster's default")
	f.StringArrayVarP(&configs, "config", "c", nil, "give the topic this setting, as `key=value`; may be repeated")
	f.BoolVar(&ifNotExists, "if-not-exists", false, "do not fail when a topic exists already")
	dryRun := dryRunFlag(cmd)
	settings := make(map[string]*string)
	var values map[string]string
	check := func([]string) (err error) {
		_, values, err = keyValues("--config", configs)
		for key, value := range values {
			settings[key] = &value
		}
		return err
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, names []string) error {
		s.noteUnknownRacks(ctx, values)
		create, defaults := s.cluster.adm.CreateTopics, map[string]kadm.Config(nil)
		if *dryRun {
			create = s.cluster.adm.ValidateCreateTopics
			if len(settings) > 0 {
				defaults = s.cluster.topicDefaults(ctx)
			}
		}
		answers, err := create(ctx, partitions, replicas, settings, names...)
		if err != nil {
			return err
		}
		var results []topicResult
		var plan command.Plan
		var failures tally
		for _, name := range names {
			a := answers[name]
			exists := errors.Is(a.Err, kerr.TopicAlreadyExists) && ifNotExists
			if !exists && !failures.add(createError(name, replicas, a.Err, a.ErrMessage)) {
				continue
			}
			r := topicResult{Name: name, ID: topicID(a.ID), Partitions: a.NumPartitions, Replicas: a.ReplicationFactor, Done: "created"}
			switch {
			case exists:
				r = topicResult{Name: name, Done: "exists already"}
			case *dryRun:
				r.Done = "could be created"
			}
			results = append(results, r)
			part := command.NewPart("topic", name, r.Done)
			part.Title = r.String()
			for _, key := range slices.Sorted(maps.Keys(settings)) {
				if !exists {
					part.Changes = append(part.Changes, command.Change{What: key, Old: defaults[key].Value, New: settings[key]})
				}
			}
			plan = append(plan, part)
		}
		if *dryRun {
			return errors.Join(showTopicPlan(s.out, plan, results), failures.err())
		}
		return errors.Join(showTopicResults(s.out, results), failures.err())
	})
	return cmd
}

// createError is client.TopicError for a failed creation. replicas is the requested replication
// factor.
func createError(name string, replicas int16, err error, message string) error {
	failure := client.TopicError(name, err, message)
	if errors.Is(err, kerr.InvalidReplicationFactor) && replicas < 0 {
		return client.Failf(client.ExitFailed, "%w; default.replication.factor exceeds the number of brokers; try kserver topic create %s --replicas 1", failure, name)
	}
	return failure
}

// topicResult is the result of a command for one topic.
type topicResult struct {
	Name       string `json:"name"`
	ID         string `json:"id,omitempty"`
	Partitions int32  `json:"partitions,omitempty"`
	Replicas   int16  `json:"replicas,omitempty"`
	Done       string `json:"done"`
}

func (r topicResult) String() string {
	line := fmt.Sprintf("topic %s %s", r.Name, r.Done)
	if r.Partitions > 0 {
		line += fmt.Sprintf(", %s, %s each", count(int(r.Partitions), "partition"), count(int(r.Replicas), "replica"))
	}
	return line
}

func showTopicResults(out *output, results []topicResult) error {
	return out.show(orEmpty(results), func(w io.Writer) error {
		for _, r := range results {
			if _, err := fmt.Fprintln(w, r); err != nil {
				return err
			}
		}
		return nil
	})
}

// showTopicPlan prints a plan for topics. The JSON output is the usual result with the changes added.
func showTopicPlan(out *output, plan command.Plan, results []topicResult) error {
	type planned struct {
		topicResult
		Changes []command.Change `json:"changes"`
		Notes   []string         `json:"notes"`
		Losses  []command.Loss   `json:"losses,omitempty"`
	}
	list := []planned{}
	for i, r := range results {
		list = append(list, planned{r, plan[i].Changes, plan[i].Notes, plan[i].Losses})
	}
	return out.showPlan(plan, list)
}

// rekeyedNote is the side effect of adding partitions.
const rekeyedNote = "New records may go to another partition than earlier ones with the same key."

func newTopicAlterCommand(c *connection) *cobra.Command {
	var (
		partitions   int
		configs, del []string
		replicas     replicasChange
	)
	cmd := &cobra.Command{
		Use:   "alter TOPIC...",
		Short: "Change the partition count, replication factor or settings of topics",
		Long: "Add partitions to topics, change their replication factor, or change their settings.\n\n" +
			"--replicas spreads new replicas over racks and brokers, and returns when they have caught up. When it removes replicas, it\n" +
			"removes out-of-sync replicas first. The reassignment continues after Ctrl-C; run the same command again to wait for it.",
		Example: "  kserver topic alter orders --partitions 12\n  kserver topic alter orders --replicas 3\n" +
			"  kserver topic alter --all --replicas 3\n  kserver topic alter orders -c retention.ms=3600000 --unset compression.type",
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case replicas.all && len(args) > 0:
				return client.Usagef("%s: give topics or --all, not both", short(cmd))
			case replicas.all:
				return nil
			case len(args) == 0 && cmd.Flags().Changed("replicas"):
				return client.Usagef("%s: give the topic, or --all for every topic", short(cmd))
			}
			return names("topic")(cmd, args)
		},
		ValidArgsFunction: c.topicNames(0),
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.IntVarP(&partitions, "partitions", "p", 0, "new total `number` of partitions; it can only grow")
	f.Int16VarP(&replicas.factor, "replicas", "r", 0, "new `number` of replicas of each partition (replication factor)")
	f.BoolVar(&replicas.all, "all", false, "with --replicas: alter all topics, including internal ones, except topics that already have more replicas")
	replicas.addFlags(cmd, "a broker is short of disk space for the new replicas")
	f.StringArrayVarP(&configs, "config", "c", nil, "change this setting, as `key=value`; may be repeated")
	f.StringArrayVar(&del, "unset", nil, "reset the setting with this `key` to its default; may be repeated")
	dryRun := dryRunFlag(cmd)
	confirmFlag(cmd)
	var change configChange
	check := func([]string) (err error) {
		if change, err = newConfigChange("--config", configs, del); err != nil {
			return err
		}
		switch given := f.Changed("replicas"); {
		case given && replicas.factor < 1:
			return client.Usagef("%s: --replicas %d: give 1 or more", short(cmd), replicas.factor)
		case given && (partitions != 0 || !change.empty()):
			return client.Usagef("%s: --replicas cannot be combined with other changes; use a separate command", short(cmd))
		case !given && (replicas.all || replicas.moveOptions != moveOptions{}):
			return client.Usagef("%s: --all, --throttle, --force and --no-wait need --replicas N", short(cmd))
		case !given && (partitions < 0 || partitions == 0 && change.empty()):
			return client.Usagef("%s: give a change with --partitions N, --replicas N, --config key=value or --unset key", short(cmd))
		}
		return nil
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, names []string) error {
		if replicas.factor > 0 {
			replicas.dryRun = *dryRun
			return alterReplicas(ctx, s, names, replicas)
		}
		return alterTopics(ctx, s, names, partitions, change, *dryRun)
	})
	return cmd
}

// alterTopics changes the settings of topics, and their partition count unless that is 0.
func alterTopics(ctx context.Context, s *session, names []string, partitions int, change configChange, dryRun bool) error {
	before, err := s.cluster.topics(ctx, names...)
	if err != nil {
		return err
	}
	s.noteUnknownRacks(ctx, change.values)
	resources := make([]resource, len(names))
	for i, name := range names {
		resources[i] = resource{kmsg.ConfigResourceTypeTopic, name}
	}
	done := "altered"
	if dryRun {
		done = "could be altered"
	} else if err := s.confirmConfig(change, resources...); err != nil {
		return err
	}
	ctx, cancel := s.cluster.step()
	defer cancel()
	failed := make(map[string]bool)
	var failures tally
	if partitions > 0 {
		for _, r := range resources { // partitions cannot be taken back if the settings are refused
			failed[r.name] = !change.empty() && !failures.add(s.cluster.alterConfig(ctx, r, change, true))
		}
		names := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return failed[name] })
		update := s.cluster.adm.UpdatePartitions
		if dryRun {
			update = s.cluster.adm.ValidateUpdatePartitions
		}
		answers, err := update(ctx, partitions, names...)
		if err != nil {
			return err
		}
		for _, name := range names {
			failed[name] = !failures.add(client.TopicError(name, answers[name].Err, answers[name].ErrMessage))
		}
	}
	var results []topicResult
	var plan command.Plan
	for i, name := range names {
		r, part := resources[i], command.NewPart("topic", name, done)
		if now := len(before[name].Partitions); partitions > 0 {
			part.Change("partitions", fmt.Sprint(now), fmt.Sprint(partitions))
			part.Note(rekeyedNote)
		}
		if dryRun && !failed[name] && !change.empty() {
			changes, err := planConfig(ctx, s.cluster, r, change)
			failed[name] = !failures.add(err)
			part.Changes = append(part.Changes, changes...)
		}
		if !failed[name] && !change.empty() {
			failed[name] = !failures.add(s.cluster.alterConfig(ctx, r, change, dryRun))
		}
		if !failed[name] {
			results, plan = append(results, topicResult{Name: name, Done: done}), append(plan, part)
		}
	}
	if dryRun {
		for i := range plan {
			plan[i].Losses = s.cluster.losses(resource{kmsg.ConfigResourceTypeTopic, plan[i].Name}, change)
		}
		return errors.Join(showTopicPlan(s.out, plan, results), failures.err())
	}
	return errors.Join(showTopicResults(s.out, results), failures.err())
}
