package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
)

// maxElectionsPerRequest bounds the partitions of one request; controllers refuse more than 10,000.
const maxElectionsPerRequest = 1000

func newElectCommand(c *connection) *cobra.Command {
	var sel selection
	var unclean bool
	cmd := &cobra.Command{
		Use:   "elect [TOPIC...]",
		Short: "Elect the preferred leaders, or any leader for an offline partition",
		Long: "Make the preferred replica of each partition the leader. That is the first in its list, or in the topic's\n" +
			"leader.preferred.racks. The replica must be in sync.\n\n" +
			"--unclean instead gives each partition without a leader any running replica as its leader. The records that this replica\n" +
			"lacks are lost, even if they were acknowledged. Partitions that have a leader do not change.\n\n" +
			"--file takes the JSON of kafka-leader-election.sh, or that of a reassignment:\n" +
			`  {"partitions": [{"topic": "orders", "partition": 0}]}`,
		Example: "  kserver partition elect --all\n  kserver partition elect orders --partition 0,1\n" +
			"  kserver partition elect orders --unclean --dry-run",
		ValidArgsFunction: c.topicNames(0),
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.Int32SliceVarP(&sel.partitions, "partition", "p", nil, "only the partitions of the topic with these `numbers`")
	f.StringVarP(&sel.file, "file", "f", "", "read the partitions from this JSON `file`; - is standard input")
	f.BoolVar(&sel.all, "all", false, "all topics, including internal ones")
	f.BoolVar(&unclean, "unclean", false, "elect a replica that is not in sync if the partition has no leader; this may lose records")
	dryRun := dryRunFlag(cmd)
	check := func(topics []string) error { return sel.parse(cmd, topics) }
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, _ []string) error {
		if err := s.cluster.need(ctx, "electing leaders", kmsg.ElectLeaders); err != nil {
			return err
		}
		m, err := s.cluster.adm.Metadata(ctx)
		if err != nil {
			return err
		}
		partitions, err := sel.resolve(m.Topics)
		if err != nil {
			return err
		}
		e := election{unclean: unclean, running: m.Brokers.NodeIDs(), inRacks: s.cluster.inLeaderRacks(ctx, partitions)}
		if *dryRun {
			return s.out.showDryRun(planElections(ctx, s.cluster, e, partitions))
		}
		return elect(s, e, partitions)
	})
	return cmd
}

// election is a kind of election in a cluster.
type election struct {
	unclean                bool
	running, inMaintenance []int32
	inRacks                map[string][]int32 // the brokers in each topic's leader.preferred.racks
}

// preferred returns the replica that the controller would elect.
func (e election) preferred(p kadm.PartitionDetail) int32 {
	near := without(p.Replicas, without(p.Replicas, e.inRacks[p.Topic]))
	able := without(near, slices.Concat(without(near, p.ISR), e.inMaintenance))
	if slices.Contains(near, p.Leader) {
		return near[0]
	}
	return slices.Concat(able, near, p.Replicas)[0]
}

func (e election) needed(p kadm.PartitionDetail) bool {
	if e.unclean {
		return p.Leader < 0
	}
	return p.Leader != e.preferred(p)
}

// obstacle says why the election of p cannot succeed, or returns "".
func (e election) obstacle(p kadm.PartitionDetail) string {
	preferred := e.preferred(p)
	switch {
	case e.unclean && len(without(p.Replicas, e.running)) == len(p.Replicas):
		return fmt.Sprintf("no broker with a replica (%s) is running", ids(p.Replicas))
	case e.unclean:
		return ""
	case !slices.Contains(e.running, preferred):
		return fmt.Sprintf("the preferred leader, broker %d, is down", preferred)
	case !slices.Contains(p.ISR, preferred):
		return fmt.Sprintf("the preferred leader, broker %d, is not in sync", preferred)
	case slices.Contains(e.inMaintenance, preferred):
		return fmt.Sprintf("the preferred leader, broker %d, is in maintenance", preferred)
	}
	return ""
}

// planElections shows the new leaders. Kafka has no dry run for this.
func planElections(ctx context.Context, cc *clusterClient, e election, partitions []kadm.PartitionDetail) (command.Plan, error) {
	if err := cc.mayAlterCluster(ctx); err != nil {
		return nil, err
	}
	states, err := cc.nodeStates(ctx)
	if err != nil {
		return nil, err
	}
	e.inMaintenance = states.inMaintenance
	part := command.NewPart("partitions", "", "could get a new leader")
	var obstacles []string
	for _, p := range partitions {
		what := "leader of " + nameOf(p).String()
		switch obstacle := e.obstacle(p); {
		case !e.needed(p):
		case obstacle != "":
			obstacles = append(obstacles, fmt.Sprintf("%s: %s", nameOf(p), obstacle))
		case e.unclean:
			part.Add(what, "one of "+ids(without(p.Replicas, without(p.Replicas, e.running))))
		case p.Leader < 0:
			part.Add(what, fmt.Sprint(e.preferred(p)))
		default:
			part.Change(what, fmt.Sprint(p.Leader), fmt.Sprint(e.preferred(p)))
		}
	}
	part.Title = count(len(part.Changes), "partition") + " could get a new leader"
	if e.unclean && len(part.Changes) > 0 {
		part.Note("The records that the new leader lacks are lost, even if they were acknowledged.")
	}
	return command.Plan{part}, electionFailure(obstacles)
}

// electedLine is the result of an election for one partition.
type electedLine struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Elected   bool   `json:"elected"`
	Error     string `json:"error,omitempty"`
}

// elect runs the elections. It asks about every partition, because the controller's metadata may be
// newer than the broker's, and prints those that needed an election.
func elect(s *session, e election, partitions []kadm.PartitionDetail) error {
	how := kadm.ElectPreferredReplica
	if e.unclean {
		how = kadm.ElectLiveReplica
	}
	list, failures := []electedLine{}, []string(nil)
	for batch := range slices.Chunk(partitions, maxElectionsPerRequest) {
		ctx, cancel := s.cluster.step()
		answers, err := s.cluster.adm.ElectLeaders(ctx, how, setOf(batch))
		cancel()
		if err != nil {
			return err
		}
		for _, p := range batch {
			a, answered := answers[p.Topic][p.Partition]
			line := electedLine{Topic: p.Topic, Partition: p.Partition, Elected: answered && a.Err == nil}
			switch {
			case errors.Is(a.Err, kerr.ElectionNotNeeded):
				continue
			case !answered:
				line.Error = fmt.Sprintf("%s: the controller has not answered; run the command again", nameOf(p))
			case a.Err != nil && e.obstacle(p) != "":
				line.Error = fmt.Sprintf("%s: %s", nameOf(p), e.obstacle(p))
			case a.Err != nil:
				line.Error = client.ResponseError(nameOf(p).String(), a.Err, a.ErrMessage).Error()
			}
			if list = append(list, line); !line.Elected {
				failures = append(failures, line.Error)
			}
		}
	}
	return errors.Join(s.out.show(list, func(w io.Writer) (err error) {
		if len(list) == 0 {
			_, err = fmt.Fprintln(w, "no election is needed")
		} else {
			_, err = fmt.Fprintln(w, count(len(list)-len(failures), "partition"), "got a new leader")
		}
		return err
	}), electionFailure(failures))
}

func electionFailure(reasons []string) error {
	if len(reasons) == 0 {
		return nil
	}
	return client.Failf(client.ExitFailed, "%s", lines(reasons))
}
