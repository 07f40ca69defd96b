package cluster

import (
	"iter"
	"log/slog"
	"slices"
	"sync/atomic"

	"kserver/cluster/api/quota"
	"kserver/cluster/api/telemetry"
	"kserver/cluster/configs"
	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/engine"
)

// publisher applies a metadata change to the data plane before the new image becomes visible. A
// topic is therefore listed only when its partitions are ready, and its partitions are removed
// before it disappears from the list.
type publisher struct {
	nodeID   int32
	broker   bool // false on a dedicated controller, which hosts no replicas and ignores those on its disks
	live     *configs.Live
	logs     *engine.LogManager
	replicas *replica.Manager
	groups   *group.Coordinator
	// coordinators are the state machines on internal topics, by topic.
	coordinators map[string]shards
	shareStates  *state.Coordinator
	quotas       *quota.Manager
	telemetry    *telemetry.Manager
	open         bool // there is no authorizer, and the warning about unenforced ACLs was not logged yet
	connections  *quota.Connections
	// configure applies the dynamic broker settings, except those of topics and groups.
	configure func(*configs.Broker)
	// brokersChanged is called when a broker registration changes, which may require a heartbeat.
	brokersChanged func(*metadata.MetadataImage)
	logger         *slog.Logger
	// assignDir tells the controller in which log directory this broker keeps a replica.
	assignDir func(topic [16]byte, partition int32, dir [16]byte)
	started   bool // the first Publish, which carries the full image, has begun
	// stored returns the metadata that this node had on disk at the start.
	stored func() *metadata.MetadataImage
	// onLostDisk are the replicas that were in a log directory of lost.log.dirs.
	onLostDisk map[engine.TopicPartition]bool
	losses     atomic.Pointer[[]metadata.Loss] // see findLosses
}

// shards are the state machines on the partitions of an internal topic.
type shards interface {
	SetPartitions(n int32)
	Load(partition, leaderEpoch int32)
	Unload(partition, leaderEpoch int32)
}

// Publish applies a metadata change to this node. It is the function for publish.Config.Publish.
func (p *publisher) Publish(d *metadata.Delta, image *metadata.MetadataImage) error {
	if image.ClusterID != "" {
		if err := p.logs.SetClusterID(image.ClusterID); err != nil {
			return err
		}
	}
	reconfigured := p.settings(d, image)
	if d.QuotasChanged() {
		clients, addresses := p.enforced(image)
		p.quotas.Update(clients)
		p.connections.SetAddressRates(addresses)
	}
	if n := image.ACLs().Len(); n > 0 && p.open {
		p.open = false
		p.logger.Warn("the cluster has ACLs, and this broker does not enforce them: set authorizer.class.name", "acls", n)
	}
	if p.broker {
		return p.publishToBroker(d, image, reconfigured)
	}
	if !p.started {
		p.started = true
		p.releaseReplicas(image)
	}
	return nil
}

// publishToBroker applies the changes that concern only a broker. reconfigured is true if the
// dynamic broker settings have changed.
func (p *publisher) publishToBroker(d *metadata.Delta, image *metadata.MetadataImage, reconfigured bool) error {
	first := !p.started
	if first {
		p.started = true
		p.losses.Store(new(p.findLosses(image)))
		if err := p.setStraysAside(image); err != nil {
			return err
		}
	}
	if reconfigured {
		if err := p.reconfigureTopics(d, image); err != nil {
			return err
		}
	}
	if d.BrokersChanged() {
		p.brokersChanged(image)
	}
	if clientMetricsChanged(d) {
		p.telemetry.Update(p.subscriptions(image))
	}
	if d.BrokersChanged() {
		p.replicas.BrokersChanged(image)
	}
	var deleted []group.TopicInfo
	for _, c := range d.Topics() {
		if c.After != nil {
			known := first || c.Before != nil && len(c.Before.Partitions) == len(c.After.Partitions)
			if err := p.apply(c.Before, c.After, known); err != nil {
				return err
			}
			continue
		}
		if err := p.replicas.Remove(c.Before.ID); err != nil {
			return err
		}
		p.unload(c.Before)
		deleted = append(deleted, topicInfo(c.Before))
	}
	if first {
		p.logs.AllFound()
	}
	if len(deleted) > 0 {
		p.groups.TopicsDeleted(deleted)
		p.shareStates.TopicsDeleted(func(id [16]byte) bool {
			return slices.ContainsFunc(deleted, func(t group.TopicInfo) bool { return t.ID == id })
		})
	}
	return nil
}

