package metadata

import (
	"encoding/binary"
	"fmt"

	"kserver/protocol/flexible"
)

// RegisterBrokerRecord adds a broker, or replaces its registration after a restart. It is written in
// version 3, or 4 if it has cordoned log directories. All versions from 0 are read.
type RegisterBrokerRecord struct{ Broker }

// tagDownSince holds Broker.DownSince in a snapshot. Kafka skips it.
const tagDownSince = 10_000

func (r *RegisterBrokerRecord) kind() (recordType, int16) {
	if r.CordonedLogDirs != nil {
		return typeRegisterBroker, 4
	}
	return typeRegisterBroker, 3
}

func (r *RegisterBrokerRecord) appendFields(dst []byte) []byte {
	dst = flexible.AppendInt32(dst, r.ID)
	dst = flexible.AppendBool(dst, false) // is migrating from ZooKeeper
	dst = append(dst, r.Incarnation[:]...)
	dst = flexible.AppendInt64(dst, r.Epoch)
	dst = appendFeatures(appendEndpoints(dst, r.Endpoints), r.Features)
	dst = flexible.AppendNullableString(dst, r.Rack)
	dst = flexible.AppendBool(dst, r.Fenced)
	dst = flexible.AppendBool(dst, r.InControlledShutdown)
	var tags flexible.TagWriter
	if len(r.LogDirs) > 0 {
		tags.Add(0, flexible.AppendUUIDs(nil, r.LogDirs))
	}
	if r.CordonedLogDirs != nil {
		tags.Add(1, flexible.AppendUUIDs(nil, r.CordonedLogDirs))
	}
	if r.DownSince != 0 {
		tags.Add(tagDownSince, flexible.AppendInt64(nil, r.DownSince))
	}
	return tags.AppendTo(dst)
}

func readRegisterBroker(r *flexible.Reader, version int16) Record {
	var b Broker
	b.ID = r.Int32()
	if version >= 2 {
		r.Bool() // is migrating from ZooKeeper
	}
	b.Incarnation = r.UUID()
	b.Epoch = r.Int64()
	b.Endpoints = readEndpoints(r)
	b.Features = readFeatures(r)
	b.Rack = r.NullableString()
	b.Fenced = r.Bool()
	if version >= 1 {
		b.InControlledShutdown = r.Bool()
	}
	r.Tags(func(tag uint64, f *flexible.Reader) bool {
		switch {
		case tag == 0 && version >= 3:
			b.LogDirs = emptyIsNil(flexible.UUIDs[UUID](f))
		case tag == 1 && version >= 4:
			b.CordonedLogDirs = flexible.UUIDs[UUID](f)
		case tag == tagDownSince:
			b.DownSince = f.Int64()
		default:
			return false
		}
		return true
	})
	return &RegisterBrokerRecord{b}
}

func appendEndpoints(dst []byte, endpoints []Endpoint) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(endpoints))+1)
	for _, e := range endpoints {
		dst = flexible.AppendString(dst, e.Name)
		dst = flexible.AppendString(dst, e.Host)
		dst = flexible.AppendInt16(dst, int16(e.Port))
		dst = flexible.NoTags(flexible.AppendInt16(dst, e.SecurityProtocol))
	}
	return dst
}

func readEndpoints(r *flexible.Reader) (endpoints []Endpoint) {
	for range r.Length(7) {
		endpoints = append(endpoints, Endpoint{r.String(), r.String(), uint16(r.Int16()), r.Int16()})
		r.Tags(nil)
	}
	return endpoints
}

func appendFeatures(dst []byte, features []FeatureRange) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(features))+1)
	for _, f := range features {
		dst = flexible.AppendString(dst, f.Name)
		dst = flexible.NoTags(flexible.AppendInt16(flexible.AppendInt16(dst, f.Min), f.Max))
	}
	return dst
}

func readFeatures(r *flexible.Reader) (features []FeatureRange) {
	for range r.Length(6) {
		features = append(features, FeatureRange{r.String(), r.Int16(), r.Int16()})
		r.Tags(nil)
	}
	return features
}

func (r *RegisterBrokerRecord) apply(d *Delta, _ int64) error {
	b := r.Broker
	d.setBroker(&b)
	return nil
}

// UnregisterBrokerRecord removes a broker.
type UnregisterBrokerRecord struct {
	ID    int32
	Epoch int64
}

func (r *UnregisterBrokerRecord) kind() (recordType, int16) { return typeUnregisterBroker, 0 }

func (r *UnregisterBrokerRecord) appendFields(dst []byte) []byte {
	return flexible.NoTags(flexible.AppendInt64(flexible.AppendInt32(dst, r.ID), r.Epoch))
}

func readUnregisterBroker(r *flexible.Reader, _ int16) Record {
	out := &UnregisterBrokerRecord{ID: r.Int32(), Epoch: r.Int64()}
	r.Tags(nil)
	return out
}

