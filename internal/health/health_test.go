package health

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol/operations"
)

// cluster returns n working nodes with both roles, of which node 1 is the active controller.
func cluster(n int32, partitions ...Partition) *Cluster {
	c := &Cluster{Controller: 1, Partitions: slices.Values(partitions)}
	for id := int32(1); id <= n; id++ {
		c.Brokers = append(c.Brokers, operations.Node{ID: id, AsBroker: operations.RoleUp})
		c.Controllers = append(c.Controllers, Controller{ID: id, Voter: true})
	}
	return c
}

// partition takes its replicas and its ISR as digits. The first ISR member leads.
func partition(replicas, isr string, minISR int) Partition {
	ids := func(digits string) (out []int32) {
		for _, d := range digits {
			out = append(out, d-'0')
		}
		return out
	}
	p := Partition{Leader: -1, Replicas: ids(replicas), ISR: ids(isr), MinISR: minISR}
	if isr != "" {
		p.Leader = p.ISR[0]
	}
	return p
}

func moving(p Partition, adding, removing int) Partition {
	p.Adding, p.Removing = adding, removing
	return p
}

func kill(c *Cluster, id int32) {
	c.Brokers[id-1].AsBroker, c.Controllers[id-1].Silent = operations.RoleDown, time.Minute
}

