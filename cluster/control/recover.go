package control

import (
	"encoding/json"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/control/quorum"
	"kserver/cluster/control/recovery"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/engine"
	"kserver/protocol"
)

const (
	// PlaintextListener is the listener name for connections without security. No real listener can have
	// it. Config.Peers must know it when PlanRecovery is called.
	PlaintextListener = "(plaintext)"
	// surveyClass is the connection class for DescribeLogs.
	surveyClass = "recovery"
	// surveyTimeout allows for a node that must first recover its logs after a crash.
	surveyTimeout = 2 * time.Minute
)

// DescribeLogs returns what this node has on its disks. It loads all logs, so it may block.
func (p *Plane) DescribeLogs(req recovery.Request) (r recovery.Report, err error) {
	b := p.cfg.Broker
	r = recovery.Report{Node: b.NodeID, Directory: p.cfg.directoryOf(p.generations.log), Controller: b.Roles.Controller, Leader: quorum.NoLeader}
	r.Logins = b.Network.ScramLogins()
	if b.Roles.Broker {
		r.Replicas = p.describeReplicas()
	}
	if b.Roles.Controller {
		s := p.Quorum.raft.Status()
		r.Generation, r.Position, r.CanVote = generationOf(s), recovery.Position{Epoch: s.LogEpoch, End: s.LogEnd}, s.Remembers
		if s.Voting { // only a voter notices that its leader is gone
			r.Leader = s.Leader
		}
		return r, nil
	}
	s, image := p.Quorum.observer.Status(), p.loader.Latest()
	r.Generation, r.Position = image.Recovery().Generation(), recovery.Position{Epoch: s.CommittedEpoch, End: s.Committed}
	if s.Known && p.Unready() == "" {
		r.Leader = s.Leader.ID
	}
	if req.SnapshotAfter != nil && r.Position.Compare(*req.SnapshotAfter) > 0 {
		err = r.SetSnapshot(image, req)
	}
	return r, err
}

// describeReplicas lists the usable partition logs of this broker.
func (p *Plane) describeReplicas() (out []recovery.Replica) {
	image := p.Image()
	for _, l := range p.cfg.Logs.Logs() {
		tp := l.TopicPartition()
		id, identified := l.TopicID()
		if tp.Topic == protocol.ClusterMetadataTopic || !identified || l.Load() != nil || l.Err() != nil {
			continue
		}
		r := recovery.Replica{Topic: tp.Topic, TopicID: id, Partition: tp.Partition}
		r.End, r.Epoch, _ = engine.TailAsLeader(l) // the log is loaded
		if t, ok := image.TopicByID(id); ok && int(tp.Partition) < len(t.Partitions) {
			if state := t.Partitions[tp.Partition]; state.Leader == p.cfg.Broker.NodeID {
				r.Leads, r.Epoch = true, state.LeaderEpoch
			}
		}
		out = append(out, r)
	}
	return out
}

// PlanRecovery examines this controller and the nodes that it can reach, and plans a recovery from a lost
// quorum. It is called instead of Start. done is called once, on any goroutine.
func (p *Plane) PlanRecovery(done func(*recovery.Plan, error)) {
	if p.standby != nil {
		done(nil, errors.New("this node's metadata log belongs to a quorum of Apache Kafka, which kserver has not taken over: "+
			"start Kafka or kserver on a majority of the voters; see docs/cluster/replace-kafka.md"))
		return
	}
	self, err := p.DescribeLogs(recovery.Request{})
	if err != nil {
		done(nil, err)
		return
	}
	s := recovery.Survey{Self: self}
	if s.Image, err = storedImage(p.Quorum.raft); err != nil {
		done(nil, err)
		return
	}
	for _, v := range p.Quorum.raft.Status().Voters {
		s.Voters = append(s.Voters, v.ID)
	}
	p.survey(&s, p.otherControllers(), true, func() { p.surveyBrokers(&s, done) })
}

