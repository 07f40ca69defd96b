package metadata

import (
	"fmt"
	"slices"

	"kserver/internal/planted"
	"kserver/protocol"
	"kserver/protocol/flexible"
)

// TopicRecord creates a topic, without partitions.
type TopicRecord struct {
	Name string
	ID   UUID
}

func (r *TopicRecord) kind() (recordType, int16) { return typeTopic, 0 }

func (r *TopicRecord) appendFields(dst []byte) []byte {
	return flexible.NoTags(append(flexible.AppendString(dst, r.Name), r.ID[:]...))
}

func readTopic(r *flexible.Reader, _ int16) Record {
	out := &TopicRecord{Name: r.String(), ID: r.UUID()}
	r.Tags(nil)
	return out
}

func (r *TopicRecord) apply(d *Delta, _ int64) error {
	if err := protocol.ValidateTopicName(r.Name); err != nil {
		return fmt.Errorf("%w: %w", ErrInconsistent, err)
	}
	_, sameName := d.Next.Topic(r.Name)
	_, sameID := d.Next.TopicByID(r.ID)
	if sameName || sameID {
		return fmt.Errorf("%w: topic %s (%s) already exists", ErrInconsistent, r.Name, r.ID)
	}
	d.setTopic(&Topic{Name: r.Name, ID: r.ID, Internal: protocol.IsInternalTopic(r.Name)})
	return nil
}

// RemoveTopicRecord deletes a topic with its partitions and settings.
type RemoveTopicRecord struct{ ID UUID }

func (r *RemoveTopicRecord) kind() (recordType, int16) { return typeRemoveTopic, 0 }

func (r *RemoveTopicRecord) appendFields(dst []byte) []byte {
	return flexible.NoTags(append(dst, r.ID[:]...))
}

func readRemoveTopic(r *flexible.Reader, _ int16) Record {
	out := &RemoveTopicRecord{r.UUID()}
	r.Tags(nil)
	return out
}

func (r *RemoveTopicRecord) apply(d *Delta, _ int64) error {
	if _, err := d.topic(r.ID); err != nil {
		return err
	}
	if d.removeTopic(r.ID); d.removed == nil {
		d.removed = map[UUID]bool{}
	}
	d.removed[r.ID] = true
	return nil
}

// PartitionRecord creates a partition, or replaces its whole state. It is written in version 1, or 2
// if it has eligible leader replicas. All versions from 0 are read.
type PartitionRecord struct {
	TopicID UUID
	Index   int32
	Partition
}

func (r *PartitionRecord) kind() (recordType, int16) {
	if r.ELR != nil || r.LastKnownELR != nil {
		return typePartition, 2
	}
	return typePartition, 1
}

func (r *PartitionRecord) appendFields(dst []byte) []byte {
	dst = flexible.AppendInt32(dst, r.Index)
	dst = append(dst, r.TopicID[:]...)
	dst = flexible.AppendInt32s(dst, r.Replicas)
	dst = flexible.AppendInt32s(dst, r.ISR)
	dst = flexible.AppendInt32s(dst, r.Removing)
	dst = flexible.AppendInt32s(dst, r.Adding)
	dst = flexible.AppendInt32(dst, r.Leader)
	dst = flexible.AppendInt32(dst, r.LeaderEpoch)
	dst = flexible.AppendInt32(dst, r.PartitionEpoch)
	dst = flexible.AppendUUIDs(dst, r.Directories)
	var tags flexible.TagWriter
	if r.RecoveryState != 0 {
		tags.Add(0, []byte{byte(r.RecoveryState)})
	}
	if r.ELR != nil {
		tags.Add(1, flexible.AppendInt32s(nil, r.ELR))
	}
	if r.LastKnownELR != nil {
		tags.Add(2, flexible.AppendInt32s(nil, r.LastKnownELR))
	}
	return tags.AppendTo(dst)
}

func readPartition(r *flexible.Reader, version int16) Record {
	out := &PartitionRecord{Index: r.Int32(), TopicID: r.UUID()}
	out.Replicas = r.Int32s()
	out.ISR = r.Int32s()
	out.Removing = emptyIsNil(r.Int32s())
	out.Adding = emptyIsNil(r.Int32s())
	out.Leader = r.Int32()
	out.LeaderEpoch = r.Int32()
	out.PartitionEpoch = r.Int32()
	if version >= 1 {
		out.Directories = emptyIsNil(flexible.UUIDs[UUID](r))
	}
	r.Tags(func(tag uint64, f *flexible.Reader) bool {
		switch {
		case tag == 0:
			out.RecoveryState = f.Int8()
		case tag == 1 && version >= 2:
			out.ELR = f.NullableInt32s()
		case tag == 2 && version >= 2:
			out.LastKnownELR = f.NullableInt32s()
		default:
			return false
		}
		return true
	})
	return out
}

