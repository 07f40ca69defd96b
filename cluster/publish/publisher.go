package publish

import (
	"log/slog"
	"slices"
	"sync/atomic"

	"kserver/cluster/agreement"
	"kserver/cluster/api/quota"
	"kserver/cluster/api/telemetry"
	"kserver/cluster/configs"
	"kserver/cluster/coordinator/backend"
	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/coordinator/txn"
	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/tier"
	"kserver/engine"
	"kserver/internal/clock"
	"kserver/protocol"
)

// Config holds the components that a Publisher updates. All fields but Publishing are required.
type Config struct {
	NodeID int32
	// Broker is false on a dedicated controller, which hosts no replicas and ignores those on its disks.
	Broker bool
	Live   *configs.Live
	// Minimum is set by the Publisher, to what this broker must keep because the others do.
	Minimum *atomic.Pointer[agreement.Minimum]
	// Configure applies the dynamic broker settings, except those of topics and groups.
	Configure func(*configs.Broker)

	Logs         *engine.LogManager
	Replicas     *replica.Manager
	Groups       *group.Coordinator
	Transactions *txn.Coordinator
	ShareStates  *state.Coordinator
	Quotas       *quota.Manager
	Connections  *quota.Connections
	Telemetry    *telemetry.Manager
	// Tier is nil on a node without an object store. Otherwise StartTiering is called before its first use.
	Tier         *tier.Manager
	StartTiering func(*metadata.MetadataImage)

	// Links is told of each image after the replicas have it.
	Links func(*metadata.MetadataImage)
	// BrokersChanged is called when a broker registration changes, which may require a heartbeat.
	BrokersChanged func(*metadata.MetadataImage)
	// LoginsRemoved is called with the users and tokens that were removed, and the image without them.
	LoginsRemoved func(removed []metadata.Login, image *metadata.MetadataImage)
	// AssignDir tells the controller in which log directory this broker keeps a replica.
	AssignDir func(topic [16]byte, partition int32, dir [16]byte)
	// Image returns the metadata that requests see.
	Image func() *metadata.MetadataImage
	// Stored returns the metadata that this node had on disk at startup.
	Stored func() *metadata.MetadataImage
	// Publishing is told of each image before it is applied.
	Publishing func(*metadata.MetadataImage)
	Clock      clock.Clock
	Logger     *slog.Logger
}

// Publisher applies metadata changes to a node. It implements control.Publisher.
type Publisher struct {
	cfg Config
	// coordinators are the state machines on internal topics, by topic.
	coordinators map[string]shards
	warnOfACLs   bool // there is no authorizer, and the warning about unenforced ACLs was not logged yet
	ownFeatures  bool // MetadataImage.HasOwnFeatures, as last published to the broker
	tiering      bool // StartTiering was called
	started      bool // the first Publish, which carries the full image, has begun
	// onLostDisk holds the replicas that were in a log directory listed in lost.log.dirs.
	onLostDisk map[engine.TopicPartition]bool
	// missingDirs holds the log directories that the metadata knows and the startup did not find.
	missingDirs []metadata.UUID
	losses      atomic.Pointer[[]metadata.Loss] // see findLosses
	lostTails   atomic.Pointer[lostTails]
}

// New returns a Publisher that has published nothing yet.
func New(cfg Config) *Publisher {
	return &Publisher{
		cfg: cfg, warnOfACLs: cfg.Live.Current().Authorizer == nil,
		coordinators: map[string]shards{group.TopicName: cfg.Groups, txn.TopicName: cfg.Transactions, state.TopicName: cfg.ShareStates},
	}
}

// Publish applies a metadata change to this node.
func (p *Publisher) Publish(d *metadata.Delta, image *metadata.MetadataImage) error {
	if p.cfg.Publishing != nil {
		p.cfg.Publishing(image)
	}
	if image.ClusterID != "" {
		if err := p.cfg.Logs.SetClusterID(image.ClusterID); err != nil {
			return err
		}
	}
	reconfigured := p.applySettings(d, image)
	if removed := d.RemovedLogins(); len(removed) > 0 {
		p.cfg.LoginsRemoved(removed, image)
	}
	if d.QuotasChanged() {
		clients, addresses := p.enforcedQuotas(image)
		p.cfg.Quotas.Update(clients)
		p.cfg.Connections.SetAddressRates(addresses)
	}
	if n := image.ACLs().Len(); n > 0 && p.warnOfACLs {
		p.warnOfACLs = false
		p.cfg.Logger.Warn("the cluster has ACLs, but this broker does not enforce them: set authorizer.class.name", "acls", n)
	}
	if p.cfg.Broker {
		return p.publishToBroker(d, image, reconfigured)
	}
	if !p.started {
		p.started = true
		p.warnOfBrokerRole(image)
	}
	return nil
}

