package metadata

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// ErrInconsistent means that a record contradicts the state before it: the log is damaged, or does not
// belong to this image.
var ErrInconsistent = errors.New("metadata: record contradicts the metadata before it")

// Delta is the difference between two images. It is built by applying records, and then passed to the
// Publish callback, which must not keep any reference to it.
type Delta struct {
	base *MetadataImage
	Next *MetadataImage // the image being built; private to this delta until Image returns it

	// owned holds the topics of Next that this delta created or copied, and may change in place.
	owned map[UUID]*Topic
	// touched lists the topics that were created, changed or deleted, in the order of their first
	// change.
	touched []UUID
	seen    map[UUID]struct{} // touched, as a set

	// assigned holds the results of AssignedIn. Broker is anyBroker for a record that replaces a whole partition.
	assigned map[ReplicaID]int32
	removed  map[UUID]bool // by a RemoveTopicRecord

	removedLogins  []Login
	brokersChanged bool
	configsChanged []ConfigResource
	quotasChanged  bool
	seenConfigs    map[ConfigResource]bool // configsChanged, as a set
	// owns says what this delta has copied and may change in place. Copying for each record instead would
	// make a large batch take quadratic time, during which the quorum sends no heartbeats.
	owns ownership
}

type ownership struct {
	quotas, scram, tokens bool
	configs               map[ConfigResource]bool // nil until Next.configs is copied; then marks the resources whose configs are copied too
}

// NewDelta returns an empty delta on top of base.
func NewDelta(base *MetadataImage) *Delta {
	next := *base
	return &Delta{base: base, Next: &next, owned: make(map[UUID]*Topic), seen: make(map[UUID]struct{}), seenConfigs: map[ConfigResource]bool{}}
}

// Apply applies the record at offset. If it returns an error, nothing has changed, unless the record
// is the end of a transaction.
func (d *Delta) Apply(offset int64, r Record) error {
	if d.Next.transaction {
		switch r.(type) {
		case *BeginTransactionRecord, EndTransactionRecord, *AbortTransactionRecord:
		default:
			d.Next.pending = append(d.Next.pending, pendingRecord{offset, r})
			d.Next.Version = offset
			return nil
		}
	}
	if err := r.apply(d, offset); err != nil {
		return fmt.Errorf("metadata offset %d: %w", offset, err)
	}
	d.Next.Version = offset
	return nil
}

// ApplyAll applies records that follow the last applied one.
func (d *Delta) ApplyAll(records []Record) error {
	for _, r := range records {
		if err := d.Apply(d.Next.Version+1, r); err != nil {
			return err
		}
	}
	return nil
}

// Replay applies a committed batch. It skips the records that contradict the state before them, and
// returns their errors; every node skips the same records. An earlier release could commit records
// that depended on a change that it then dropped, such as the deletion of a topic that was never
// created. No client got a success response for them.
//
// That bug does not explain a record from another cluster or a misplaced transaction marker. For
// these, Replay returns err, and the delta is then unusable.
func (d *Delta) Replay(c Committed) (skipped []error, err error) {
	for i, r := range c.Records {
		if err := d.Apply(c.BaseOffset+int64(i), r); err != nil {
			switch r.(type) {
			case *QuorumRecord, *BeginTransactionRecord, EndTransactionRecord, *AbortTransactionRecord:
				return nil, err
			}
			skipped = append(skipped, err)
		}
	}
	if c.KafkaVoters != nil {
		d.Next.kafkaVoters = c.KafkaVoters
	}
	d.Next.Version = c.LastOffset
	return skipped, nil
}

// Image finishes the delta and returns the new image.
func (d *Delta) Image() *MetadataImage {
	d.owned = nil
	return d.Next
}

// Continue lets the delta accept more records after Image. The image already returned does not change.
func (d *Delta) Continue() {
	next := *d.Next
	d.Next, d.owned, d.owns = &next, make(map[UUID]*Topic), ownership{}
}

// TopicChange is one topic before and after. Before is nil for a new topic, After
// for a deleted one; the ID of both is the same.
type TopicChange struct{ Before, After *Topic }

// Topics returns the topics that were created, changed or deleted. Deleted ones
// come first: a new topic may have the name of a deleted one.
func (d *Delta) Topics() []TopicChange {
	var deleted, changed []TopicChange
	for _, id := range d.touched {
		before, _ := d.base.TopicByID(id)
		after, _ := d.Next.TopicByID(id)
		switch {
		case after != nil:
			changed = append(changed, TopicChange{before, after})
		case before != nil:
			deleted = append(deleted, TopicChange{before, nil})
		}
	}
	return append(deleted, changed...)
}

// AssignedIn returns the latest leader epoch in which this delta may have assigned a replica to a broker, or 0.
// Comparing two images cannot tell: the replica may have been removed and added again. A snapshot has no
// history, so each of its replicas counts as assigned in its current epoch.
func (d *Delta) AssignedIn(topic UUID, index, broker int32) int32 {
	id := PartitionID{topic, index}
	return max(d.assigned[ReplicaID{id, broker}], d.assigned[ReplicaID{id, anyBroker}])
}

const anyBroker = -1

func (d *Delta) noteAssigned(topic UUID, index, broker, leaderEpoch int32) {
	if leaderEpoch == 0 {
		return
	}
	if d.assigned == nil {
		d.assigned = make(map[ReplicaID]int32)
	}
	d.assigned[ReplicaID{PartitionID{topic, index}, broker}] = leaderEpoch
}

