package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/bench/internal/launch"
	"kserver/bench/internal/program"
	"kserver/cmd/kbench/wire"
)

const (
	// settleTimeout limits the time until all replicas are in sync again.
	settleTimeout = 60 * time.Second
	// settlePause is the interval between metadata requests.
	settlePause = 20 * time.Millisecond
	// faultAtLeast is the minimum duration of a network or disk fault, so that the nodes can detect
	// it.
	faultAtLeast = 2 * time.Second
	// exitTimeout is how long a node may keep running on a dead disk, after writes have resumed.
	exitTimeout = 15 * time.Second
	// stopTimeout is how long a controlled stop may take.
	stopTimeout = 30 * time.Second
)

// cluster is a run with several nodes.
type cluster struct {
	o        *options
	out      io.Writer
	nodes    []*node // node 1 first
	rng      *rand.Rand
	client   *kgo.Client
	admin    *kadm.Client
	promises *promises
	load     *load
	group    *group
	txns     *transact // nil without --transactions
	res      result
}

type node struct {
	*launch.Spec
	process *launch.Process
	disks   []*disk // none without --power-loss
}

// runCluster is like run, for a cluster of several nodes.
func runCluster(ctx context.Context, o *options, out io.Writer) error {
	return o.InCluster("killloop", o.nodes, func(places []*launch.Spec) error {
		c := &cluster{
			o: o, out: out, rng: rand.New(rand.NewPCG(o.seed, 0)), promises: newPromises(o),
			res: result{Command: o.Command, Seed: o.seed, Nodes: o.nodes, PowerLoss: o.powerLoss},
		}
		for _, p := range places {
			c.nodes = append(c.nodes, &node{Spec: p})
		}
		if err := onDisks(o, c.nodes, func() error { return c.whole(ctx) }); err != nil {
			return err
		}
		verdict := c.res.verdict(o)
		return errors.Join(verdict, c.res.write(out, verdict), c.res.writeJSON(o.jsonFile))
	})
}

func (c *cluster) addrs() (out []string) {
	for _, n := range c.nodes {
		out = append(out, n.Addr())
	}
	return out
}

// whole starts the nodes, injects each fault in turn under load, and reads everything back from
// each node.
func (c *cluster) whole(ctx context.Context) (err error) {
	defer func() {
		for _, n := range c.nodes {
			if n.process != nil {
				err = errors.Join(err, n.process.Kill())
			}
		}
	}()
	for _, n := range c.nodes {
		if n.process, err = n.Start(); err != nil {
			return err
		}
	}
	if err := c.createTopic(ctx); err != nil {
		return fmt.Errorf("first start: %w", err)
	}
	client, err := kgo.NewClient(append(clientOptions(&options{nodes: c.o.nodes}, c.addrs()), kgo.MetadataMinAge(settlePause))...)
	if err != nil {
		return err
	}
	defer client.Close()
	c.client, c.admin = client, kadm.NewClient(client)
	if c.load, err = startProducers(ctx, c.o, c.promises, c.addrs()...); err != nil {
		return err
	}
	defer c.load.close()
	churn := startChurn(ctx, c.o, c.promises, c.addrs()...)
	defer churn.close()
	if c.group, err = startGroup(ctx, c.o, c.addrs()); err != nil {
		return err
	}
	defer c.group.close()
	if c.o.transactions > 0 {
		if c.txns, err = startTransactions(ctx, c.o, c.addrs()...); err != nil {
			return err
		}
		defer c.txns.close()
	}
	end := time.Now().Add(c.o.duration)
	for i := 0; i < c.o.cycles || time.Now().Before(end); i++ {
		for _, f := range c.o.faults {
			if err := c.hit(ctx, f); err != nil {
				return fmt.Errorf("%s, round %d: %w", f.name, i+1, errors.Join(c.exited(), err))
			}
		}
	}
	if c.txns != nil {
		if err := c.txns.check(ctx, &c.res); err != nil {
			return fmt.Errorf("transactions: %w", err)
		}
	}
	if err := churn.check(&c.res); err != nil {
		return err
	}
	if err := c.load.check(ctx, c.o, c.addrs(), &c.res); err != nil {
		return err
	}
	if err := c.group.check(ctx); err != nil {
		return fmt.Errorf("consumer group: %w", err)
	}
	c.res.ReadAgain = c.group.again
	return nil
}

