package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/cluster/configs"
	"kserver/cluster/control/takeover"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// readControllers probes the dedicated controllers. Without a leader, it takes them from a broker's settings.
func (s *survey) readControllers(ctx context.Context) {
	id := s.answering()[0]
	entries, err := describeNode(ctx, s.broker(id), id, configs.ControllerKeys)
	configured, security := configs.FindControllers(entries)
	if s.Controllers == nil {
		s.Controllers = s.controllerConfig(security, s.answers[id].tls, err == nil)
	}
	if s.Leader == none {
		s.addConfigured(ctx, configured)
	}
	dedicated := func(n *Node) bool { return !n.Broker && n.Address != "" }
	failures := map[int32]error{}
	if s.Controllers != nil {
		failures = s.probeNodes(ctx, s.Controllers.Dial, dedicated)
	}
	for id, err := range failures {
		if errors.Is(err, syscall.ECONNREFUSED) {
			s.node(id).Answer = Down
		}
	}
	if ids := s.ids(func(n *Node) bool {
		return dedicated(n) && (n.Answer == Unknown || n.Answer == Down && n.AsVoter != Absent)
	}); ids != nil {
		s.Unchecked = append(s.Unchecked, named("controller", ids)+" cannot be reached from here (see --controller-config): "+
			"what runs there is inferred from the quorum, which does not show a migration from ZooKeeper")
	}
}

// controllerConfig adapts the brokers' connection settings to the controller listener. It returns nil if they
// lack the TLS settings for it. Credentials that the user sends only with TLS are never sent without.
func (s *survey) controllerConfig(security configs.Protocol, userTLS, known bool) *client.Config {
	cfg := s.Brokers
	switch {
	case !known:
	case security.TLS() && !userTLS:
		return nil
	case userTLS && !security.TLS():
		cfg.Dial, cfg.SASL = cfg.NetDialer().DialContext, nil
	case !security.SASL():
		cfg.SASL = nil
	}
	return &cfg
}

// controller sends each request on a new connection to a controller listener.
type controller struct {
	cfg     *client.Config // nil if the listener cannot be reached
	address string
}

// Request implements kmsg.Requestor.
func (c controller) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if c.cfg == nil {
		return nil, errors.New("the controller listener uses TLS")
	}
	cfg := *c.cfg
	cfg.Seeds = []string{c.address}
	cl, err := kgo.NewClient(cfg.Options()...)
	if err != nil {
		return nil, err
	}
	defer client.Close(cl)
	return cl.SeedBrokers()[0].Request(ctx, req)
}

// addConfigured adds the controllers of a quorum that has no leader. The voters of a dynamic quorum are not in
// the settings, but any controller lists those that have registered.
func (s *survey) addConfigured(ctx context.Context, q configs.Quorum) {
	voters := q.Voters
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	for _, a := range q.Bootstrap {
		if len(voters) == 0 {
			voters = s.listControllers(ctx, a.String())
		}
	}
	for _, v := range voters {
		n := s.node(v.ID)
		if n.Voter = true; !n.Broker {
			n.Address = v.Address().String()
		}
	}
	var asking sync.WaitGroup
	for _, v := range voters {
		n := s.node(v.ID)
		asking.Go(func() { n.Takeover = s.describeTakeover(ctx, v.Address().String()) })
	}
	asking.Wait()
	if len(voters) == 0 {
		s.Unchecked = append(s.Unchecked, "the controllers: neither the brokers' settings nor a controller named the voters")
	}
}

// controllerEndpoints is the EndpointType of DescribeCluster for controllers (KIP-919).
const controllerEndpoints = 2

func (s *survey) listControllers(ctx context.Context, address string) (controllers []configs.Voter) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType = controllerEndpoints
	resp, err := req.RequestWith(ctx, controller{s.Controllers, address})
	if err != nil {
		return nil
	}
	for _, b := range resp.Brokers {
		controllers = append(controllers, configs.Voter{ID: b.NodeID, Host: b.Host, Port: b.Port})
	}
	return controllers
}

// describeTakeover returns the zero Report if the controller runs Kafka or is down, or if the user lacks ClusterAction.
func (s *survey) describeTakeover(ctx context.Context, address string) (r takeover.Report) {
	resp, err := controller{s.Controllers, address}.Request(ctx, &protocol.DescribeTakeoverRequest{})
	if err != nil || json.Unmarshal(resp.(*protocol.DescribeTakeoverResponse).Result, &r) != nil {
		return takeover.Report{}
	}
	return r
}

// identifyLeader sets LeaderRuns. A kserver broker can tell even if the controllers are out of reach: only
// kserver's controller answers its DescribeStatus. That status also has the damaged replicas and the balancer.
func (s *survey) identifyLeader(ctx context.Context) {
	if leader := s.node(s.Leader); leader.Answer == Kafka || leader.Answer == KServer {
		s.LeaderRuns = leader.Answer
	}
	id := s.answering()[0]
	if s.LeaderRuns == Kafka || s.node(id).Answer == Kafka {
		return
	}
	status, err := client.DescribeStatus(ctx, s.broker(id))
	switch {
	case err != nil:
		s.Problems = append(s.Problems, fmt.Sprintf("broker %d did not describe the cluster: %v", id, err))
	case status.Controller != s.Leader:
		s.Problems = append(s.Problems, "the active controller is changing")
	case !status.Reduced:
		entries, err := describeNode(ctx, s.broker(id), id, []string{configs.BalancerEnable, configs.BalancerHealDelay})
		if err != nil {
			s.Unchecked = append(s.Unchecked, fmt.Sprintf("whether the replicas of a lost broker are replaced: %v", err))
		}
		s.NeverHeals = strings.HasPrefix(valueOf(entries, configs.BalancerHealDelay), "-")
		s.Balancer, s.BalancerDeclined = status.Balancer.State, strings.EqualFold(valueOf(entries, configs.BalancerEnable), "false")
		if s.LeaderRuns = KServer; status.Repairs.Total > 0 {
			s.Problems = append(s.Problems, fmt.Sprintf("damaged replicas: %d", status.Repairs.Total))
		}
	case s.LeaderRuns == Unknown:
		s.LeaderRuns = reducedBy(status)
	}
}

// reducedBy returns what the controller behind a reduced status runs. One that fails to answer may be kserver.
func reducedBy(status *operations.Status) Runs {
	if status.Unsupported {
		return Kafka
	}
	return Unknown
}
