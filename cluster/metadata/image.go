package metadata

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"kserver/internal/idset"
	"kserver/protocol"
	"kserver/security/acl"
)

// MetadataImage is the cluster metadata at one offset of the metadata log. It is immutable: a change
// creates a new image that shares all unchanged parts. Any goroutine may use and keep it. Callers must
// not modify anything reachable from it.
type MetadataImage struct {
	// Version is the offset of the last record in the image, -1 for none.
	Version int64
	// ClusterID is the cluster's identifier in Kafka's text form.
	ClusterID string
	// NextProducerID is the first producer id of the next block to be handed out.
	NextProducerID int64

	byName    index[string]
	byID      index[UUID]
	colliding index[string] // topics whose name has '.' or '_', by collisionKey

	brokers  []*Broker // by id
	features map[string]int16
	configs  map[ConfigResource]map[string]string // for all resources except topics
	quotas   map[QuotaEntity]map[string]float64
	acls     acl.Set
	scram    []*ScramCredential // by user and mechanism
	tokens   []*DelegationToken // by id

	controllers []*Controller // by id
	zkState     int8          // of the last ZKMigrationStateRecord
	kafkaVoters []byte

	// pending are the records of an open transaction (KIP-868), which only Kafka's controllers write.
	transaction bool
	pending     []pendingRecord
}

type pendingRecord struct {
	offset int64
	record Record
}

// OpenTransaction reports whether the log ends within a transaction, whose records have no effect yet.
func (m *MetadataImage) OpenTransaction() bool { return m.transaction }

// NewImage returns the image of an empty log.
func NewImage(clusterID string) *MetadataImage {
	return &MetadataImage{
		Version:   -1,
		ClusterID: clusterID,
		byName: index[string]{
			compare: func(t *Topic, name string) int { return strings.Compare(t.Name, name) },
			key:     func(t *Topic) string { return t.Name },
		},
		byID: index[UUID]{
			compare: func(t *Topic, id UUID) int { return bytes.Compare(t.ID[:], id[:]) },
			key:     func(t *Topic) UUID { return t.ID },
		},
		colliding: index[string]{
			compare: func(t *Topic, key string) int { return strings.Compare(collisionKey(t.Name), key) },
			key:     func(t *Topic) string { return collisionKey(t.Name) },
		},
	}
}

// Topic is one topic. It is immutable: a change replaces it.
type Topic struct {
	Name string
	ID   UUID
	// Internal topics belong to the broker; clients may read but not write them.
	Internal bool
	// Partitions is indexed by partition number. No element is nil.
	Partitions []*Partition
	// Configs holds the topic's config overrides, or is nil if there are none.
	Configs map[string]string
}

// Partition is the replica assignment and leadership of one partition. It is immutable: a change replaces it.
type Partition struct {
	Leader         int32 // broker id, NoLeader for none
	LeaderEpoch    int32
	PartitionEpoch int32
	// RecoveryState is 1 while a leader elected uncleanly recovers (KIP-704).
	RecoveryState int8
	Replicas      []int32 // in order of preference
	ISR           []int32
	// ELR lists the eligible leader replicas, which may lead although they left the ISR (KIP-966).
	// LastKnownELR lists the replicas that may have all committed records, and lead only after a comparison of the logs.
	ELR          []int32
	LastKnownELR []int32
	// Adding and Removing are the replicas that a reassignment in progress adds and removes.
	Adding   []int32
	Removing []int32
	// Directories holds the log directory of each of Replicas, in the same order (KIP-858). It is nil
	// in logs written before that KIP.
	Directories []UUID
}

// String names the topic for log lines.
func (t *Topic) String() string { return fmt.Sprintf("%s (%s)", t.Name, t.ID) }

// Candidates returns the replicas that are the most likely to have all committed records: the ISR and the ELR, or if
// both are empty, the last known ELR.
func (p *Partition) Candidates() []int32 {
	if len(p.ISR)+len(p.ELR) == 0 {
		return p.LastKnownELR
	}
	return slices.Concat(p.ISR, p.ELR)
}

// MayBeComplete reports whether a broker is in the ISR, the ELR or the last known ELR, so that its replica may have all committed records.
func (p *Partition) MayBeComplete(broker int32) bool {
	return slices.Contains(p.ISR, broker) || slices.Contains(p.ELR, broker) || slices.Contains(p.LastKnownELR, broker)
}

// Reassigning reports whether a reassignment of the partition is in progress.
func (p *Partition) Reassigning() bool { return len(p.Adding) > 0 || len(p.Removing) > 0 }