// publishToBroker applies the changes that concern only a broker. reconfigured is true if the
// dynamic broker settings have changed.
func (p *Publisher) publishToBroker(d *metadata.Delta, image *metadata.MetadataImage, reconfigured bool) error {
	first := !p.started
	if first {
		p.started = true
		p.losses.Store(new(p.findLosses(image)))
		if err := p.setStraysAside(d, image); err != nil {
			return err
		}
	}
	if first || slices.Contains(d.Configs(), metadata.MoveNotes) {
		p.cfg.Replicas.SetMoves(image)
	}
	reconfigured = p.applyMinimum(d, image) || reconfigured
	p.startTiering(image)
	if levelChanged := p.applyLevel(image, reconfigured || first); reconfigured || levelChanged && !first {
		if err := p.reconfigureTopics(d, image); err != nil {
			return err
		}
	}
	if d.BrokersChanged() {
		p.cfg.BrokersChanged(image)
	}
	if clientMetricsChanged(d) {
		p.cfg.Telemetry.Update(p.subscriptions(image))
	}
	if d.BrokersChanged() {
		p.cfg.Replicas.BrokersChanged(image)
	}
	var deleted []group.TopicInfo
	for _, c := range d.Topics() {
		if c.After != nil {
			known := first || c.Before != nil && len(c.Before.Partitions) == len(c.After.Partitions)
			if err := p.applyTopic(d, image, c.Before, c.After, known); err != nil {
				return err
			}
			if c.Before != nil && len(c.Before.Partitions) < len(c.After.Partitions) {
				p.cfg.Groups.PartitionsAdded(backend.TopicInfo(c.After), int32(len(c.Before.Partitions)))
			}
			continue
		}
		p.removeTiering(c.Before)
		if err := p.cfg.Replicas.Remove(c.Before.ID); err != nil {
			return err
		}
		p.unload(c.Before)
		deleted = append(deleted, backend.TopicInfo(c.Before))
	}
	if first {
		p.cfg.Logs.SetMoveListener(p)
		p.cfg.Logs.AllFound()
		p.cfg.Replicas.ReviewStrays()
	}
	p.cfg.Links(image)
	if len(deleted) > 0 {
		p.cfg.Groups.TopicsDeleted(deleted)
		p.cfg.ShareStates.TopicsDeleted(func(id [16]byte) bool {
			return slices.ContainsFunc(deleted, func(t group.TopicInfo) bool { return t.ID == id })
		})
	}
	return nil
}

// applyTopic creates or updates the replicas of a topic. known is true if the partitions are not new in
// this change.
func (p *Publisher) applyTopic(d *metadata.Delta, image *metadata.MetadataImage, before, t *metadata.Topic, known bool) error {
	cfg, ignored := configs.ResolveStored(p.cfg.Live.Current(), t.Name, t.Configs)
	for _, err := range ignored {
		p.cfg.Logger.Warn("ignoring a topic setting", "topic", t.Name, "err", err)
	}
	if cfg.Schemas.Enabled() && !image.HasOwnFeatures() {
		p.cfg.Logger.Warn("not validating the schemas of a topic: that "+metadata.NeedsOwnFeatures, "topic", t.Name)
		cfg.Schemas = configs.SchemaValidation{}
	}
	// Coordinators must be able to replay their topics, and Kafka's brokers to compact every batch.
	cfg.Log.HeaderOnly = cfg.Log.HeaderOnly && !t.Internal && image.HasOwnFeatures()
	cfg.Log.HeaderOnly = cfg.Log.HeaderOnly && !cfg.Schemas.Enabled() && t.Name != protocol.SchemasTopic // their records are read
	cfg.Log.RetentionHeldUntil = p.retentionHeldUntil(image, t, cfg.Log.RetentionMs)
	p.cfg.Minimum.Load().Raise(&cfg.Log, t.Configs)
	cfg.Log.FromAppendUntil = image.FromAppendUntil(t.ID, cfg.Log.RetentionMs)
	backupOnly := image.HasDefaultBackup(t)
	if backupOnly { // the disks have all its records, so the segments in the bucket can go without consent
		cfg.Log.LocalRetentionMs, cfg.Log.LocalRetentionBytes, cfg.DeleteOnDisable = -1, -1, true
	}
	mirror := image.Mirror(t)
	if cfg.Log.Mirror = mirror.ReadOnly(); cfg.Log.Mirror {
		cfg.Log.CompactionDelayMs = configs.MirrorCompactionDelay.Milliseconds()
	}
	if err := p.cfg.Replicas.Apply(t, replica.Settings{
		Log: cfg.Log, MinISR: cfg.MinInsyncReplicas, ThrottledLeaders: cfg.ThrottledLeaders, ThrottledFollowers: cfg.ThrottledFollowers,
		Schemas: cfg.Schemas, Image: image, Delta: d, RestoredEnds: image.RestoredEnds(t.ID), Mirror: mirror, Cuts: image.Cuts(t),
	}, known); err != nil {
		return err
	}
	if cfg.Log.FlushMessages > 1 {
		p.noteLostTails(image, before, t, known)
	}
	p.applyTiering(before, t, &cfg, backupOnly)
	p.assignDirs(t)
	if c := p.coordinators[t.Name]; c != nil {
		p.load(c, before, t)
	}
	return nil
}