func (c *cluster) createTopic(ctx context.Context) error {
	first := c.nodes[0]
	for _, n := range c.nodes {
		conn, err := n.process.Connect(ctx, n.Addr(), c.o.startTimeout)
		if err != nil {
			return fmt.Errorf("node %d: %w", n.Node, err)
		}
		if err := conn.Close(); err != nil {
			return err
		}
	}
	return withConn(ctx, first.Addr(), func(conn *wire.Conn) error { return createTopic(first.process, conn, c.o) })
}

// hit injects one fault, measures how long writes pause, ends the fault when they have resumed, and
// waits until all replicas are in sync again.
func (c *cluster) hit(ctx context.Context, f fault) error {
	if err := c.settle(ctx); err != nil {
		return err
	}
	n, err := c.choose(ctx, f)
	if err != nil {
		return err
	}
	if err := c.serveFor(ctx, c.o.minUp+time.Duration(c.rng.Int64N(int64(c.o.maxUp-c.o.minUp)+1))); err != nil {
		return err
	}
	run := faultRun{Fault: f.name, Node: n.Node, At: time.Now()}
	w := c.load.watch(c.o.partitions)
	leaders := c.watchLeaders(ctx, n)
	if err := f.begin(ctx, c, n); err != nil {
		return err
	}
	c.promises.fault()
	if f.needsIsolation() {
		if err := program.Sleep(ctx, faultAtLeast); err != nil {
			return err
		}
	}
	if c.txns != nil {
		c.txns.replace()
	}
	replaced := make(chan error, 1)
	go func() { replaced <- c.group.replace(ctx) }()
	err = c.load.resumed(ctx, w, settleTimeout)
	run.NewLeaders = leaders()
	if err != nil {
		return fmt.Errorf("node %d: %w", n.Node, err)
	}
	run.Partitions, run.Gap, run.Wait = w.gaps, slices.Max(w.gaps), w.longest

	w = c.load.watch(c.o.partitions)
	if run.Effect, err = f.end(ctx, c, n); err != nil {
		return err
	}
	if err := c.settle(ctx); err != nil {
		return fmt.Errorf("after the fault: %w", err)
	}
	if err := c.load.resumed(ctx, w, settleTimeout); err != nil {
		return fmt.Errorf("after the fault: %w", err)
	}
	run.Healing = slices.Max(w.gaps)
	if err := <-replaced; err != nil {
		return err
	}
	c.res.Faults = append(c.res.Faults, run)
	_, err = fmt.Fprintln(c.out, run)
	return err
}

// serveFor waits, and fails if a node exits meanwhile.
func (c *cluster) serveFor(ctx context.Context, d time.Duration) error {
	if err := program.Sleep(ctx, d); err != nil {
		return err
	}
	return c.exited()
}

// exited returns an error if a node is not running.
func (c *cluster) exited() error {
	for _, n := range c.nodes {
		if !n.process.Running() {
			return fmt.Errorf("node %d is not running: %v", n.Node, n.process.Err())
		}
	}
	return nil
}