// Target returns the replicas that the partition has after its reassignment.
func (p *Partition) Target() []int32 { return idset.Without(p.Replicas, p.Removing...) }

// Factor returns the replication factor. During a reassignment it is the larger of the old and the new
// one, so a new replica does not count if it only replaces another.
func (p *Partition) Factor() int { return len(p.Replicas) - min(len(p.Adding), len(p.Removing)) }

// Settled returns the number of replicas without those that a reassignment is still adding.
func (p *Partition) Settled() int { return len(p.Replicas) - len(p.Adding) }

// MinISR returns min.insync.replicas of the partition, given the setting of its topic, which is 0 if nobody has set it.
func (p *Partition) MinISR(setting int) int {
	return cmp.Or(setting, protocol.DefaultMinISR(p.Settled()))
}

// NoLeader is the leader id of a partition that has no leader.
const NoLeader int32 = -1

// Broker is one registered broker. It is immutable: a change replaces it.
type Broker struct {
	ID int32
	// Epoch is the offset of the registration's record.
	Epoch       int64
	Incarnation UUID
	Endpoints   []Endpoint
	Rack        *string // nil for none
	Fenced      bool
	// InControlledShutdown is true while the broker shuts down. It is then not elected leader.
	InControlledShutdown bool
	Features             []FeatureRange
	LogDirs              []UUID
	CordonedLogDirs      []UUID
	// DownSince is the offset of the record that has fenced the active broker, or begun its shutdown. It is 0 if the broker
	// has registered or been active since, and if the snapshot was written by Kafka or an earlier release.
	DownSince int64
}

// Active reports whether the broker may become a leader: it is neither fenced nor shutting down.
func (b *Broker) Active() bool { return !b.Fenced && !b.InControlledShutdown }

// HasOnlineDir reports whether the broker's replica of p is not known to be in an offline log directory.
func (b *Broker) HasOnlineDir(p *Partition) bool {
	at := slices.Index(p.Replicas, b.ID)
	if at < 0 || p.Directories == nil || len(b.LogDirs) == 0 {
		return true
	}
	dir := p.Directories[at]
	return dir.IsZero() || dir == DirectoryUnassigned || slices.Contains(b.LogDirs, dir)
}

// TakesReplicas reports whether new replicas may be placed on the broker: it has a log directory that is
// not cordoned (KIP-1066).
func (b *Broker) TakesReplicas() bool {
	return len(b.CordonedLogDirs) == 0 || slices.ContainsFunc(b.LogDirs, func(d UUID) bool { return !slices.Contains(b.CordonedLogDirs, d) })
}

// Endpoint returns the broker's endpoint for a listener name.
func (b *Broker) Endpoint(listener string) (Endpoint, bool) {
	for _, e := range b.Endpoints {
		if e.Name == listener {
			return e, true
		}
	}
	return Endpoint{}, false
}

// Endpoint is a listener of a broker as clients see it.
type Endpoint struct {
	Name             string
	Host             string
	Port             uint16
	SecurityProtocol int16 // Kafka's id of the protocol, as in configs.Protocol
}

// FeatureRange says which levels of a feature a broker can work with.
type FeatureRange struct {
	Name     string
	Min, Max int16
}

// ConfigResource identifies the resource that a config belongs to.
type ConfigResource struct {
	Type ResourceType
	Name string
}

// TopicResource returns the config resource of a topic.
func TopicResource(name string) ConfigResource {
	return ConfigResource{Type: ResourceTopic, Name: name}
}

// BrokerResource returns the resource for the settings of the broker with the given id, or for the
// defaults of all brokers if id is "".
func BrokerResource(id string) ConfigResource { return ConfigResource{Type: ResourceBroker, Name: id} }

// ResourceType is the type of a ConfigResource. The values are Kafka's.
type ResourceType int8

// The resource types that can have configs.
const (
	ResourceTopic         ResourceType = 2
	ResourceBroker        ResourceType = 4 // name "" is the default of all brokers
	ResourceBrokerLogger  ResourceType = 8
	ResourceClientMetrics ResourceType = 16
	ResourceGroup         ResourceType = 32
	// ResourceNotes is specific to kserver. It stores controller state that no request can read or
	// change. Kafka's brokers ignore it.
	ResourceNotes ResourceType = 127
)

// Topic returns the topic of that name.
func (m *MetadataImage) Topic(name string) (*Topic, bool) { return m.byName.get(name) }

// TopicByID returns the topic with that id.
func (m *MetadataImage) TopicByID(id UUID) (*Topic, bool) { return m.byID.get(id) }