func TestEvaluate(t *testing.T) {
	for _, test := range []struct {
		name     string
		cluster  *Cluster
		change   func(*Cluster)
		problems string
		stop     string // for each node: y if it is safe to stop, w if so with a warning, n if not
		reason   string // a risk or warning of node 1
	}{
		{name: "in sync", cluster: cluster(3, partition("123", "123", 2)), stop: "yyy"},
		{
			name: "a follower lags", cluster: cluster(3, partition("123", "12", 2)),
			problems: "1 partition is under-replicated", stop: "nny", reason: "1 partition would be below min.insync.replicas",
		},
		{
			name: "a follower lags, with room", cluster: cluster(3, partition("123", "12", 1)),
			problems: "1 partition is under-replicated", stop: "yyy",
		},
		{
			name: "the last in-sync replica", cluster: cluster(3, partition("123", "1", 2)),
			problems: "1 partition is below min.insync.replicas; 1 partition is under-replicated", stop: "nyy", reason: "would go offline",
		},
		{
			name: "no leader", cluster: cluster(3, partition("12", "", 1), partition("12", "", 1)), stop: "yyy",
			problems: "2 partitions are offline; 2 partitions have no running replica that is known to be complete: if that lasts, " +
				"accept a possible loss of records with `kserver partition elect --all --unclean`; " +
				"2 partitions are below min.insync.replicas; 2 partitions are under-replicated",
		},
		{
			name: "a comparison waits", cluster: cluster(3, partition("124", "", 1)), stop: "yyyy",
			problems: "1 partition is offline; 1 partition has no running replica that is known to be complete: start broker 4, or " +
				"accept a possible loss of records with `kserver partition elect --all --unclean`; " +
				"1 partition is below min.insync.replicas; 1 partition is under-replicated; broker 4 is down" + ifDown(4, revive),
		},
		{name: "a move adds a replica", cluster: cluster(4, moving(partition("4123", "123", 2), 1, 1)), stop: "yyyy"},
		{name: "a single replica moves", cluster: cluster(3, moving(partition("21", "1", 2), 1, 1)), stop: "wyy"},
		{
			name: "a single replica gets followers", cluster: cluster(3, moving(partition("123", "1", 1), 2, 0)),
			stop: "nyy", reason: "would go offline",
		},
		{name: "two replicas get a third", cluster: cluster(3, moving(partition("123", "12", 2), 1, 0)), stop: "nny"},
		{name: "a single replica", cluster: cluster(3, partition("1", "1", 2)), stop: "wyy", reason: "single replica will be offline"},
		{name: "all replicas are required", cluster: cluster(3, partition("12", "12", 2)), stop: "wwy", reason: "will reject acks=all"},
		{name: "a single node", cluster: cluster(1), stop: "w", reason: "the quorum has only 1 voter"},
		{name: "two voters", cluster: cluster(2), stop: "ww"},
		{
			name: "a node is down", cluster: cluster(3), change: func(c *Cluster) { kill(c, 3) },
			problems: "broker 3 is down" + ifDown(3) + "; voter 3 is down", stop: "nny", reason: "would lose its majority: 1 of 3 voters",
		},
		{
			name: "one of five is down", cluster: cluster(5), change: func(c *Cluster) { kill(c, 3) },
			problems: "broker 3 is down" + ifDown(3) + "; voter 3 is down", stop: "yyyyy",
		},
		{
			name: "the metadata still lists a dead broker", cluster: cluster(5, partition("123", "123", 2)),
			change:   func(c *Cluster) { kill(c, 3) },
			problems: "1 partition is under-replicated; broker 3 is down" + ifDown(3) + "; voter 3 is down", stop: "nnyyy",
		},
		{
			name: "a voter lags", cluster: cluster(3), change: func(c *Cluster) { c.Controllers[2].Behind = time.Minute },
			problems: "voter 3 is lagging" + ifBehind, stop: "nny",
		},
		{
			name: "a voter is shutting down", cluster: cluster(3),
			change:   func(c *Cluster) { c.Brokers[2].AsBroker = operations.RoleStopping },
			problems: "broker 3 is stopping", stop: "nny",
		},
		{
			name: "a voter has left as a broker, and is about to exit", cluster: cluster(3),
			change:   func(c *Cluster) { c.Brokers[2].AsBroker = operations.RoleDown },
			problems: "broker 3 is down" + ifDown(3), stop: "nny", reason: "would lose its majority",
		},
		{
			name: "bad disks", cluster: cluster(3),
			change: func(c *Cluster) { c.Brokers[0].OfflineLogDirs, c.Brokers[1].StalledLogDir = 2, true },
			problems: "broker 1 has 2 offline log directories: repair or replace the disk, and restart the node; " +
				"broker 2 has a stalled log directory: check its disk", stop: "yyy",
		},
		{
			name: "no controller", cluster: cluster(3), change: func(c *Cluster) { c.Controller = operations.NoController },
			problems: "no active controller responds, so the rest of this report may be out of date: a majority of the voters must run " +
				"and reach each other. Start those that are down; only if a majority has lost its disks, use `kserver cluster recover`",
			stop: "nnn",
		},
		{
			name: "the quorum is unknown", cluster: cluster(3), stop: "yyy",
			change: func(c *Cluster) { c.SetQuorum(&kmsg.DescribeQuorumResponse{ErrorCode: 31}) },
		},
		{
			name: "replicas on an unregistered broker", cluster: cluster(3, partition("1234", "123", 1)),
			problems: "1 partition is under-replicated; broker 4 is down" + ifDown(4, addBroker), stop: "yyyy",
		},
		{
			name: "a removed controller is not listed", cluster: cluster(3), stop: "yyy",
			change: func(c *Cluster) { c.Controllers = append(c.Controllers, Controller{ID: 4, Silent: time.Minute}) },
		},
		{
			name: "a drained broker has stopped", cluster: cluster(4), stop: "yyyy",
			change: func(c *Cluster) {
				kill(c, 4)
				c.Controllers, c.States = c.Controllers[:3], map[int32]operations.NodeState{4: operations.Draining}
			},
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.change != nil {
				test.change(test.cluster)
			}
			s := Evaluate(test.cluster)
			if got := strings.Join(s.Health.Problems, "; "); got != test.problems || s.Health.Healthy != (got == "") {
				t.Errorf("healthy: %t, problems: %s", s.Health.Healthy, got)
			}
			stop := ""
			for _, n := range s.Nodes {
				switch {
				case !n.SafeToStop:
					stop += "n"
				case len(n.StopWarnings) > 0:
					stop += "w"
				default:
					stop += "y"
				}
			}
			reasons := fmt.Sprint(s.Nodes[0].StopRisks, s.Nodes[0].StopWarnings)
			if stop != test.stop || !strings.Contains(reasons, test.reason) {
				t.Errorf("safe to stop: %s, want %s; node 1: %s", stop, test.stop, reasons)
			}
		})
	}
}

