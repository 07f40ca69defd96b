package metadata

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"kserver/protocol/recordbatch"
	"kserver/security/acl"
)

// randomMetadata applies random changes to a draft.
func randomMetadata(t *testing.T, rnd *rand.Rand, x *Draft, steps int) {
	t.Helper()
	value := func() *string { s := fmt.Sprint(rnd.IntN(3)); return &s }
	for range steps {
		m := x.Image()
		topics := slices.Collect(m.Topics())
		var r Record
		switch kind := rnd.IntN(11); {
		case kind == 0 || len(topics) == 0:
			name := fmt.Sprintf("t%d", rnd.IntN(20))
			if _, exists := m.Topic(name); exists {
				continue
			}
			r = &TopicRecord{Name: name, ID: UUID{byte(rnd.IntN(256)), byte(rnd.IntN(256)), 1}}
		case kind == 1:
			r = &RemoveTopicRecord{topics[rnd.IntN(len(topics))].ID}
		case kind < 4:
			topic := topics[rnd.IntN(len(topics))]
			r = &PartitionRecord{topic.ID, int32(rnd.IntN(len(topic.Partitions) + 1)), Partition{
				Leader: 1, LeaderEpoch: rnd.Int32N(9), Replicas: []int32{1}, ISR: []int32{1}, Directories: []UUID{{byte(rnd.IntN(2)), 7}},
			}}
		case kind == 4:
			c := &ConfigRecord{Resource: ConfigResource{ResourceTopic, topics[rnd.IntN(len(topics))].Name}, Name: fmt.Sprint("c", rnd.IntN(3)), Value: value()}
			if rnd.IntN(2) == 0 {
				c.Resource = ConfigResource{ResourceBroker, fmt.Sprint(rnd.IntN(2))}
			}
			if rnd.IntN(3) == 0 {
				c.Value = nil
			}
			r = c
		case kind == 5:
			r = &ClientQuotaRecord{Entity: QuotaEntity{User: QuotaName{Set: true, Name: *value()}}, Key: "producer_byte_rate", Value: rnd.Float64(), Remove: rnd.IntN(3) == 0}
		case kind == 6:
			r = &ProducerIDsRecord{NextProducerID: m.NextProducerID + 1 + rnd.Int64N(1000)}
		case kind == 7:
			c := ScramCredential{User: *value(), Mechanism: int8(1 + rnd.IntN(2)), Salt: []byte{byte(rnd.IntN(9))}, StoredKey: []byte{1}, ServerKey: []byte{2}}
			r = &UserScramCredentialRecord{c}
			if _, ok := m.ScramCredential(c.User, c.Mechanism); ok && rnd.IntN(2) == 0 {
				r = &RemoveUserScramCredentialRecord{c.User, c.Mechanism}
			}
		case kind == 8:
			r = &DelegationTokenRecord{DelegationToken{ID: *value(), Expires: rnd.Int64N(9)}}
			if rnd.IntN(3) == 0 {
				r = &RemoveDelegationTokenRecord{ID: *value()}
			}
		case kind == 9:
			id := UUID{byte(rnd.IntN(8))}
			if r = (&AccessControlEntryRecord{ID: id, Rule: acl.Binding{Resource: acl.Topic, Name: *value(), Principal: "User:" + *value(), Host: "*"}}); rnd.IntN(3) == 0 {
				if _, there := m.ACLs().Get(id); there {
					r = &RemoveAccessControlEntryRecord{id}
				}
			}
		default:
			r = &FeatureLevelRecord{Name: fmt.Sprint("f", rnd.IntN(3)), Level: int16(rnd.IntN(3))}
		}
		applyRecords(t, x, []Record{r})
	}
}

// applyRecords encodes and decodes records, and applies them to a draft.
func applyRecords(t *testing.T, x *Draft, records []Record) {
	t.Helper()
	data, err := EncodeBatches(records, x.Image().Version+1, 3, 1000)
	if err != nil {
		t.Fatal(err)
	}
	for len(data) > 0 {
		b, rest, err := recordbatch.Next(data)
		if err != nil || b.CheckCRC() != nil || b.PartitionLeaderEpoch() != 3 || b.BaseOffset() != x.Image().Version+1 {
			t.Fatalf("%v: batch at %d, epoch %d", err, b.BaseOffset(), b.PartitionLeaderEpoch())
		}
		if err := x.Apply(b); err != nil {
			t.Fatal(err)
		}
		data = rest
	}
}