// Partition returns a partition and its topic, or nil if it does not exist.
func (m *MetadataImage) Partition(id PartitionID) (*Topic, *Partition) {
	t, ok := m.TopicByID(id.TopicID)
	if !ok || id.Index < 0 || int(id.Index) >= len(t.Partitions) {
		return nil, nil
	}
	return t, t.Partitions[id.Index]
}

// Replica is like Partition. ok is false unless the broker has a replica of it.
func (m *MetadataImage) Replica(id ReplicaID) (t *Topic, p *Partition, ok bool) {
	t, p = m.Partition(id.PartitionID)
	return t, p, p != nil && slices.Contains(p.Replicas, id.Broker)
}

// Topics iterates over all topics, by name.
func (m *MetadataImage) Topics() iter.Seq[*Topic] { return m.byName.from("") }

// TopicsFrom iterates, in name order, over the topics whose name is greater than or equal to name.
func (m *MetadataImage) TopicsFrom(name string) iter.Seq[*Topic] { return m.byName.from(name) }

// TopicWith returns the first topic whose overrides match.
func (m *MetadataImage) TopicWith(match func(overrides map[string]string) bool) (name string, ok bool) {
	for t := range m.Topics() {
		if match(t.Configs) {
			return t.Name, true
		}
	}
	return "", false
}

// TopicCount is the number of topics.
func (m *MetadataImage) TopicCount() int { return m.byName.count }

// Brokers returns the registered brokers, including fenced ones, sorted by id.
func (m *MetadataImage) Brokers() []*Broker { return m.brokers }

// IsOnlyBroker reports whether no other broker is registered.
func (m *MetadataImage) IsOnlyBroker(id int32) bool {
	return !slices.ContainsFunc(m.brokers, func(b *Broker) bool { return b.ID != id })
}

// Broker returns the broker with that id.
func (m *MetadataImage) Broker(id int32) (*Broker, bool) {
	// Fast path: ids are usually consecutive, so the index follows from the first id.
	if len(m.brokers) > 0 {
		if at := int(id) - int(m.brokers[0].ID); at >= 0 && at < len(m.brokers) && m.brokers[at].ID == id {
			return m.brokers[at], true
		}
	}
	at, ok := slices.BinarySearchFunc(m.brokers, id, func(b *Broker, id int32) int { return cmp.Compare(b.ID, id) })
	if !ok {
		return nil, false
	}
	return m.brokers[at], true
}

// Features returns the finalized feature levels by name. A missing feature has level 0.
func (m *MetadataImage) Features() map[string]int16 { return m.features }

// Configs returns the config overrides of a resource, or nil if it has none.
func (m *MetadataImage) Configs(r ConfigResource) map[string]string {
	if r.Type != ResourceTopic {
		return m.configs[r]
	}
	if t, ok := m.Topic(r.Name); ok {
		return t.Configs
	}
	return nil
}

// ConfigResources returns the names of the resources of that type, other than topics, that have settings, sorted.
func (m *MetadataImage) ConfigResources(t ResourceType) (names []string) {
	for r := range m.configs {
		if r.Type == t {
			names = append(names, r.Name)
		}
	}
	slices.Sort(names)
	return names
}

// Collision returns a topic whose name equals name when '.' and '_' are treated as the same character.
// Two such topics would have the same metric names.
func (m *MetadataImage) Collision(name string) (*Topic, bool) {
	if !hasCollisionChars(name) {
		return nil, false
	}
	for t := range m.colliding.from(protocol.CollisionKey(name)) {
		return t, protocol.TopicNamesCollide(t.Name, name)
	}
	return nil, false
}

// withTopic adds t to m, replacing the topic with the same id. It modifies m, so it is only for an
// image being built.
func (m *MetadataImage) withTopic(t *Topic) {
	m.byName = m.byName.with(t)
	m.byID = m.byID.with(t)
	if hasCollisionChars(t.Name) {
		m.colliding = m.colliding.with(t)
	}
}

// withoutTopic removes t from m. It modifies m, so it is only for an image being built.
func (m *MetadataImage) withoutTopic(t *Topic) {
	m.byName = m.byName.without(t.Name)
	m.byID = m.byID.without(t.ID)
	if hasCollisionChars(t.Name) {
		m.colliding = m.colliding.without(collisionKey(t.Name))
	}
}

// hasCollisionChars reports whether name contains '.' or '_', and so can collide with another name.
func hasCollisionChars(name string) bool { return strings.ContainsAny(name, "._") }

// collisionKey returns a key that sorts topics by protocol.CollisionKey. Colliding topics still get
// distinct keys, because one request can create them together. The separator sorts before every
// character of a topic name.
func collisionKey(name string) string { return protocol.CollisionKey(name) + "\x00" + name }
