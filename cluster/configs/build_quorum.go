package configs

import (
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Roles holds the roles of a node (process.roles). At least one role is set.
type Roles struct{ Broker, Controller bool }

// Quorum holds the addresses of the controllers and the settings of the metadata quorum.
type Quorum struct {
	// Voters are the controllers in controller.quorum.voters. If it is empty, nodes use Bootstrap
	// to find them.
	Voters []Voter
	// Bootstrap are addresses of controllers (controller.quorum.bootstrap.servers).
	Bootstrap []Address
	// Others are the Bootstrap addresses that belong neither to this node nor to a voter. A
	// controller without data contacts them to join a cluster. If Others and Voters are empty, it
	// forms a new cluster alone.
	Others []Address
	// Own is this node's entry in Bootstrap. It is set only if this node may form a new cluster with the
	// controllers in Others.
	Own Address
	// These come from cluster.initial.controllers. InitialVoters is true if that key filled Voters.
	// Standalone lets this node form a cluster alone despite Others. JoinOnly forbids it to form a
	// cluster.
	InitialVoters, Standalone, JoinOnly bool
	// InitialDirectories holds the directory ids in that key, by node id.
	InitialDirectories map[int32]string

	AutoJoin        bool          // controller.quorum.auto.join.enable
	Takeover        bool          // controller.takeover.enable
	ElectionTimeout time.Duration // controller.quorum.election.timeout.ms
	Metadata        MetadataLog
	RequestTimeout  time.Duration // controller.quorum.request.timeout.ms
	RetryBackoff    time.Duration // controller.quorum.retry.backoff.ms
}

// MetadataLog holds the snapshot, retention and segment settings of the metadata log.
type MetadataLog struct {
	SnapshotBytes    int64         // metadata.log.max.record.bytes.between.snapshots
	SnapshotInterval time.Duration // metadata.log.max.snapshot.interval.ms; 0 becomes the maximum Duration
	RetentionBytes   int64         // metadata.max.retention.bytes; negative means unlimited
	Retention        time.Duration // metadata.max.retention.ms; negative means unlimited
	SegmentBytes     int           // metadata.log.segment.bytes
	SegmentAge       time.Duration // metadata.log.segment.ms
}

// Voter is the id and address of a quorum voter.
type Voter struct {
	ID   int32
	Host string
	Port int32
}

// Address returns the host and port of the voter.
func (v Voter) Address() Address { return Address{Host: v.Host, Port: v.Port} }

// Address is a host with a port.
type Address struct {
	Host string
	Port int32
}

// String returns host:port.
func (a Address) String() string { return net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port))) }

// Replication holds the settings of replica fetching and leader election.
type Replication struct {
	LagTimeMax             time.Duration // replica.lag.time.max.ms
	FetchWaitMax           time.Duration // replica.fetch.wait.max.ms
	FetchMinBytes          int           // replica.fetch.min.bytes
	FetchMaxBytes          int           // replica.fetch.max.bytes, per partition
	LargeFetchBytes        int           // replaces it where the round trip limits a follower; 0 if it is set
	FetchResponseMaxBytes  int           // replica.fetch.response.max.bytes
	FetchBackoff           time.Duration // replica.fetch.backoff.ms
	SocketTimeout          time.Duration // replica.socket.timeout.ms
	Fetchers               int           // num.replica.fetchers: connections to each other broker
	LeaderThrottle         int64         // leader.replication.throttled.rate, in bytes per second
	FollowerThrottle       int64         // follower.replication.throttled.rate, in bytes per second
	MoveThrottle           int64         // replica.move.throttled.rate, in bytes per second
	UncleanElection        bool          // unclean.leader.election.enable, unless the topic overrides it
	Repair                 bool          // replica.repair.enable
	ExcludeSlow            bool          // replica.slow.exclusion.enable
	RackAware              bool          // replica.selector.class is rackAwareSelector
	RebalanceLeaders       bool          // auto.leader.rebalance.enable
	RebalanceCheckInterval time.Duration // leader.imbalance.check.interval.seconds
}