func emptyIsNil[T any](s []T) []T {
	if len(s) == 0 {
		return nil
	}
	return s
}

func (r *PartitionRecord) apply(d *Delta, _ int64) error {
	t, err := d.topic(r.TopicID)
	if err != nil {
		return err
	}
	if err := r.Partition.Check(); err != nil {
		return fmt.Errorf("%w: partition %s-%d: %w", ErrInconsistent, t.Name, r.Index, err)
	}
	switch {
	case r.Index >= 0 && int(r.Index) < len(t.Partitions):
		t.setPartition(r.Index, &r.Partition)
	case int(r.Index) == len(t.Partitions):
		t.Partitions = append(t.Partitions, nil)
		t.setPartition(r.Index, &r.Partition)
	default:
		return fmt.Errorf("%w: partition %s-%d is out of sequence: the topic has %d partitions",
			ErrInconsistent, t.Name, r.Index, len(t.Partitions))
	}
	d.noteAssigned(r.TopicID, r.Index, anyBroker, r.LeaderEpoch)
	return nil
}

// setPartition stores a copy of p at index, which must exist. If p equals the previous partition, the two share
// one value to save memory; on a single node nearly all partitions are equal. The delta must own t.
func (t *Topic) setPartition(index int32, p *Partition) {
	if index > 0 && t.Partitions[index-1].equal(p) {
		t.Partitions[index] = t.Partitions[index-1]
		return
	}
	t.Partitions[index] = new(*p)
}

// equal reports whether p and o are identical. Nil and empty slices differ, because they are encoded
// differently.
func (p *Partition) equal(o *Partition) bool {
	return p.Leader == o.Leader && p.LeaderEpoch == o.LeaderEpoch && p.PartitionEpoch == o.PartitionEpoch &&
		p.RecoveryState == o.RecoveryState && same(p.Replicas, o.Replicas) && same(p.ISR, o.ISR) &&
		same(p.ELR, o.ELR) && same(p.LastKnownELR, o.LastKnownELR) && same(p.Adding, o.Adding) &&
		same(p.Removing, o.Removing) && same(p.Directories, o.Directories)
}

func same[T comparable](a, b []T) bool { return (a == nil) == (b == nil) && slices.Equal(a, b) }

// Check returns an error if p violates an invariant. It runs both before a record is written and when
// it is replayed.
func (p *Partition) Check() error {
	switch {
	case len(p.Replicas) == 0:
		return fmt.Errorf("no replicas")
	case p.Leader != NoLeader && !slices.Contains(p.Replicas, p.Leader):
		return fmt.Errorf("leader %d is not one of the replicas %v", p.Leader, p.Replicas)
	case p.Directories != nil && len(p.Directories) != len(p.Replicas):
		return fmt.Errorf("the number of directories (%d) differs from the number of replicas (%d)", len(p.Directories), len(p.Replicas))
	}
	for _, id := range p.ISR {
		if !slices.Contains(p.Replicas, id) {
			return fmt.Errorf("in-sync replica %d is not one of the replicas %v", id, p.Replicas)
		}
	}
	return nil
}

// PartitionChangeRecord changes a partition. Nil fields are left unchanged. The epochs are implicit:
// every change increments the partition epoch, and a non-nil Leader also increments the leader epoch.
type PartitionChangeRecord struct {
	TopicID       UUID
	Index         int32
	ISR           []int32
	Leader        *int32
	Replicas      []int32
	Removing      []int32
	Adding        []int32
	RecoveryState *int8
	ELR           []int32
	LastKnownELR  []int32
	Directories   []UUID
}

func (r *PartitionChangeRecord) kind() (recordType, int16) {
	switch {
	case r.ELR != nil || r.LastKnownELR != nil:
		return typePartitionChange, 2
	case r.Directories != nil:
		return typePartitionChange, 1
	}
	return typePartitionChange, 0
}

func (r *PartitionChangeRecord) appendFields(dst []byte) []byte {
	dst = append(flexible.AppendInt32(dst, r.Index), r.TopicID[:]...)
	var tags flexible.TagWriter
	int32s := func(tag int, v []int32) {
		if v != nil {
			tags.Add(tag, flexible.AppendInt32s(nil, v))
		}
	}
	int32s(0, r.ISR)
	if r.Leader != nil {
		tags.Add(1, flexible.AppendInt32(nil, *r.Leader))
	}
	int32s(2, r.Replicas)
	int32s(3, r.Removing)
	int32s(4, r.Adding)
	if r.RecoveryState != nil {
		tags.Add(5, []byte{byte(*r.RecoveryState)})
	}
	int32s(6, r.ELR)
	int32s(7, r.LastKnownELR)
	if r.Directories != nil {
		tags.Add(8, flexible.AppendUUIDs(nil, r.Directories))
	}
	return tags.AppendTo(dst)
}

