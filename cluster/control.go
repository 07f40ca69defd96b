package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/controller"
	"kserver/cluster/handlers"
	"kserver/cluster/membership"
	"kserver/cluster/metadata"
	"kserver/cluster/observer"
	"kserver/cluster/peer"
	"kserver/cluster/publish"
	"kserver/cluster/quorum"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// control is how a node takes part in the cluster's metadata:
//
//	quorum --committed--> follower --published--> what requests see
//	  ^                      |
//	  +---- controller <-----+ (while this node leads)
//	            ^
//	          member, and those of other brokers
//
// A node that is no controller has an observer in place of the quorum, and its controller never leads.
type control struct {
	quorum     *quorum.Quorum     // nil on a node that is no controller
	observer   *observer.Observer // nil on a controller
	source     *observer.Source   // of the metadata for nodes that are no controllers; nil on those
	follower   *publish.Follower
	controller *controller.Controller
	member     atomic.Pointer[membership.Member] // nil until this broker has found its cluster; always nil on a dedicated controller
	// current is closed when the image is as new as the cluster's was when this node came, and
	// serving when the controller has lifted this broker's fence.
	current, serving chan struct{}
	// stored has the ACLs and credentials of this node's own log. It is nil once the node is current.
	stored atomic.Pointer[metadata.MetadataImage]
	// learned is what other controllers have answered while this one was not current.
	learned learnedACLs
	forming forming
	// loggedIn says that another controller has answered this one, and so has accepted its credentials.
	loggedIn atomic.Bool
}

// openControl composes the node's part; nothing moves before start.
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
	c.follower = publish.New(publish.Config{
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

// refuse is for the controller of a node that is none: it never leads.
func refuse(_ recordbatch.Batch, done func(error)) { done(quorum.ErrNotCommitted) }

// openQuorum composes a controller.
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
			b.probeAll() // the controller before may have gone with its broker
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

// topicSetting is the value of a setting for a topic: its own, else the dynamic default of this node
// or of the cluster; nil if none can be read. The controller plans on an image that is ahead of b.live.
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

// uncleanElection reports whether a topic may get a leader that misses records.
func (b *Node) uncleanElection(image *metadata.MetadataImage, t *metadata.Topic) bool {
	if set, ok := b.topicSetting(image, t, controller.UncleanElectionKey).(bool); ok {
		return set
	}
	return b.cfg.Broker.Replication.UncleanElection
}

// minISR is how many replicas of a topic have to be in sync for records to be committed.
func (b *Node) minISR(image *metadata.MetadataImage, t *metadata.Topic) int {
	if set, ok := b.topicSetting(image, t, "min.insync.replicas").(int64); ok {
		return int(set)
	}
	return b.cfg.Broker.Topics.MinInsyncReplicas
}

// newClusterID names a new cluster: as its first leader is configured, or by chance.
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

// register joins the cluster, now that its metadata is here. Only a broker registers.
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

// newMember compares the log directories with the metadata, and makes the member that registers
// them.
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
		// With its own registration the image is as new as the cluster's was when this node came.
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
	cfg.LogDirs, cfg.MissingDirs, cfg.BeginAnew = plan.Register, plan.Gone, len(plan.Anew) > 0
	if _, known := image.Broker(cfg.NodeID); known && len(image.Brokers()) == 1 && b.logs.CrashedUnsynced() {
		cfg.BeginAnew = true // a sole broker is not fenced when it registers, and would lead in its old epochs
	}
	if cfg.PreviousEpoch = -1; len(plan.Gone)+len(plan.Anew) == 0 {
		cfg.PreviousEpoch = b.logs.PreviousBrokerEpoch()
	}
	return membership.New(cfg), nil
}

// serveHere has the controller of this node answer a request to the active one.
func (b *Node) serveHere(req kmsg.Request, done func(kmsg.Response)) {
	if envelope, ok := req.(*kmsg.EnvelopeRequest); ok { // of a client that came when another one was active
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

// offlineDirs are the log directories that failed since the start.
func (b *Node) offlineDirs() (out []metadata.UUID) {
	for _, d := range b.logs.PartitionDirs() {
		if d.Err != nil {
			out = append(out, metadata.UUID(d.ID))
		}
	}
	return out
}

// errNoQuorum ends a start without a cluster.
var errNoQuorum = errors.New("less than half of the cluster's controllers were found within " +
	"initial.broker.registration.timeout.ms: start them, or correct their addresses in controller.quorum.voters or controller.quorum.bootstrap.servers; " +
	"a new cluster needs all of its controllers, named in one of these keys or in cluster.initial.controllers")

// Start takes part in the cluster, and does not wait.
func (b *Node) Start() { b.control.metadata().Start() }

// Serving is closed when clients may send requests to this broker.
func (b *Node) Serving() <-chan struct{} { return b.control.serving }

// Join is Start, and returns when this broker serves, or cannot.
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

// await waits for a step of the start.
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

// close ends the node's part. done is called when nothing here touches a log any more.
func (c *control) close(done func()) {
	if m := c.member.Load(); m != nil {
		m.Close()
	}
	c.controller.Follow()
	c.metadata().Close(func() {
		c.controller.Close(func() {
			if m := c.member.Load(); m != nil { // made meanwhile
				m.Close()
			}
			c.follower.Close(done)
		})
	})
}

// ensureTopic creates a topic that somebody needs, unless it exists: an internal one as the
// broker's configuration describes it, any other with the defaults.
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