// Session holds the settings of broker registration, heartbeats and controlled shutdown.
type Session struct {
	HeartbeatInterval   time.Duration // broker.heartbeat.interval.ms
	Timeout             time.Duration // broker.session.timeout.ms
	TimeoutSet          bool          // broker.session.timeout.ms was set explicitly
	RegistrationTimeout time.Duration // initial.broker.registration.timeout.ms
	ControlledShutdown  bool          // controlled.shutdown.enable
}

// The supported values of replica.selector.class, which are Kafka class names.
const (
	rackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
	leaderSelector    = "org.apache.kafka.common.replica.LeaderSelector"
)

// leastTimeout is the minimum of the election, quorum request and broker session timeouts.
const leastTimeout = 100 * time.Millisecond

// longestBackoff caps the backoff before a controller request is retried. The cap is needed because
// the backoff does not end early when a new controller is elected.
const longestBackoff = time.Second

// rackAware reports whether consumers read from the replica in their rack.
func (p *parser) rackAware() bool {
	switch p.text("replica.selector.class") {
	case rackAwareSelector:
		return true
	case "", leaderSelector:
	default:
		p.fail("replica.selector.class", "names a Java class, and kserver cannot load one",
			"delete the key, or set it to "+rackAwareSelector)
	}
	return false
}

// buildCluster reads the quorum, replication and session settings.
func (p *parser) buildCluster(b *Broker) {
	b.Quorum = Quorum{
		Voters:    p.parseVoters("controller.quorum.voters", p.list("controller.quorum.voters")),
		Bootstrap: p.bootstrap(),
		Metadata: MetadataLog{
			SnapshotBytes:    p.long("metadata.log.max.record.bytes.between.snapshots"),
			SnapshotInterval: p.duration("metadata.log.max.snapshot.interval.ms"),
			RetentionBytes:   p.long("metadata.max.retention.bytes"),
			Retention:        p.duration("metadata.max.retention.ms"),
			SegmentBytes:     p.integer("metadata.log.segment.bytes"),
			SegmentAge:       p.duration("metadata.log.segment.ms"),
		},
		AutoJoin:        p.boolean("controller.quorum.auto.join.enable"),
		Takeover:        p.boolean("controller.takeover.enable"),
		ElectionTimeout: max(leastTimeout, p.duration("controller.quorum.election.timeout.ms")),
		RequestTimeout:  max(leastTimeout, p.duration("controller.quorum.request.timeout.ms")),
		RetryBackoff:    min(longestBackoff, p.duration("controller.quorum.retry.backoff.ms")),
	}
	m := &b.Quorum.Metadata
	if m.SnapshotInterval == 0 {
		m.SnapshotInterval = math.MaxInt64
	}
	if m.RetentionBytes == 0 { // keep only the newest snapshot
		m.RetentionBytes = 1
	}
	if m.Retention == 0 {
		m.Retention = 1
	}
	p.buildInitialControllers(b)
	p.checkQuorum(b)
	b.InitialUsers, b.InitialRelease = p.initialUsers(), p.text(initialReleaseKey)
	b.Replication = Replication{
		LagTimeMax:             p.duration("replica.lag.time.max.ms"),
		FetchWaitMax:           max(0, p.duration("replica.fetch.wait.max.ms")),
		FetchMinBytes:          p.integer("replica.fetch.min.bytes"),
		FetchMaxBytes:          p.integer("replica.fetch.max.bytes"),
		FetchResponseMaxBytes:  p.integer("replica.fetch.response.max.bytes"),
		FetchBackoff:           p.duration("replica.fetch.backoff.ms"),
		SocketTimeout:          p.duration("replica.socket.timeout.ms"),
		RackAware:              p.rackAware(),
		RebalanceLeaders:       p.boolean("auto.leader.rebalance.enable"),
		RebalanceCheckInterval: millis(min(p.long("leader.imbalance.check.interval.seconds"), int64(longest/time.Second)) * 1000),
	}
	if !p.isSet("replica.fetch.max.bytes") { // a partition gets one fetch in each round trip
		b.Replication.LargeFetchBytes = 4 << 20
	}
	b.Session = Session{
		HeartbeatInterval:   p.duration("broker.heartbeat.interval.ms"),
		Timeout:             max(leastTimeout, p.duration("broker.session.timeout.ms")),
		TimeoutSet:          p.isSet("broker.session.timeout.ms"),
		RegistrationTimeout: p.duration("initial.broker.registration.timeout.ms"),
		ControlledShutdown:  p.boolean("controlled.shutdown.enable"),
	}
	if s := &b.Session; s.HeartbeatInterval <= 0 {
		p.fail("broker.heartbeat.interval.ms", "must be at least 1", "correct it")
	} else if s.HeartbeatInterval > s.Timeout/2 {
		s.HeartbeatInterval = s.Timeout / 3
		p.notices = append(p.notices, fmt.Sprintf("broker.heartbeat.interval.ms=%d is more than half of broker.session.timeout.ms=%d: heartbeats are sent every %d ms",
			p.long("broker.heartbeat.interval.ms"), p.long("broker.session.timeout.ms"), s.HeartbeatInterval.Milliseconds()))
	}
}

