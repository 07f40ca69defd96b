package control

import (
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/controller"
	"kserver/cluster/control/evidence"
	"kserver/cluster/control/loader"
	"kserver/cluster/control/membership"
	"kserver/cluster/control/takeover"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/internal/loglimit"
	"kserver/internal/serial"
	"kserver/protocol"
)

// Plane is the control plane of a node. It implements handlers.ControlPlane.
type Plane struct {
	cfg          *Config
	toController *membership.ToController
	Quorum       *QuorumView
	clocks       *evidence.Clocks
	declared     sync.Map // membership.Topic by name
	memberLogins sync.Map // the *operations.Logins of the other controllers, by node id

	// Open sets these fields.
	Access     *Access
	Formation  *Formation // nil on a broker-only node
	Stalls     *StallGuard
	loader     *loader.MetadataLoader
	controller *controller.Controller
	publisher  Publisher
	detector   *failureDetector
	checks     *setupChecks
	skew       *clockSkew
	background serial.Executor // evaluates the cluster's health
	// generations follows a recovery from a lost quorum.
	generations *generations
	absences    absences
	// standby is nil unless this controller started on the directory of a Kafka voter. announcer is nil on a broker-only node.
	standby   *takeover.Watcher
	announcer *takeover.Announcer
	// missingLog is the error to report if this node has partitions but no metadata log; otherwise nil.
	missingLog error

	// member is nil until this broker has found its cluster, and always on a dedicated controller.
	member atomic.Pointer[membership.Member]
	// current is closed when the image has caught up with the metadata that the cluster had when
	// this node started. serving is closed when requests see this broker unfenced.
	current, serving chan struct{}
	tooFewBrokers    loglimit.Limiter[string] // by internal topic
	shortages        loglimit.Limiter[struct{}]
	controllerAPIs   controllerAPIs

	opened, registering, closing atomic.Bool // Open has succeeded; register and Close have been called
}

// New returns a Plane whose methods can be passed to the other components of the node. Only
// ToController and Close may be called before Open.
func New(cfg Config) *Plane {
	p := &Plane{cfg: &cfg, current: make(chan struct{}), serving: make(chan struct{})}
	p.Quorum, p.clocks = &QuorumView{cfg: p.cfg}, evidence.NewClocks(cfg.Broker.NodeID, cfg.Clock)
	p.toController = &membership.ToController{
		Local: p.serveLocally, Peers: cfg.Peers, Clock: cfg.Clock,
		Active:     func(int) (peer.Node, bool, bool) { return p.Quorum.activeController() },
		RetryPause: cfg.Broker.Quorum.RetryBackoff,
	}
	return p
}

// Close stops the metadata components. It calls done when none of them uses a log any more.
func (p *Plane) Close(done func()) {
	if p.controller == nil { // Open has not succeeded, so nothing runs
		done()
		return
	}
	p.closing.Store(true)
	if p.standby != nil {
		p.standby.Stop()
	}
	p.closeMember()
	p.controller.Follow()
	p.Quorum.close(func() {
		p.controller.Close(func() {
			p.closeMember() // the member may have been created in the meantime
			p.loader.Close(done)
		})
	})
}

func (p *Plane) closeMember() {
	if m := p.member.Load(); m != nil {
		m.Close()
	}
}

// Loader returns the metadata loader.
func (p *Plane) Loader() *loader.MetadataLoader { return p.loader }

// Controller returns this node's controller, which is active only while the node leads the quorum.
func (p *Plane) Controller() *controller.Controller { return p.controller }

// ToController returns the client for requests to the active controller, local or remote.
func (p *Plane) ToController() *membership.ToController { return p.toController }

// Image returns the published metadata, which requests see.
func (p *Plane) Image() *metadata.MetadataImage { return p.loader.Image() }

// LatestImage returns the metadata with all committed records, including those not published yet.
func (p *Plane) LatestImage() *metadata.MetadataImage { return p.loader.Latest() }

// StoredImage returns the metadata that this node had on disk at startup; see loader.MetadataLoader.Stored.
func (p *Plane) StoredImage() *metadata.MetadataImage { return p.loader.Stored() }

// MinISR returns min.insync.replicas of a topic, as metadata.Partition.MinISR takes it.
func (p *Plane) MinISR(t *metadata.Topic) int {
	return topicSettings{p.cfg.Broker}.minISR(p.Image(), t)
}

// BrokerNode returns the address of a broker's inter-broker listener.
func (p *Plane) BrokerNode(id int32) (peer.Node, bool) {
	broker, ok := p.Image().Broker(id)
	if !ok {
		return peer.Node{}, false
	}
	listener := p.cfg.Broker.Network.InterBroker
	e, ok := broker.Endpoint(listener)
	if !ok {
		p.checks.logMissingListener(id)
	}
	return peer.Node{ID: id, Host: e.Host, Port: int32(e.Port), Listener: listener}, ok
}

// serveLocally passes a request for the active controller to this node's controller.
func (p *Plane) serveLocally(req kmsg.Request, done func(kmsg.Response)) {
	if envelope, ok := req.(*kmsg.EnvelopeRequest); ok {
		p.cfg.ServeEnvelope(envelope, done)
		return
	}
	if _, ok := req.(*kmsg.DescribeQuorumRequest); ok { // see DescribeStatus: this node has just been elected
		done(&kmsg.DescribeQuorumResponse{ErrorCode: int16(protocol.NotController)})
		return
	}
	p.controller.Serve(req, done)
}
