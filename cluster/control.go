package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/handlers"
	"kserver/cluster/configs"
	"kserver/cluster/control/controller"
	"kserver/cluster/control/loader"
	"kserver/cluster/control/membership"
	"kserver/cluster/control/observer"
	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// control holds the components that replicate, apply and change the cluster metadata on a node:
//
//	quorum --committed--> follower --published--> what requests see
//	  ^                      |
//	  +---- controller <-----+ (while this node leads)
//	            ^
//	          member, and those of other brokers
//
// A broker-only node has an observer in place of the quorum, and its controller is never active.
type control struct {
	quorum     *quorum.Quorum     // nil on a broker-only node
	observer   *observer.Observer // nil on a controller
	source     *observer.Source   // serves the metadata log to observers; nil on a broker-only node
	follower   *loader.MetadataLoader
	controller *controller.Controller
	member     atomic.Pointer[membership.Member] // nil until this broker has found its cluster; always nil on a dedicated controller
	// current is closed when the image has caught up with the metadata that the cluster had when
	// this node started. serving is closed when the controller has unfenced this broker.
	current, serving chan struct{}
	// stored has the ACLs and credentials of this node's own log. It is nil once the node is current.
	stored atomic.Pointer[metadata.MetadataImage]
	// learned holds the ACLs that other controllers sent while this node was not current.
	learned learnedACLs
	forming forming
	// loggedIn is set once another controller has responded, which proves that it accepts this
	// node's credentials.
	loggedIn atomic.Bool
}

// openControl creates the metadata components of the node. They are idle until Start.
func (b *Node) openControl() (*control, error) {
	settings := quorum.LogConfig()
	settings.SegmentBytes, settings.SegmentMs = b.cfg.Broker.Quorum.Metadata.SegmentBytes, b.cfg.Broker.Quorum.Metadata.SegmentAge.Milliseconds()
	log, err := b.logs.CreateFirst(engine.TopicPartition{Topic: metadataTopic}, metadata.MetadataTopicID, settings)
	if err != nil {
		return nil, err
	}
	if err := log.Load(); err != nil {
		return nil, err
	}
	c := &control{serving: make(chan struct{}), current: make(chan struct{})}
	c.stored.Store(metadata.NewImage(""))
	b.publisher = b.newPublisher()
	b.publisher.brokersChanged = func(image *metadata.MetadataImage) {
		if !b.publisher.brokerStops(image) && !b.alone() { // a sole controller sends no heartbeats until another broker comes
			return
		}
		c.follower.Await(image.Version, func(error) {
			if m := c.member.Load(); m != nil {
				m.Beat()
			}
		})
	}
	c.follower = loader.New(loader.Config{
		Publish: b.publisher.Publish, Failed: b.fail, StoredEnd: log.LogEndOffset(), Executor: b.env.Executor(), Logger: b.logger,
	})
	b.publisher.stored = c.follower.Stored
	cfg := b.cfg.controllerConfig()
	if b.cfg.Broker.Roles.Controller {
		if err := b.openQuorum(c, log); err != nil {
			return nil, err
		}
		cfg.Propose, cfg.Resign, cfg.InQuorum = c.quorum.Propose, c.quorum.Resign, b.inQuorum
	} else {
		if err := b.openObserver(c, log); err != nil {
			return nil, err
		}
		cfg.Propose, cfg.Resign = refuse, func(int32) {}
	}
	cfg.Await = c.follower.Await
	cfg.Blocked, cfg.HandOver = b.appendsBlocked, b.leaveControllerRole
	cfg.ClusterID, cfg.InitialUsers = b.newClusterID, b.initialUsers
	cfg.MaxPending, cfg.FirstLeaderEpoch = b.env.Limits.ControllerQueue, b.env.Limits.FirstLeaderEpoch
	cfg.Settings, cfg.Unclean, cfg.MinISR = settingRules{b.live}, b.uncleanElection, b.minISR
	cfg.Clock, cfg.Executor, cfg.Random = b.env.Clock, b.env.Executor(), b.env.Random
	if c.controller, err = controller.New(cfg); err != nil {
		return nil, err
	}
	return c, nil
}