func (r *UnregisterBrokerRecord) apply(d *Delta, _ int64) error {
	if _, err := d.broker(r.ID, r.Epoch); err != nil {
		return err
	}
	d.removeBroker(r.ID)
	return nil
}

// BrokerRegistrationChangeRecord updates a broker registration. Nil fields are left unchanged. It is
// written in the lowest version that supports the fields that are set.
type BrokerRegistrationChangeRecord struct {
	ID                   int32
	Epoch                int64
	Fenced               *bool
	InControlledShutdown bool // true starts controlled shutdown; only a new registration ends it
	LogDirs              []UUID
	CordonedLogDirs      []UUID
}

func (r *BrokerRegistrationChangeRecord) kind() (recordType, int16) {
	switch {
	case r.CordonedLogDirs != nil:
		return typeRegistrationChange, 3
	case r.LogDirs != nil:
		return typeRegistrationChange, 2
	case r.InControlledShutdown:
		return typeRegistrationChange, 1
	}
	return typeRegistrationChange, 0
}

func (r *BrokerRegistrationChangeRecord) appendFields(dst []byte) []byte {
	dst = flexible.AppendInt64(flexible.AppendInt32(dst, r.ID), r.Epoch)
	var tags flexible.TagWriter
	if r.Fenced != nil {
		tags.Add(0, []byte{byte(fencingChange(*r.Fenced))})
	}
	if r.InControlledShutdown {
		tags.Add(1, []byte{1})
	}
	if r.LogDirs != nil {
		tags.Add(2, flexible.AppendUUIDs(nil, r.LogDirs))
	}
	if r.CordonedLogDirs != nil {
		tags.Add(3, flexible.AppendUUIDs(nil, r.CordonedLogDirs))
	}
	return tags.AppendTo(dst)
}

// fencingChange returns Kafka's encoding: 1 fences a broker, -1 unfences it.
func fencingChange(fenced bool) int8 {
	if fenced {
		return 1
	}
	return -1
}

func readRegistrationChange(r *flexible.Reader, version int16) Record {
	out := &BrokerRegistrationChangeRecord{ID: r.Int32(), Epoch: r.Int64()}
	r.Tags(func(tag uint64, f *flexible.Reader) bool {
		switch {
		case tag == 0:
			out.Fenced = readFencing(f)
		case tag == 1 && version >= 1:
			out.InControlledShutdown = f.Bool()
		case tag == 2 && version >= 2:
			out.LogDirs = flexible.UUIDs[UUID](f)
		case tag == 3 && version >= 3:
			out.CordonedLogDirs = flexible.UUIDs[UUID](f)
		default:
			return false
		}
		return true
	})
	return out
}

// readFenceBroker and readUnfenceBroker read the records that Kafka wrote before version 3.3, which
// added BrokerRegistrationChangeRecord.
func readFenceBroker(r *flexible.Reader, _ int16) Record { return readFence(r, true) }

func readUnfenceBroker(r *flexible.Reader, _ int16) Record { return readFence(r, false) }

func readFence(r *flexible.Reader, fenced bool) Record {
	out := &BrokerRegistrationChangeRecord{ID: r.Int32(), Epoch: r.Int64(), Fenced: &fenced}
	r.Tags(nil)
	return out
}

// readFencing decodes a value from fencingChange; 0 means no change.
func readFencing(f *flexible.Reader) *bool {
	v := f.Int8()
	switch v {
	case 0:
		return nil
	case 1, -1:
		fenced := v == 1
		return &fenced
	}
	f.Fail("invalid fencing change %d", v)
	return nil
}

func (r *BrokerRegistrationChangeRecord) apply(d *Delta, offset int64) error {
	old, err := d.broker(r.ID, r.Epoch)
	if err != nil {
		return err
	}
	b := *old
	if r.Fenced != nil {
		b.Fenced = *r.Fenced
	}
	b.InControlledShutdown = b.InControlledShutdown || r.InControlledShutdown
	if b.Active() {
		b.DownSince = 0
	} else if old.Active() {
		b.DownSince = offset
	}
	if r.LogDirs != nil {
		b.LogDirs = emptyIsNil(r.LogDirs)
	}
	if r.CordonedLogDirs != nil {
		b.CordonedLogDirs = r.CordonedLogDirs
	}
	d.setBroker(&b)
	return nil
}

// broker returns the registration that a record refers to, or an error if the id or epoch does not match.
func (d *Delta) broker(id int32, epoch int64) (*Broker, error) {
	b, ok := d.Next.Broker(id)
	if !ok || b.Epoch != epoch {
		return nil, fmt.Errorf("%w: broker %d with epoch %d is not registered", ErrInconsistent, id, epoch)
	}
	return b, nil
}