// state returns the parts of an image that are compared for equality.
func state(t *testing.T, m *MetadataImage) map[string]any {
	t.Helper()
	topics := map[UUID]Topic{}
	for topic := range m.Topics() {
		if byID, ok := m.TopicByID(topic.ID); !ok || byID != topic {
			t.Fatalf("topic %s is not found by its id", topic.Name)
		}
		c := *topic
		if len(c.Configs) == 0 {
			c.Configs = nil
		}
		topics[c.ID] = c
	}
	if len(topics) != m.TopicCount() {
		t.Fatalf("%d topics, counted %d", len(topics), m.TopicCount())
	}
	rules := map[acl.ID]acl.Binding{}
	for id, r := range m.ACLs().All() {
		rules[id] = *r
	}
	empty := func(n int, v any) any {
		if n == 0 {
			return nil
		}
		return v
	}
	return map[string]any{
		"topics": topics, "features": empty(len(m.features), m.features), "configs": empty(len(m.configs), m.configs),
		"quotas": empty(len(m.quotas), maps.Clone(m.quotas)), "producer ids": m.NextProducerID, "brokers": empty(len(m.brokers), m.brokers),
		"rules": rules, "controllers": empty(len(m.controllers), m.controllers), "ZooKeeper": m.zkState,
		"credentials": empty(len(m.scram), m.scram), "tokens": empty(len(m.tokens), m.tokens),
	}
}

// Applying the difference of two images to the first gives the second. Equal images have no difference.
func TestDifferenceLeadsFromOneImageToTheOther(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 5))
		from, to := NewDraft("c"), NewDraft("c")
		randomMetadata(t, rnd, from, rnd.IntN(60))
		applyRecords(t, to, Difference(NewImage("c"), from.Image())) // what both have in common
		randomMetadata(t, rnd, to, rnd.IntN(60))
		to.d.Next.NextProducerID = max(to.d.Next.NextProducerID, from.d.Next.NextProducerID)
		// Partitions are never removed: a topic with fewer partitions is a different topic.
		applyRecords(t, from, Difference(from.Image(), to.Image()))
		if got, want := state(t, from.Image()), state(t, to.Image()); !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d:\ngot  %+v\nwant %+v", seed, got, want)
		}
		if left := Difference(from.Image(), to.Image()); len(left) > 0 {
			t.Fatalf("seed %d: still %d differences, %+v", seed, len(left), left[0])
		}
	}
}

// Records go into as few batches as the limits allow, with consecutive offsets.
func TestEncodeBatchesKeepsTheBounds(t *testing.T) {
	x := NewDraft("c")
	var records []Record
	for i := range 2*MaxRecordsPerBatch + 5 {
		v := fmt.Sprint(i)
		records = append(records, &ConfigRecord{Resource: ConfigResource{ResourceBroker, "1"}, Name: fmt.Sprint("k", i%7), Value: &v})
	}
	large := string(make([]byte, MaxBatchBytes/3))
	for i := range 4 {
		records = append(records, &ConfigRecord{Resource: ConfigResource{ResourceBroker, "1"}, Name: fmt.Sprint("large", i), Value: &large})
	}
	applyRecords(t, x, records)
	if x.Image().Version != int64(len(records)-1) || x.Image().Configs(ConfigResource{ResourceBroker, "1"})["large3"] != large {
		t.Fatalf("version %d of %d records", x.Image().Version, len(records))
	}
}

// TestFitsIsExact compares Fits with the size of the encoded batch, on both sides of the limit.
func TestFitsIsExact(t *testing.T) {
	records := func(n int) (out []Record) {
		for range 200 {
			out = append(out, NoOpRecord{})
		}
		return append(out, &ConfigRecord{Value: new(string(make([]byte, n)))})
	}
	b, err := EncodeBatch(records(MaxBatchBytes/2), 1000)
	if err != nil {
		t.Fatal(err)
	}
	most := MaxBatchBytes/2 + MaxBatchBytes - len(b)
	if !Fits(records(most)) || Fits(records(most+1)) {
		t.Errorf("a full batch fits: %v; one more byte fits: %v", Fits(records(most)), Fits(records(most+1)))
	}
}

func TestSnapshotEndsSessionsOfChangedUsers(t *testing.T) {
	image := func(salt string) *MetadataImage {
		d := NewDraft("c")
		applyRecords(t, d, []Record{
			&UserScramCredentialRecord{ScramCredential{User: "alice", Mechanism: 1, Salt: []byte(salt)}},
			&UserScramCredentialRecord{ScramCredential{User: "alice", Mechanism: 2}},
			&UserScramCredentialRecord{ScramCredential{User: "bob", Mechanism: 1}},
		})
		return d.Image()
	}
	from, to := image("old"), image("new")
	d := NewDelta(from)
	if err := d.ApplyAll(Changes(from, to)); err != nil {
		t.Fatal(err)
	}
	if left := Difference(d.Image(), to); len(left) > 0 || !slices.Equal(d.RemovedLogins(), []Login{{Name: "alice"}}) {
		t.Errorf("removed %v; %d records differ", d.RemovedLogins(), len(left))
	}
}