// surveyBrokers asks the brokers and makes the plan. It repeats this while the newer metadata of a broker
// names further brokers.
func (p *Plane) surveyBrokers(s *recovery.Survey, done func(*recovery.Plan, error)) {
	plan, err := recovery.NewPlan(*s)
	if err != nil {
		done(nil, err)
	} else if brokers := p.otherBrokers(plan.Metadata(), s.Answers); len(brokers) == 0 {
		done(plan, nil)
	} else {
		p.survey(s, brokers, false, func() { p.surveyBrokers(s, done) })
	}
}

// Recover makes this controller the only voter, from its next start on. plan must have no refusals.
func (p *Plane) Recover(plan *recovery.Plan) error {
	id, err := metadata.NewUUID(p.cfg.Random)
	if err != nil {
		return err
	}
	image, err := plan.Image(id)
	if err != nil {
		return err
	}
	return p.Quorum.raft.Recover(image)
}

// otherControllers returns the controllers that this node's log or configuration names.
func (p *Plane) otherControllers() (out []peer.Node) {
	var configured quorum.Config
	p.cfg.findControllers(&configured)
	s := p.Quorum.raft.Status()
	var all []quorum.Member
	for _, m := range slices.Concat(s.Voters, s.Followers) {
		all = append(all, m.Member)
	}
	for _, m := range slices.Concat(all, configured.Voters, configured.Addresses) {
		node := p.cfg.controllerNode(m.ID, m.Host, m.Port)
		if m.Host != "" && m.ID != p.cfg.Broker.NodeID && !slices.ContainsFunc(out, func(n peer.Node) bool { return n.Addr() == node.Addr() }) {
			out = append(out, node)
		}
	}
	return out
}

// otherBrokers returns the addresses of the brokers in image that have not been asked yet.
//
// A dedicated controller has no settings for the inter-broker listener. It tries the listeners without
// security, and those with the protocol of the controller listener, using that listener's credentials.
func (p *Plane) otherBrokers(image *metadata.MetadataImage, asked []recovery.Answer) (out []peer.Node) {
	n := &p.cfg.Broker.Network
	for _, b := range image.Brokers() {
		isBroker := func(a recovery.Answer) bool { return a.Node == b.ID || a.Report != nil && a.Report.Node == b.ID }
		if b.ID == p.cfg.Broker.NodeID || slices.ContainsFunc(asked, isBroker) {
			continue
		}
		for _, e := range b.Endpoints {
			node := peer.Node{ID: b.ID, Host: e.Host, Port: int32(e.Port), Listener: e.Name}
			switch security := configs.Protocol(e.SecurityProtocol); {
			case n.InterBroker != "" && e.Name != n.InterBroker:
			case n.InterBroker != "":
				out = append(out, node)
			case security == configs.Plaintext:
				node.Listener = PlaintextListener
				out = append(out, node)
			case security == n.Security[n.ToController].Protocol:
				node.Listener = n.ToController
				out = append(out, node)
			}
		}
	}
	return out
}

// survey sends DescribeLogs to all nodes at once, and adds their answers to s.
func (p *Plane) survey(s *recovery.Survey, nodes []peer.Node, controllers bool, done func()) {
	if len(nodes) == 0 {
		done()
		return
	}
	arguments, _ := json.Marshal(recovery.Request{SnapshotAfter: &s.Self.Position}) // plain values always encode
	answers := make([]recovery.Answer, len(nodes))
	var finished atomic.Int32
	for i, node := range nodes {
		req := &protocol.DescribeLogsRequest{Arguments: arguments}
		p.cfg.Peers.Send(node, surveyClass, req, surveyTimeout, func(r kmsg.Response, err error) {
			a := recovery.Answer{Node: node.ID, Address: node.Addr()}
			a.Report, a.Err = recovery.ReportOf(r, err)
			a.Running = controllers && a.Err != nil && (!errors.Is(err, peer.ErrUnreachable) || peer.IsRejection(err))
			if answers[i] = a; int(finished.Add(1)) == len(nodes) {
				s.Answers = append(s.Answers, answers...)
				done()
			}
		})
	}
}