// parseVoters reads the items of a key that names voters.
func (p *parser) parseVoters(key string, items []string) []Voter {
	var out []Voter
	for _, item := range items {
		number, address, _ := strings.Cut(item, "@")
		id, err := strconv.ParseInt(number, 10, 32)
		a, ok := parseAddress(address)
		switch {
		case err != nil || !ok:
			p.fail(key, fmt.Sprintf("%q is not of the form ID@HOST:PORT", item), "correct it, as in 1@controller1.example.org:9093")
			return nil
		case slices.ContainsFunc(out, func(v Voter) bool { return v.ID == int32(id) }):
			p.fail(key, fmt.Sprintf("names node %d twice", id), "give each controller its own node.id")
			return nil
		}
		out = append(out, Voter{ID: int32(id), Host: a.Host, Port: a.Port})
	}
	return out
}

// bootstrap reads controller.quorum.bootstrap.servers.
func (p *parser) bootstrap() []Address {
	const key = "controller.quorum.bootstrap.servers"
	var out []Address
	for _, item := range p.list(key) {
		address := item
		if _, rest, named := strings.Cut(item, "://"); named { // Kafka ignores the name of a listener here
			address = rest
		}
		a, ok := parseAddress(address)
		if !ok {
			p.fail(key, fmt.Sprintf("%q is not of the form HOST:PORT", item), "correct it, as in controller1.example.org:9093")
			return nil
		}
		out = append(out, a)
	}
	return out
}

// parseAddress splits host:port. An IPv6 address must be in brackets.
func parseAddress(text string) (a Address, ok bool) {
	host, port, err := net.SplitHostPort(text)
	n, portErr := strconv.ParseUint(port, 10, 16)
	return Address{Host: host, Port: int32(n)}, err == nil && portErr == nil && host != "" && n > 0
}

// checkQuorum checks that the node knows the controllers, and that its roles agree with the voter list.
func (p *parser) checkQuorum(b *Broker) {
	q := &b.Quorum
	votes := slices.ContainsFunc(q.Voters, func(v Voter) bool { return v.ID == b.NodeID })
	switch {
	case b.Roles.Controller && len(q.Voters) > 0 && !votes:
		p.fail("controller.quorum.voters", fmt.Sprintf("does not include node.id=%d, but this node is a controller", b.NodeID),
			"add it as ID@HOST:PORT, or set process.roles=broker")
	case !b.Roles.Controller && votes:
		p.fail("controller.quorum.voters", fmt.Sprintf("includes node.id=%d, but this node is not a controller", b.NodeID),
			"set process.roles=broker,controller, or remove the entry on all nodes")
	case !b.Roles.Controller && len(q.Voters) == 0 && len(q.Bootstrap) == 0:
		p.fail("process.roles", "no controllers are configured for this broker",
			"name them in controller.quorum.voters as ID@HOST:PORT, separated by commas")
	}
}