// refuse is the Propose function of a broker-only node, whose controller is never active.
func refuse(_ recordbatch.Batch, done func(error)) { done(quorum.ErrNotCommitted) }

// openQuorum opens the Raft quorum of a node with the controller role.
func (b *Node) openQuorum(c *control, log *engine.Log) (err error) {
	if err := b.openForming(&c.forming, log); err != nil {
		return err
	}
	c.source = &observer.Source{
		Log: observedLog{metadataLog{log}}, Dir: metadataLogDir(log), FS: b.cfg.fs(), Leadership: b.leadership, Node: b.voter, ClusterID: b.logs.ClusterID, Clock: b.env.Clock,
		Damaged: func(id metadata.SnapshotID, err error) { c.quorum.ReplaceSnapshot(id, err) },
	}
	cfg := quorum.Config{
		Self: b.controllerSelf(log),
		Log:  metadataLog{log}, StatePath: quorumPath(log), FS: b.cfg.fs(), Partitions: b.withoutMetadata != nil,
		TailCut: log.TailCut(), Dedicated: !b.cfg.Broker.Roles.Broker,
		AutoJoin: b.cfg.Broker.Quorum.AutoJoin, Dir: metadataLogDir(log), Image: c.follower.Latest, Restored: c.restored,
		Snapshots: b.snapshotPolicy(), MaxMessageBytes: b.cfg.Broker.Network.MaxRequestBytes,
		Background: b.env.Executor(),

		Send: b.sendToController, Suggest: b.suggestChange, Changed: b.membersChanged,
		Committed: func(batch metadata.Committed) {
			b.checkClock(batch)
			c.forming.noteFounding(batch)
			c.follower.Committed(batch)
			c.source.Committed(batch.LastOffset + 1)
		},
		Leading: func(epoch int32) {
			c.controller.Lead(epoch, c.follower.Latest())
			c.controller.Heard(c.quorum.LastLeader())
			b.probeAll() // the previous controller may have failed together with its broker
		},
		Following: func(int32, int32) {
			c.controller.Follow()
			c.source.Changed()
		},
		Current: b.register,
		Failed:  b.fail,
		Clock:   b.env.Clock, Executor: b.env.Executor(), Random: b.env.Random, Logger: b.logger,
		LeaderTimeout: b.cfg.Broker.Quorum.ElectionTimeout,
	}
	b.findControllers(&cfg)
	if c.quorum, err = quorum.Open(cfg); err != nil || !guardsControllerListeners(b.cfg.Broker) {
		return err
	}
	stored, err := storedImage(c.quorum)
	c.stored.Store(stored)
	return err
}

// topicSetting returns a topic's override for key, or else the dynamic default of this node or of
// the cluster. It returns nil if none has a valid value. It reads image because the controller
// works on an image that is ahead of b.live.
func (b *Node) topicSetting(image *metadata.MetadataImage, t *metadata.Topic, key string) any {
	d, _ := configs.TopicDef(key)
	own := brokerResource(strconv.Itoa(int(b.cfg.Broker.NodeID)))
	for _, settings := range []map[string]string{t.Configs, image.Configs(own), image.Configs(brokerResource(""))} {
		if text, set := settings[key]; set {
			if v, err := d.Parse(text); err == nil {
				return v
			}
		}
	}
	return nil
}

// uncleanElection reports whether unclean leader election is enabled for a topic.
func (b *Node) uncleanElection(image *metadata.MetadataImage, t *metadata.Topic) bool {
	if set, ok := b.topicSetting(image, t, controller.UncleanElectionKey).(bool); ok {
		return set
	}
	return b.cfg.Broker.Replication.UncleanElection
}