// The times in a DescribeQuorum response are compared with each other, and not with the local clock.
func TestSetQuorum(t *testing.T) {
	type voter = kmsg.DescribeQuorumResponseTopicPartitionReplicaState
	c := cluster(0)
	c.SetQuorum(&kmsg.DescribeQuorumResponse{Version: 2, Topics: []kmsg.DescribeQuorumResponseTopic{{
		Partitions: []kmsg.DescribeQuorumResponseTopicPartition{{LeaderID: 2, CurrentVoters: []voter{
			{ReplicaID: 1, LastFetchTimestamp: 99_600, LastCaughtUpTimestamp: 99_100},
			{ReplicaID: 2, LastFetchTimestamp: 100_000, LastCaughtUpTimestamp: 100_000},
			{ReplicaID: 3, LastFetchTimestamp: 99_900, LastCaughtUpTimestamp: 90_000},
			{ReplicaID: 4, LastFetchTimestamp: 90_000, LastCaughtUpTimestamp: 90_000},
			{ReplicaID: 5, LastFetchTimestamp: -1, LastCaughtUpTimestamp: -1},
		}}},
	}}})
	s := Evaluate(c)
	want := []string{"voter 3 is lagging" + ifBehind, "voter 4 is down" + ifDown(4), "voter 5 is down" + ifDown(5)}
	if s.Controller != 2 || s.Nodes[0].SilentMs != 400 || !slices.Equal(s.Health.Problems, want) {
		t.Errorf("%+v", s)
	}
}

// Node 2 sends a heartbeat every 400 ms, and the controller fences it after 1.5 s of silence.
func TestConfirm(t *testing.T) {
	for _, test := range []struct {
		name    string
		dead    bool // since just before the check
		timeout time.Duration
		problem string
		takes   time.Duration
	}{
		{"alive", false, time.Minute, "", 400 * time.Millisecond},
		{"dead", true, time.Minute, "broker 2 is down" + ifDown(2), 1400 * time.Millisecond},
		{"out of time", true, 500 * time.Millisecond, "has not heard from node 2", 500 * time.Millisecond},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), test.timeout)
				defer cancel()
				s, err := Confirm(ctx, func(context.Context) (*operations.Status, error) {
					c := cluster(3)
					b := &c.Brokers[1]
					if b.SilentMs = time.Since(start).Milliseconds() + 100; !test.dead {
						b.SilentMs %= 400
					} else if b.SilentMs >= 1500 {
						b.AsBroker = operations.RoleDown
					}
					return new(Evaluate(c)), nil
				}, func(s *operations.Status) bool { return s.Health.Healthy })
				if err != nil || s.Health.Healthy == test.dead || !strings.Contains(fmt.Sprint(s.Health.Problems), test.problem) {
					t.Fatalf("%+v, %v", s, err)
				}
				if took := time.Since(start); took != test.takes {
					t.Errorf("it took %v", took)
				}
			})
		})
	}
}

// ifBehind and ifDown are the next steps that end the problem of a node.
const ifBehind = ": if that lasts, check its log, its disks and its network"

func ifDown(id int, first ...string) string {
	return fmt.Sprintf(": start it, or if it is gone for good, %srun `kserver cluster decommission %d`", strings.Join(first, ""), id)
}

// revive and addBroker are steps that come before a decommission.
const (
	revive    = "elect leaders for its offline partitions or delete their topics, and then "
	addBroker = "add a broker to take its replicas, and then "
)
