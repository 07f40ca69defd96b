package metadata

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	"kserver/security/acl"
)

// allRecords returns one record of every type, with every field set.
func allRecords() []Record {
	rack, text, yes, no, leader, state := "r", "x", true, false, int32(2), int8(1)
	dirs := []UUID{{1}, {2}}
	return []Record{
		&RegisterBrokerRecord{Broker{
			ID: 1, Epoch: 5, Incarnation: UUID{7}, Endpoints: []Endpoint{{"A", "h", 65535, 3}, {"B", "h2", 1, 0}}, Rack: &rack,
			Fenced: true, InControlledShutdown: true, Features: []FeatureRange{{"f", 1, 2}}, LogDirs: dirs, CordonedLogDirs: dirs,
		}},
		&RegisterBrokerRecord{Broker{ID: 1}},
		&UnregisterBrokerRecord{ID: 1, Epoch: 5},
		&BrokerRegistrationChangeRecord{ID: 1, Epoch: 5, Fenced: &yes},
		&BrokerRegistrationChangeRecord{ID: 1, Epoch: 5, Fenced: &no, InControlledShutdown: true, LogDirs: dirs, CordonedLogDirs: []UUID{}},
		&BrokerRegistrationChangeRecord{ID: 1, Epoch: 5, LogDirs: dirs},
		&RegisterControllerRecord{Controller{1, UUID{7}, true, []Endpoint{{"C", "h", 65535, 3}}, []FeatureRange{{"f", 1, 2}}}},
		&UnregisterControllerRecord{1},
		&ZKMigrationStateRecord{3},
		&TopicRecord{"t", UUID{3}},
		&ClearELRRecord{"t"}, &ClearELRRecord{},
		&RemoveTopicRecord{UUID{3}},
		&PartitionRecord{UUID{3}, 4, Partition{
			Leader: 1, LeaderEpoch: 2, PartitionEpoch: 3, RecoveryState: 1, Replicas: []int32{1, 2}, ISR: []int32{1},
			ELR: []int32{2}, LastKnownELR: []int32{1}, Adding: []int32{1}, Removing: []int32{2}, Directories: dirs,
		}},
		&PartitionRecord{UUID{3}, 4, Partition{Leader: -1, Replicas: []int32{1}, ISR: []int32{}, Directories: []UUID{{9}}}},
		&PartitionChangeRecord{TopicID: UUID{3}, Index: 1},
		&PartitionChangeRecord{
			TopicID: UUID{3}, Index: 1, ISR: []int32{1}, Leader: &leader, Replicas: []int32{1, 2}, Removing: []int32{}, Adding: []int32{2},
			RecoveryState: &state, ELR: []int32{}, LastKnownELR: []int32{3}, Directories: dirs,
		},
		&ConfigRecord{ConfigResource{ResourceTopic, "t"}, "k", &text},
		&ConfigRecord{ConfigResource{ResourceBroker, ""}, "k", nil},
		&ClientQuotaRecord{QuotaEntity{User: QuotaName{Set: true, Name: "u"}, ClientID: QuotaName{Set: true, Default: true}}, "k", 1.5, false},
		&ClientQuotaRecord{QuotaEntity{IP: QuotaName{Set: true, Name: "::1"}}, "k", 0, true},
		&UserScramCredentialRecord{ScramCredential{"u", 1, []byte{1}, []byte{2}, []byte{3}, 4096}},
		&RemoveUserScramCredentialRecord{"u", 1},
		&DelegationTokenRecord{DelegationToken{"id", "User:a", "User:b", []string{"User:c"}, nil, 1, 2, 3}},
		&DelegationTokenRecord{DelegationToken{"id", "User:a", "User:a", []string{"User:c"}, []string{"shop", "a,b"}, 1, 2, 3}},
		&RemoveDelegationTokenRecord{"id"},
		&AccessControlEntryRecord{UUID{4}, acl.Binding{
			Resource: acl.Topic, Name: "t", Pattern: acl.Prefixed, Principal: "User:ann", Host: "*", Operation: acl.Read, Permission: acl.Deny,
		}},
		&RemoveAccessControlEntryRecord{UUID{4}},
		&FeatureLevelRecord{"f", 3},
		&ProducerIDsRecord{1, 5, 1000},
		NoOpRecord{},
		&QuorumRecord{ClusterID: "c"},
		&QuorumRecord{Membership: []byte{1, 2}},
		&BeginTransactionRecord{&text}, &BeginTransactionRecord{},
		EndTransactionRecord{},
		&AbortTransactionRecord{&text}, &AbortTransactionRecord{},
	}
}