func readPartitionChange(r *flexible.Reader, version int16) Record {
	out := &PartitionChangeRecord{Index: r.Int32(), TopicID: r.UUID()}
	r.Tags(func(tag uint64, f *flexible.Reader) bool {
		switch {
		case tag == 0:
			out.ISR = f.NullableInt32s()
		case tag == 1:
			leader := f.Int32()
			out.Leader = &leader
		case tag == 2:
			out.Replicas = f.NullableInt32s()
		case tag == 3:
			out.Removing = f.NullableInt32s()
		case tag == 4:
			out.Adding = f.NullableInt32s()
		case tag == 5:
			state := f.Int8()
			out.RecoveryState = &state
		case tag == 6 && version >= 2:
			out.ELR = f.NullableInt32s()
		case tag == 7 && version >= 2:
			out.LastKnownELR = f.NullableInt32s()
		case tag == 8 && version >= 1:
			out.Directories = flexible.UUIDs[UUID](f)
		default:
			return false
		}
		return true
	})
	return out
}

// apply follows Kafka's PartitionRegistration.merge. Every change increments the partition epoch. A
// change that sets the leader, even to the same broker, also increments the leader epoch.
func (r *PartitionChangeRecord) apply(d *Delta, _ int64) error {
	t, err := d.topic(r.TopicID)
	if err != nil {
		return err
	}
	if r.Index < 0 || int(r.Index) >= len(t.Partitions) {
		return fmt.Errorf("%w: cannot change partition %s-%d: it does not exist", ErrInconsistent, t.Name, r.Index)
	}
	p := *t.Partitions[r.Index]
	p.PartitionEpoch++
	if r.Leader != nil {
		p.Leader = *r.Leader
		if !planted.Is(planted.LeaderEpochKept) {
			p.LeaderEpoch++
		}
	}
	if r.RecoveryState != nil && *r.RecoveryState >= 0 {
		p.RecoveryState = *r.RecoveryState
	}
	replace(&p.Directories, r.Directories)
	replace(&p.ISR, r.ISR)
	replace(&p.Replicas, r.Replicas)
	replace(&p.Removing, r.Removing)
	replace(&p.Adding, r.Adding)
	replace(&p.ELR, r.ELR)
	replace(&p.LastKnownELR, r.LastKnownELR)
	if err := p.Check(); err != nil {
		return fmt.Errorf("%w: partition %s-%d: %w", ErrInconsistent, t.Name, r.Index, err)
	}
	for _, id := range r.Replicas {
		if !slices.Contains(t.Partitions[r.Index].Replicas, id) {
			d.noteAssigned(r.TopicID, r.Index, id, p.LeaderEpoch)
		}
	}
	t.setPartition(r.Index, &p)
	return nil
}

// replace sets *field to v unless v is nil.
func replace[T any](field *[]T, v []T) {
	if v != nil {
		*field = v
	}
}

// ClearELRRecord empties the ELR and the last known ELR of a topic's partitions, or of all partitions if
// Topic is "". Kafka's controllers write it when min.insync.replicas changes. kserver's controller writes
// a PartitionChangeRecord for each partition instead.
type ClearELRRecord struct{ Topic string }

func (r *ClearELRRecord) kind() (recordType, int16) { return typeClearELR, 0 }

func (r *ClearELRRecord) appendFields(dst []byte) []byte {
	return flexible.NoTags(flexible.AppendString(dst, r.Topic))
}

func readClearELR(r *flexible.Reader, _ int16) Record {
	out := &ClearELRRecord{r.String()}
	r.Tags(nil)
	return out
}

// apply increments the partition epoch of the partitions that it changes, and of no others, as Kafka does.
func (r *ClearELRRecord) apply(d *Delta, offset int64) error {
	var topics []*Topic
	if r.Topic == "" {
		topics = slices.Collect(d.Next.Topics())
	} else if t, ok := d.Next.Topic(r.Topic); ok {
		topics = []*Topic{t}
	} else {
		return fmt.Errorf("%w: cannot clear the ELR of unknown topic %s", ErrInconsistent, r.Topic)
	}
	for _, t := range topics {
		for i, p := range t.Partitions {
			if len(p.ELR)+len(p.LastKnownELR) == 0 {
				continue
			}
			change := PartitionChangeRecord{TopicID: t.ID, Index: int32(i), ELR: []int32{}, LastKnownELR: []int32{}}
			if err := change.apply(d, offset); err != nil {
				return err
			}
		}
	}
	return nil
}