// Removed reports whether the delta has the record that deletes a topic, even if it has also created that topic.
func (d *Delta) Removed(topic UUID) bool { return d.removed[topic] }

// BrokersChanged reports whether a broker was registered, changed or removed.
func (d *Delta) BrokersChanged() bool { return d.brokersChanged }

// Configs returns the resources, other than topics, whose settings changed.
func (d *Delta) Configs() []ConfigResource { return d.configsChanged }

// QuotasChanged reports whether a client quota changed.
func (d *Delta) QuotasChanged() bool { return d.quotasChanged }

// topic returns a topic of Next that the delta may modify, copying it on first use.
func (d *Delta) topic(id UUID) (*Topic, error) {
	if t, ok := d.owned[id]; ok {
		return t, nil
	}
	old, ok := d.Next.TopicByID(id)
	if !ok {
		return nil, fmt.Errorf("%w: unknown topic id %s", ErrInconsistent, id)
	}
	t := *old
	t.Partitions = slices.Clone(old.Partitions)
	t.Configs = maps.Clone(old.Configs)
	d.setTopic(&t)
	return &t, nil
}

// setTopic adds t to Next. The delta takes ownership of t.
func (d *Delta) setTopic(t *Topic) {
	d.touch(t.ID)
	d.owned[t.ID] = t
	d.Next.withTopic(t)
}

func (d *Delta) removeTopic(id UUID) {
	d.touch(id)
	t, _ := d.Next.TopicByID(id)
	d.Next.withoutTopic(t)
	delete(d.owned, id)
}

func (d *Delta) touch(id UUID) {
	if _, ok := d.seen[id]; !ok {
		d.seen[id] = struct{}{}
		d.touched = append(d.touched, id)
	}
}

func (d *Delta) setBroker(b *Broker) {
	d.brokersChanged = true
	at, found := slices.BinarySearchFunc(d.Next.brokers, b.ID, func(b *Broker, id int32) int { return cmp.Compare(b.ID, id) })
	d.Next.brokers = slices.Clone(d.Next.brokers)
	if found {
		d.Next.brokers[at] = b
	} else {
		d.Next.brokers = slices.Insert(d.Next.brokers, at, b)
	}
}

func (d *Delta) removeBroker(id int32) {
	d.brokersChanged = true
	d.Next.brokers = slices.DeleteFunc(slices.Clone(d.Next.brokers), func(b *Broker) bool { return b.ID == id })
}

func (d *Delta) setFeature(name string, level int16) {
	features := maps.Clone(d.Next.features)
	if features == nil {
		features = make(map[string]int16)
	}
	if level == 0 {
		delete(features, name)
	} else {
		features[name] = level
	}
	d.Next.features = features
}

func (d *Delta) setConfig(r ConfigResource, name string, value *string) error {
	if r.Type == ResourceTopic {
		old, ok := d.Next.Topic(r.Name)
		if !ok {
			return fmt.Errorf("%w: cannot change setting %s: unknown topic %s", ErrInconsistent, name, r.Name)
		}
		t, err := d.topic(old.ID)
		if err == nil {
			t.Configs = withSetting(t.Configs, name, value)
		}
		return err
	}
	if r.Type == ResourceNotes && name == mirrorName { // the topic's replicas depend on it
		if id, err := ParseUUID(r.Name); err == nil {
			d.touch(id)
		}
	}
	if d.owns.configs == nil {
		d.owns.configs = make(map[ConfigResource]bool)
		d.Next.configs = maps.Clone(d.Next.configs)
		if d.Next.configs == nil {
			d.Next.configs = map[ConfigResource]map[string]string{}
		}
	}
	settings := d.Next.configs[r]
	if !d.owns.configs[r] {
		d.owns.configs[r], settings = true, maps.Clone(settings)
	}
	if settings = withSetting(settings, name, value); len(settings) == 0 {
		delete(d.Next.configs, r)
	} else {
		d.Next.configs[r] = settings
	}
	if !d.seenConfigs[r] {
		d.seenConfigs[r], d.configsChanged = true, append(d.configsChanged, r)
	}
	return nil
}

// withSetting sets one config, or deletes it if value is nil, and returns the map. It modifies
// settings in place.
func withSetting(settings map[string]string, name string, value *string) map[string]string {
	if value == nil {
		delete(settings, name)
		return settings
	}
	if settings == nil {
		settings = make(map[string]string)
	}
	settings[name] = *value
	return settings
}

func (d *Delta) begin() error {
	if d.Next.transaction {
		return fmt.Errorf("%w: a transaction is already open", ErrInconsistent)
	}
	d.Next.transaction = true
	return nil
}

func (d *Delta) end() error {
	if !d.Next.transaction {
		return fmt.Errorf("%w: no open transaction to end", ErrInconsistent)
	}
	pending := d.Next.pending
	d.Next.transaction, d.Next.pending = false, nil
	for _, p := range pending {
		if err := p.record.apply(d, p.offset); err != nil {
			return err
		}
	}
	return nil
}

func (d *Delta) abort() error {
	if !d.Next.transaction {
		return fmt.Errorf("%w: no open transaction to abort", ErrInconsistent)
	}
	d.Next.transaction, d.Next.pending = false, nil
	return nil
}