// until calls try until it succeeds, for settleTimeout.
func until(ctx context.Context, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(settlePause):
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

// settle waits until every replica of every partition is in sync. With --unsynced, that includes the other
// topics: their last in-sync replica must not lose power.
func (c *cluster) settle(ctx context.Context) error {
	return until(ctx, func() error {
		if c.o.unsynced {
			topics, err := c.admin.ListTopicsWithInternal(ctx)
			topics.EachPartition(func(p kadm.PartitionDetail) {
				if len(p.ISR) < len(p.Replicas) {
					err = fmt.Errorf("%s-%d is under-replicated: the ISR is %v of %v", p.Topic, p.Partition, p.ISR, p.Replicas)
				}
			})
			if err != nil {
				return err
			}
		}
		return c.each(ctx, func(p kadm.PartitionDetail) error {
			if p.Err != nil || len(p.ISR) < len(c.nodes) {
				return fmt.Errorf("partition %d is not fully in sync, the ISR is %v (error: %v)", p.Partition, p.ISR, p.Err)
			}
			return nil
		})
	})
}

// each calls f with the metadata of each partition, until f returns an error.
func (c *cluster) each(ctx context.Context, f func(kadm.PartitionDetail) error) error {
	topics, err := c.admin.ListTopics(ctx, topic)
	if err != nil {
		return err
	}
	partitions := topics[topic].Partitions.Sorted()
	if len(partitions) != c.o.partitions {
		return fmt.Errorf("the metadata has the wrong number of partitions: %d", len(partitions))
	}
	for _, p := range partitions {
		if err := f(p); err != nil {
			return err
		}
	}
	return nil
}

// choose returns the node for a fault: the active controller or another node, as the fault
// specifies. The node leads two thirds of the partitions.
func (c *cluster) choose(ctx context.Context, f fault) (n *node, err error) {
	err = until(ctx, func() error {
		leader, err := c.quorumLeader(ctx)
		if err != nil {
			return err
		}
		id := leader
		if !f.atController {
			id = (leader+c.rng.IntN(len(c.nodes)-1))%len(c.nodes) + 1
		}
		if err := c.assignLeaders(ctx, int32(id)); err != nil {
			return err
		}
		n = c.nodes[id-1]
		if now, err := c.quorumLeader(ctx); err != nil || now != leader {
			return fmt.Errorf("the quorum's leader has changed from %d to %d: %w", leader, now, err)
		}
		return nil
	})
	return n, err
}

// quorumLeader returns the number of the node that leads the metadata quorum.
func (c *cluster) quorumLeader(ctx context.Context) (int, error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	t, p := kmsg.NewDescribeQuorumRequestTopic(), kmsg.NewDescribeQuorumRequestTopicPartition()
	t.Topic, t.Partitions = "__cluster_metadata", append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, fmt.Errorf("describe the quorum: error code %d", resp.ErrorCode)
	}
	leader := int(resp.Topics[0].Partitions[0].LeaderID)
	if leader < 1 || leader > len(c.nodes) {
		return 0, fmt.Errorf("the quorum has an unexpected leader: %d", leader)
	}
	return leader, nil
}

// assignLeaders makes a node the leader of two thirds of the partitions, and the other nodes leaders of
// the rest. Clients are then connected to every node, as in a balanced cluster. Otherwise they
// would keep a stale connection to a node that leads nothing, and notice only on their next request
// that it is closed.
func (c *cluster) assignLeaders(ctx context.Context, id int32) error {
	var move kadm.AlterPartitionAssignmentsReq
	elect := kadm.TopicsSet{}
	want, others := make([]int32, c.o.partitions), int32(len(c.nodes)-1)
	for p := range want {
		want[p] = id
		if p%3 == 2 {
			want[p] = (id+int32(p/3)%others)%int32(len(c.nodes)) + 1
		}
		replicas := []int32{want[p]}
		for _, n := range c.nodes {
			if other := int32(n.Node); other != want[p] {
				replicas = append(replicas, other)
			}
		}
		move.Assign(topic, int32(p), replicas)
		elect.Add(topic, int32(p))
	}
	if moved, err := c.admin.AlterPartitionAssignments(ctx, move); err != nil || moved.Error() != nil {
		return errors.Join(err, moved.Error())
	}
	return until(ctx, func() error {
		if _, err := c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, elect); err != nil {
			return err
		}
		return c.each(ctx, func(p kadm.PartitionDetail) error {
			if p.Leader != want[p.Partition] {
				return fmt.Errorf("partition %d is led by %d, not %d", p.Partition, p.Leader, want[p.Partition])
			}
			return nil
		})
	})
}

// watchLeaders starts polling another node for the partition leaders. The returned function stops
// the polling, and returns the time after which n led no partition, or 0 if that never happened.
func (c *cluster) watchLeaders(ctx context.Context, n *node) func() time.Duration {
	ctx, cancel := context.WithCancel(ctx)
	began, moved := time.Now(), make(chan time.Duration, 1)
	other := c.nodes[n.Node%len(c.nodes)]
	go func() {
		defer close(moved)
		err := withConn(ctx, other.Addr(), func(conn *wire.Conn) error {
			for ctx.Err() == nil {
				leaders, err := conn.Leaders(topic)
				led := err != nil
				for _, addr := range leaders {
					led = led || addr == n.Addr()
				}
				if !led {
					moved <- time.Since(began)
					return nil
				}
				time.Sleep(leadersPause)
			}
			return nil
		})
		_ = err // a failed request is retried at the next poll
	}()
	return func() time.Duration {
		cancel()
		return <-moved
	}
}

// leadersPause is the polling interval of watchLeaders.
const leadersPause = 2 * time.Millisecond