// apply creates or updates the replicas of a topic. known is true if the partitions are not new in
// this change.
func (p *publisher) apply(before, t *metadata.Topic, known bool) error {
	cfg, ignored := configs.ResolveStored(p.live.Current(), t.Configs)
	for _, err := range ignored {
		p.logger.Warn("topic setting has no effect", "topic", t.Name, "err", err)
	}
	if err := p.replicas.Apply(t, replica.Settings{
		Log: cfg.Log, MinISR: cfg.MinInsyncReplicas, ThrottledLeaders: cfg.ThrottledLeaders, ThrottledFollowers: cfg.ThrottledFollowers,
	}, known); err != nil {
		return err
	}
	p.assignDirs(t)
	if c := p.coordinators[t.Name]; c != nil {
		p.load(c, before, t)
	}
	return nil
}

// assignDirs reports the log directories of this broker's replicas to the controller, where the
// metadata has a different directory or none. A broker with one log directory only corrects wrong
// entries, so that the controller does not expect replicas on a disk that was replaced.
func (p *publisher) assignDirs(t *metadata.Topic) {
	dirs := p.logs.PartitionDirs()
	ids := make(map[string]metadata.UUID, len(dirs))
	for _, d := range dirs {
		if d.Err == nil {
			ids[d.Path] = metadata.UUID(d.ID)
		}
	}
	for i, state := range t.Partitions {
		at := slices.Index(state.Replicas, p.nodeID)
		if at < 0 || len(dirs) == 1 && (state.Directories == nil || state.Directories[at].Reserved() && state.Directories[at] != metadata.DirectoryLost) {
			continue
		}
		if on, err := p.replicas.Partition(t.Name, int32(i)); err == nil {
			if id, online := ids[on.Log().Dir()]; online && (state.Directories == nil || state.Directories[at] != id) {
				p.assignDir(t.ID, int32(i), id)
			}
		}
	}
}

// load tells a coordinator to load the partitions of its internal topic that this broker now leads,
// and to unload the others.
func (p *publisher) load(c shards, before, t *metadata.Topic) {
	c.SetPartitions(int32(len(t.Partitions)))
	for i, part := range t.Partitions {
		if before != nil && i < len(before.Partitions) && before.Partitions[i].LeaderEpoch == part.LeaderEpoch {
			continue
		}
		if part.Leader == p.nodeID {
			c.Load(int32(i), part.LeaderEpoch)
		} else {
			c.Unload(int32(i), part.LeaderEpoch)
		}
	}
}

// unload tells a coordinator to unload all partitions of its deleted internal topic.
func (p *publisher) unload(t *metadata.Topic) {
	if c := p.coordinators[t.Name]; c != nil {
		for i := range t.Partitions {
			c.Unload(int32(i), -1)
		}
	}
}

func topicInfo(t *metadata.Topic) group.TopicInfo {
	return group.TopicInfo{Name: t.Name, ID: t.ID, Partitions: int32(len(t.Partitions))}
}

// imageTopics lets the group coordinator resolve topics. It implements
// group.Topics.
type imageTopics struct {
	image func() *metadata.MetadataImage
}

// TopicByName implements group.Topics.
func (m imageTopics) TopicByName(name string) (group.TopicInfo, bool) {
	t, ok := m.image().Topic(name)
	if !ok {
		return group.TopicInfo{}, false
	}
	return topicInfo(t), true
}

// TopicByID implements group.Topics.
func (m imageTopics) TopicByID(id [16]byte) (group.TopicInfo, bool) {
	t, ok := m.image().TopicByID(id)
	if !ok {
		return group.TopicInfo{}, false
	}
	return topicInfo(t), true
}

// TopicsFrom implements group.Topics.
func (m imageTopics) TopicsFrom(name string) iter.Seq[group.TopicInfo] {
	return func(yield func(group.TopicInfo) bool) {
		for t := range m.image().TopicsFrom(name) {
			if !yield(topicInfo(t)) {
				return
			}
		}
	}
}

// Version implements group.Topics.
func (m imageTopics) Version() int64 { return m.image().Version }
