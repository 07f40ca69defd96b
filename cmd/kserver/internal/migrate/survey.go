package migrate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/cluster/configs"
	"kserver/cluster/metadata"
)

// Target is the cluster to examine.
type Target struct {
	// Brokers is how the caller's client connects.
	Brokers client.Config
	// Controllers is how to connect to the controller listeners. If it is nil, the survey uses those parts of
	// Brokers that their security protocol needs.
	Controllers *client.Config
}

// survey is the state of one examination.
type survey struct {
	Target
	Cluster
	cl      *kgo.Client
	answers map[int32]answer // to ApiVersions, by node id
	topics  kadm.TopicDetails
}

// Status examines the cluster, and chooses the next step.
func (t Target) Status(ctx context.Context, cl *kgo.Client) (*Status, error) {
	s, err := t.examine(ctx, cl)
	if err != nil {
		return nil, err
	}
	if id := s.next().Node; id != none {
		switch entries, err := s.settingsOf(ctx, s.node(id)); {
		case err == nil:
			s.addRemarks(id, configs.ReviewDescribed(entries))
		case s.node(id).Answer == Kafka:
			s.Unchecked = append(s.Unchecked, fmt.Sprintf("node %d: %s", id, unreadable(err)))
		}
	}
	return Decide(&s.Cluster), ctx.Err()
}

// examine reads the partitions last, so that they reflect every restart that the nodes have shown.
func (t Target) examine(ctx context.Context, cl *kgo.Client) (*survey, error) {
	s := &survey{Target: t, cl: cl, Cluster: Cluster{Leader: none, LeaderRuns: Unknown}, answers: map[int32]answer{}}
	if err := s.readBrokers(ctx); err != nil {
		return nil, err
	}
	s.readFeatures()
	if s.findZooKeeper(); len(s.Blockers) > 0 {
		return s, ctx.Err()
	}
	if err := s.readQuorum(ctx); err != nil {
		return nil, err
	}
	s.readControllers(ctx)
	if s.findZooKeeper(); s.Leader != none {
		if err := s.readPartitions(ctx); err != nil {
			return nil, err
		}
		s.identifyLeader(ctx)
		s.compareAuthorizers(ctx)
	}
	s.checkFeatures()
	return s, ctx.Err() // after a timeout, every node would seem down
}

func (s *survey) readBrokers(ctx context.Context) error {
	m, err := kadm.NewClient(s.cl).BrokerMetadata(ctx)
	if err != nil {
		return err
	}
	for _, b := range m.Brokers {
		n := s.node(b.NodeID)
		n.Broker, n.Address, n.Answer = true, address(b.Host, b.Port), Down
	}
	failures := s.probeNodes(ctx, s.Brokers.Dial, func(n *Node) bool { return n.Broker })
	switch {
	case len(s.Nodes) == 0:
		return errNoBroker
	case len(s.answers) == 0:
		return client.Failf(client.ExitUnreachable, "no broker answers at its advertised address: %w", failures[s.Nodes[0].ID])
	}
	return nil
}

var errNoBroker = client.Failf(client.ExitUnreachable, "the cluster has no broker that is up")

// readQuorum uses a client of its own. Without an active controller, a Kafka broker holds the request, and with it
// all later requests on that connection.
func (s *survey) readQuorum(ctx context.Context) error {
	cl, err := kgo.NewClient(s.cl.Opts()...)
	if err != nil {
		return err
	}
	defer client.Close(cl)
	q, err := watchQuorum(ctx, client.Only{Broker: cl.Broker(int(s.answering()[0]))})
	if q != nil {
		q.apply(&s.Cluster)
	}
	return err
}

// probeNodes sets the Answer of the matching nodes that answer, and returns the errors of the others.
func (s *survey) probeNodes(ctx context.Context, dial client.DialFunc, match func(*Node) bool) map[int32]error {
	failures := map[int32]error{}
	var mu sync.Mutex
	var probes sync.WaitGroup
	for _, id := range s.ids(match) {
		mu.Lock() // the search reads the nodes that earlier probes write
		n := s.node(id)
		mu.Unlock()
		probes.Go(func() {
			a, err := probe(ctx, dial, n.Address)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failures[id] = err
				return
			}
			s.answers[id], n.Answer = a, a.runs()
		})
	}
	probes.Wait()
	return failures
}

// answering returns the ids of the brokers that have answered, with kserver's first.
func (s *survey) answering() []int32 {
	with := func(runs Runs) []int32 { return s.ids(func(n *Node) bool { return n.Broker && n.Answer == runs }) }
	return append(with(KServer), with(Kafka)...)
}

// describer returns the broker to ask for settings: Kafka if possible, which also describes the keys that kserver lacks.
func (s *survey) describer() int32 {
	brokers := s.answering()
	return brokers[len(brokers)-1]
}

func (s *survey) broker(id int32) kmsg.Requestor { return client.Only{Broker: s.cl.Broker(int(id))} }

// readFeatures takes the levels from the broker with the latest metadata.
func (s *survey) readFeatures() {
	brokers := s.answering()
	latest := s.answers[slices.MaxFunc(brokers, func(a, b int32) int {
		return cmp.Compare(s.answers[a].FinalizedFeaturesEpoch, s.answers[b].FinalizedFeaturesEpoch)
	})]
	s.Features = map[string]int16{}
	for _, f := range latest.FinalizedFeatures {
		s.Features[f.Name] = f.MaxVersionLevel
	}
	for _, f := range latest.SupportedFeatures {
		if s.Features[f.Name] < f.MaxVersion {
			s.Raisable = append(s.Raisable, f.Name)
		}
	}
	slices.Sort(s.Raisable)
}

// checkFeatures compares the finalized levels with those of this release, unless no Kafka node is left to replace.
func (s *survey) checkFeatures() {
	if !slices.ContainsFunc(s.Nodes, func(n Node) bool { return s.runs(&n) == Kafka }) {
		return
	}
	if err := metadata.CheckFeatures(s.Features); err != nil {
		s.Blockers = append(s.Blockers, err.Error())
	}
}

// findZooKeeper looks for brokers in ZooKeeper mode, and for controllers that still write to ZooKeeper.
func (s *survey) findZooKeeper() {
	ids := s.ids(func(n *Node) bool {
		a, ok := s.answers[n.ID]
		return ok && n.Answer == Kafka && (a.ZkMigrationReady || !a.serves(int16(kmsg.DescribeQuorum), 0))
	})
	if len(ids) > 0 {
		s.Blockers = append(s.Blockers, "ZooKeeper is in use ("+named("node", ids)+"): finish the migration to KRaft with Kafka first")
	}
}

const authorizerKey = "authorizer.class.name"

// compareAuthorizers finds the kserver brokers that have lost the cluster's authorizer. Kafka may have got it from
// outside the node's file.
func (s *survey) compareAuthorizers(ctx context.Context) {
	var with, without []int32
	for _, id := range s.answering() {
		switch entries, err := describeNode(ctx, s.broker(id), id, []string{authorizerKey}); {
		case valueOf(entries, authorizerKey) != "":
			with = append(with, id)
		case err == nil && s.node(id).Answer == KServer:
			without = append(without, id)
		}
	}
	if len(with) > 0 && len(without) > 0 {
		s.Blockers = append(s.Blockers, fmt.Sprintf("kserver enforces no ACLs on %s, unlike %s: restart it with the same %s",
			named("broker", without), named("broker", with), authorizerKey))
	}
}