// findOthers fills q.Others and q.Own, once the addresses of this node are known.
func (p *parser) findOthers(b *Broker) {
	q, n := &b.Quorum, &b.Network
	if !b.Roles.Controller || len(q.Voters) > 0 && len(n.Controller) == 0 {
		return
	}
	var own []Address
	for _, a := range q.Bootstrap {
		switch {
		case slices.Contains(own, a) || slices.Contains(q.Others, a):
		case slices.ContainsFunc(q.Voters, func(v Voter) bool { return v.Address() == a }):
		case n.isOwnController(a):
			own = append(own, a)
		default:
			q.Others = append(q.Others, a)
		}
	}
	if q.JoinOnly && len(q.Others) == 0 {
		p.fail(initialControllersKey, "allows this node only to join a cluster, but no other controller is configured",
			"name the others in controller.quorum.bootstrap.servers, or set standalone to form a cluster alone")
	}
	if i := slices.IndexFunc(q.Voters, func(v Voter) bool { return v.ID == b.NodeID }); i >= 0 && q.InitialVoters {
		p.advertiseController(n, q.Voters[i].Address())
	}
	if len(own) == 1 && len(q.Others) > 0 && len(n.Controller) > 0 && len(q.Voters) == 0 && !q.Standalone && !q.JoinOnly {
		remote := func(a Address) bool { return !Listener{Host: a.Host}.local() }
		if remote(own[0]) || !slices.ContainsFunc(q.Others, remote) { // other machines cannot reach a loopback address
			q.Own = own[0]
			p.advertiseController(n, q.Own)
		}
	}
	if len(q.Others) > 0 && len(n.Controller) == 0 {
		if len(q.Bootstrap) > 1 {
			p.fail("listeners", "has no listener for the other controllers", "add one, as in CONTROLLER://:9093")
			return
		}
		p.notices = append(p.notices, fmt.Sprintf("controller.quorum.bootstrap.servers=%s: this node has no controller listener, so it does not join that quorum; "+
			"add one to listeners, as in CONTROLLER://:9093", q.Bootstrap[0]))
		q.Others = nil
	}
}

// isOwnController reports whether a is the address of this node's controller listener, judging only
// from the settings.
func (n *Network) isOwnController(a Address) bool {
	self := n.ControllerAddress
	same := func(l Listener) bool { return strings.EqualFold(l.Host, a.Host) }
	if len(n.Controller) == 0 {
		return Listener{Host: a.Host}.local() || slices.ContainsFunc(n.Advertised, same)
	}
	bound := n.Controller[0]
	if bound.Port != int(a.Port) && self.Port != int(a.Port) {
		return false
	}
	if (Listener{Host: a.Host}).local() { // each node on one machine may have its own loopback address
		ip, boundIP := net.ParseIP(a.Host), net.ParseIP(bound.Host)
		return ip == nil || !boundIP.IsLoopback() || ip.Equal(boundIP) || differentFamilies(a.Host, bound.Host) || same(self)
	}
	// A pod's host name is the first label of its name in DNS.
	label, _, _ := strings.Cut(a.Host, ".")
	host, _ := hostname()
	qualified := strings.EqualFold(label, host) && strings.EqualFold(self.Host, host)
	return same(self) || same(bound) || qualified || slices.ContainsFunc(n.Advertised, same)
}

// advertiseController sets the advertised controller address to a, which is the address that the
// other controllers use for this node. It does so only if the address would otherwise default to the
// machine's host name.
func (p *parser) advertiseController(n *Network, a Address) {
	advertised, _ := parseListeners(p.list("advertised.listeners"), false)
	if l := n.Controller[0]; l.everywhere() && !slices.Contains(names(advertised), l.Name) {
		n.ControllerAddress.Host, n.ControllerAddress.Port = a.Host, int(a.Port)
	}
}

// JoinsCluster reports whether the settings allow this node to join a cluster formed by other nodes.
func (b *Broker) JoinsCluster() bool {
	return len(b.Quorum.Voters) > 1 || len(b.Quorum.Others) > 0 || !b.Roles.Controller
}