// minISR returns the effective min.insync.replicas of a topic.
func (b *Node) minISR(image *metadata.MetadataImage, t *metadata.Topic) int {
	if set, ok := b.topicSetting(image, t, "min.insync.replicas").(int64); ok {
		return int(set)
	}
	return b.cfg.Broker.Topics.MinInsyncReplicas
}

// newClusterID returns the id for a new cluster: the one that this node already has, or a random one.
func (b *Node) newClusterID() string {
	if id := b.logs.ClusterID(); id != "" {
		return id
	}
	id, err := metadata.NewUUID(b.env.Random)
	if err != nil {
		panic(err) // rand.Reader never fails
	}
	return id.String()
}

// register joins the cluster once the metadata has caught up. Only a broker registers with the controller.
func (b *Node) register() {
	b.control.stored.Store(nil)
	b.checkVoters()
	b.warnIfUnnamed()
	if !b.cfg.Broker.Roles.Broker {
		b.startDedicated()
		return
	}
	m, err := b.newMember()
	if err != nil {
		b.fail(err)
		return
	}
	b.control.member.Store(m)
	m.Start()
	close(b.control.current)
}

// newMember checks the log directories against the metadata and creates the Member that registers
// this broker and its directories.
func (b *Node) newMember() (*membership.Member, error) {
	c := b.control
	image := c.follower.Latest()
	if err := errors.Join(b.checkClusterID(image.ClusterID), b.checkFeatures(image)); err != nil {
		return nil, err
	}
	plan, err := b.publisher.logDirs(image)
	if err != nil {
		return nil, err
	}
	incarnation, err := metadata.NewUUID(b.env.Random)
	if err != nil {
		return nil, err
	}
	b.wrong.setIncarnation(incarnation)
	toController := *b.toController
	toController.Active = b.heartbeatController
	cfg := membership.Config{
		NodeID: b.cfg.Broker.NodeID, Incarnation: incarnation, Endpoints: b.advertised(), ClusterID: b.logs.ClusterID,
		Losses: b.publisher.foundLosses, TrackedEpoch: b.logs.TrackedBrokerEpoch(), LossesReported: b.logs.SetBrokerEpoch,
		OfflineDirs: b.offlineDirs, WantFence: b.withoutRoom, Stalled: b.givesWay,
		Declared:   declaredReplication(b.cfg.Broker),
		Controller: &toController,
		Published:  func() int64 { return c.follower.Image().Version },
		AwaitTopic: c.follower.AwaitTopic,
		// An image that contains this registration has everything committed before this start.
		Registered: func(epoch int64) {
			c.follower.OpenAt(epoch)
			c.follower.Await(epoch, func(error) { c.member.Load().Beat() })
		},
		Serving:           func() { close(c.serving) },
		Alone:             b.onlyNode,
		HeartbeatInterval: b.cfg.Broker.Session.HeartbeatInterval,
		Clock:             b.env.Clock, Logger: b.logger,
	}
	if b.cfg.Broker.Rack != "" {
		cfg.Rack = &b.cfg.Broker.Rack
	}
	cfg.LogDirs, cfg.MissingDirs, cfg.BeginAnew = plan.Register, plan.MissingDirs, len(plan.Recreate) > 0
	if _, known := image.Broker(cfg.NodeID); known && len(image.Brokers()) == 1 && b.logs.CrashedUnsynced() {
		cfg.BeginAnew = true // a sole broker is not fenced when it registers, and would lead in its old epochs
	}
	if cfg.PreviousEpoch = -1; len(plan.MissingDirs)+len(plan.Recreate) == 0 {
		cfg.PreviousEpoch = b.logs.PreviousBrokerEpoch()
	}
	return membership.New(cfg), nil
}