func TestRecordsRoundTrip(t *testing.T) {
	for _, r := range allRecords() {
		b := appendRecord(nil, r)
		got, err := decodeRecord(b)
		if err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("%T: %v\n got %+v\nwant %+v", r, err, got, r)
		}
		if _, err := decodeRecord(append(b, 0)); !errors.Is(err, ErrRecord) {
			t.Errorf("%T with a byte too many: %v", r, err)
		}
	}
}

// TestRecordsCutShort truncates every record at every byte.
func TestRecordsCutShort(t *testing.T) {
	for _, r := range allRecords() {
		b := appendRecord(nil, r)
		for n := range b {
			if _, err := decodeRecord(b[:n]); !errors.Is(err, ErrRecord) {
				t.Errorf("%T cut at %d of %d: %v", r, n, len(b), err)
			}
		}
	}
}

func TestRecordsUnknown(t *testing.T) {
	for name, b := range map[string][]byte{
		"type":     {1, 99, 0, 0},
		"version":  {1, 2, 1, 0},
		"frame":    {2, 20, 0, 0},
		"huge":     {1, 20, 0xff, 0xff, 0xff, 0xff, 0x0f, 0},
		"negative": {1, 9, 0xff, 0xff, 3, 0},
	} {
		if _, err := decodeRecord(b); !errors.Is(err, ErrRecordType) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, b := range map[string][]byte{
		"null name":         append(append([]byte{1, 2, 0, 0}, make([]byte, 16)...), 0),
		"tags out of order": {1, 23, 0, 2, 1, 0, 1, 0},
		"tag too long":      {1, 23, 0, 1, 0, 9, 0},
		"tag with rest":     {1, 23, 0, 1, 0, 3, 2, 'x', 0},
		"fencing 7":         append([]byte{1, 17, 0, 0, 0, 0, 1}, 0, 0, 0, 0, 0, 0, 0, 5, 1, 0, 1, 7),
	} {
		if r, err := decodeRecord(b); !errors.Is(err, ErrRecord) {
			t.Errorf("%s: %+v, %v", name, r, err)
		}
	}
	// Unknown tagged fields are skipped (KIP-482).
	if r, err := decodeRecord([]byte{1, 20, 0, 1, 9, 2, 1, 2}); err != nil || r != (NoOpRecord{}) {
		t.Errorf("unknown tag: %v, %v", r, err)
	}
}

// TestFenceRecords reads what Kafka wrote before 3.3.
func TestFenceRecords(t *testing.T) {
	for kind, fenced := range map[byte]bool{7: true, 8: false} {
		b := append([]byte{1, kind, 0, 0, 0, 0, 1}, 0, 0, 0, 0, 0, 0, 0, 5, 0)
		want := &BrokerRegistrationChangeRecord{ID: 1, Epoch: 5, Fenced: &fenced}
		if r, err := decodeRecord(b); err != nil || !reflect.DeepEqual(r, want) {
			t.Errorf("type %d: %+v, %v", kind, r, err)
		}
	}
}

// Equal partitions share memory, but changing one does not change the others.
func TestEqualPartitionsShareMemory(t *testing.T) {
	d := NewDelta(NewImage("c"))
	id := UUID{1}
	records := []Record{&TopicRecord{Name: "t", ID: id}}
	part := Partition{Leader: 1, Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Directories: []UUID{{7}, {8}}}
	for i := range int32(4) {
		p := part
		p.Replicas = slices.Clone(part.Replicas)
		if i == 3 {
			p.Directories = nil
		}
		records = append(records, &PartitionRecord{TopicID: id, Index: i, Partition: p})
	}
	if err := d.ApplyAll(records); err != nil {
		t.Fatal(err)
	}
	before, _ := d.Image().Topic("t")
	if p := before.Partitions; p[0] != p[1] || p[1] != p[2] || p[2] == p[3] || p[3].Directories != nil {
		t.Errorf("%+v", p)
	}
	d = NewDelta(d.Next)
	if err := d.ApplyAll([]Record{&PartitionChangeRecord{TopicID: id, Index: 1, ISR: []int32{1}, Leader: new(int32(1))}}); err != nil {
		t.Fatal(err)
	}
	after, _ := d.Image().Topic("t")
	for i, p := range after.Partitions {
		if changed := !p.equal(before.Partitions[i]); changed != (i == 1) {
			t.Errorf("partition %d: %+v, was %+v", i, p, before.Partitions[i])
		}
	}
}