// serveHere passes a request for the active controller to this node's controller.
func (b *Node) serveHere(req kmsg.Request, done func(kmsg.Response)) {
	if envelope, ok := req.(*kmsg.EnvelopeRequest); ok { // a client request, forwarded while another controller was active
		b.requests.Serve(envelope, &handlers.Client{From: handlers.Controllers, Principal: protocol.Anonymous, Own: true}, done)
		return
	}
	b.control.controller.Serve(req, done)
}

// activeController finds the controller that leads the quorum.
func (b *Node) activeController() (node peer.Node, here, ok bool) {
	if o := b.control.observer; o != nil {
		s := o.Status()
		return s.Leader, false, s.Known
	}
	leader := b.control.quorum.Status().Leader
	if leader == b.cfg.Broker.NodeID {
		return node, true, true
	}
	node, ok = b.voter(leader)
	return node, false, ok
}

// offlineDirs returns the ids of the log directories that are offline.
func (b *Node) offlineDirs() (out []metadata.UUID) {
	for _, d := range b.logs.PartitionDirs() {
		if d.Err != nil {
			out = append(out, metadata.UUID(d.ID))
		}
	}
	return out
}

// errNoQuorum is the error of a start that finds no quorum in time.
var errNoQuorum = errors.New("less than half of the cluster's controllers were found within " +
	"initial.broker.registration.timeout.ms: start them, or correct their addresses in controller.quorum.voters or controller.quorum.bootstrap.servers; " +
	"a new cluster needs all of its controllers, named in one of these keys or in cluster.initial.controllers")

// Start begins to follow the metadata log and to join the cluster. It does not block.
func (b *Node) Start() { b.control.metadata().Start() }

// Serving returns a channel that is closed when this broker is ready for client requests.
func (b *Node) Serving() <-chan struct{} { return b.control.serving }

// Join calls Start and blocks until this broker is ready for client requests, or startup fails.
func (b *Node) Join(ctx context.Context) error {
	c := b.control
	b.Start()
	finding := ctx
	if !b.alone() {
		var cancel context.CancelFunc
		finding, cancel = context.WithTimeoutCause(ctx, b.cfg.Broker.Session.RegistrationTimeout, errNoQuorum)
		defer cancel()
	}
	if err := b.await(finding, c.current); err != nil {
		if errors.Is(err, errNoQuorum) {
			return errors.Join(err, b.withoutMetadata, b.refusedCluster())
		}
		return err
	}
	return b.await(ctx, c.serving)
}

// await blocks until a startup step is complete, the node fails or ctx ends.
func (b *Node) await(ctx context.Context, step <-chan struct{}) error {
	select {
	case <-step:
		return nil
	case err := <-b.failed:
		return err
	case <-ctx.Done():
		return fmt.Errorf("this broker does not serve yet: %w", context.Cause(ctx))
	}
}

// close stops the metadata components. It calls done when none of them uses a log any more.
func (c *control) close(done func()) {
	if m := c.member.Load(); m != nil {
		m.Close()
	}
	c.controller.Follow()
	c.metadata().Close(func() {
		c.controller.Close(func() {
			if m := c.member.Load(); m != nil { // created in the meantime
				m.Close()
			}
			c.follower.Close(done)
		})
	})
}

// ensureTopic creates a topic unless it exists. An internal topic gets its settings from the broker
// configuration; any other topic gets the defaults.
func (b *Node) ensureTopic(name string, done func(error)) {
	if done == nil {
		done = func(error) {}
	}
	if _, ok := b.image().Topic(name); ok {
		done(nil)
		return
	}
	defaults := &b.cfg.Broker.Topics
	t := membership.Topic{Name: name, Partitions: defaults.AutoPartitions, ReplicationFactor: defaults.AutoReplicationFactor}
	if protocol.IsInternalTopic(name) {
		var err error
		if t, err = b.internalTopic(name); err != nil {
			done(err)
			return
		}
	}
	b.control.member.Load().EnsureTopic(t, done)
}
