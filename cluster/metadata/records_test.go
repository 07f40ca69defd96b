package metadata

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"
	"strings"
	"testing"

	"kserver/protocol/recordbatch"
)

// rawRecord is one record of a log, undecoded.
type rawRecord struct {
	offset int64
	value  []byte
}

// kafkaLog returns the batches of a log that Kafka wrote; see testdata/README.md.
func kafkaLog(t testing.TB) (batches []recordbatch.Batch) {
	t.Helper()
	data, err := os.ReadFile("testdata/kafka-4.3.1.log")
	if err != nil {
		t.Fatal(err)
	}
	for len(data) > 0 {
		b, rest, err := recordbatch.Next(data)
		if err != nil {
			t.Fatal(err)
		}
		batches, data = append(batches, b), rest
	}
	return batches
}

func rawRecords(t testing.TB) []rawRecord {
	t.Helper()
	var out []rawRecord
	for _, b := range kafkaLog(t) {
		if b.IsControl() {
			continue
		}
		for r, err := range b.Records(1 << 20) {
			if err != nil {
				t.Fatal(err)
			}
			out = append(out, rawRecord{b.BaseOffset() + int64(r.OffsetDelta), bytes.Clone(r.Value)})
		}
	}
	return out
}

// dumped is a record as printed by Kafka's own decoder.
type dumped struct {
	Offset  int64
	Type    string
	Version int16
	Data    map[string]any
}

func dumpedByKafka(t *testing.T) map[int64]dumped {
	t.Helper()
	text, err := os.ReadFile("testdata/kafka-4.3.1.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	out := map[int64]dumped{}
	for line := range strings.Lines(string(text)) {
		var d dumped
		if err := json.Unmarshal([]byte(line), &d); err != nil {
			t.Fatal(err)
		}
		out[d.Offset] = d
	}
	return out
}

// inKafkasWords renders a record with the field names of Kafka's dump tool, which
// leaves out tagged fields that have their default.
func inKafkasWords(r Record) (name string, data map[string]any) {
	data = map[string]any{}
	set := func(key string, value any, present bool) {
		if present {
			data[key] = value
		}
	}
	list := func(v any) any {
		if reflect.ValueOf(v).IsNil() {
			return []any{}
		}
		return v
	}
	switch r := r.(type) {
	case *RegisterBrokerRecord:
		name = "REGISTER_BROKER_RECORD"
		data = map[string]any{
			"brokerId": r.ID, "isMigratingZkBroker": false, "incarnationId": r.Incarnation.String(), "brokerEpoch": r.Epoch,
			"endPoints": endpointsInKafkasWords(r.Endpoints), "features": featuresInKafkasWords(r.Features),
			"rack": r.Rack, "fenced": r.Fenced, "inControlledShutdown": r.InControlledShutdown,
		}
		set("logDirs", texts(r.LogDirs), len(r.LogDirs) > 0)
		set("cordonedLogDirs", texts(r.CordonedLogDirs), r.CordonedLogDirs != nil)
	case *BrokerRegistrationChangeRecord:
		name = "BROKER_REGISTRATION_CHANGE_RECORD"
		data = map[string]any{"brokerId": r.ID, "brokerEpoch": r.Epoch}
		if r.Fenced != nil {
			data["fenced"] = fencingChange(*r.Fenced)
		}
		set("inControlledShutdown", 1, r.InControlledShutdown)
		set("logDirs", texts(r.LogDirs), r.LogDirs != nil)
		set("cordonedLogDirs", texts(r.CordonedLogDirs), r.CordonedLogDirs != nil)
	case *TopicRecord:
		name, data = "TOPIC_RECORD", map[string]any{"name": r.Name, "topicId": r.ID.String()}
	case *RemoveTopicRecord:
		name, data = "REMOVE_TOPIC_RECORD", map[string]any{"topicId": r.ID.String()}
	case *PartitionRecord:
		name = "PARTITION_RECORD"
		data = map[string]any{
			"partitionId": r.Index, "topicId": r.TopicID.String(), "replicas": r.Replicas, "isr": r.ISR,
			"removingReplicas": list(r.Removing), "addingReplicas": list(r.Adding), "leader": r.Leader,
			"leaderEpoch": r.LeaderEpoch, "partitionEpoch": r.PartitionEpoch, "directories": texts(r.Directories),
		}
	case *PartitionChangeRecord:
		name = "PARTITION_CHANGE_RECORD"
		data = map[string]any{"partitionId": r.Index, "topicId": r.TopicID.String()}
		set("isr", r.ISR, r.ISR != nil)
		set("leader", r.Leader, r.Leader != nil)
		set("eligibleLeaderReplicas", r.ELR, r.ELR != nil)
		set("lastKnownElr", r.LastKnownELR, r.LastKnownELR != nil)
	case *ConfigRecord:
		name = "CONFIG_RECORD"
		data = map[string]any{"resourceType": r.Resource.Type, "resourceName": r.Resource.Name, "name": r.Name, "value": r.Value}
	case *FeatureLevelRecord:
		name, data = "FEATURE_LEVEL_RECORD", map[string]any{"name": r.Name, "featureLevel": r.Level}
	case *ProducerIDsRecord:
		name = "PRODUCER_IDS_RECORD"
		data = map[string]any{"brokerId": r.BrokerID, "brokerEpoch": r.BrokerEpoch, "nextProducerId": r.NextProducerID}
	case *ClientQuotaRecord:
		name = "CLIENT_QUOTA_RECORD"
		var entity []map[string]any
		for _, p := range r.Entity.Parts() {
			entity = append(entity, map[string]any{"entityType": p.Type, "entityName": p.Name})
		}
		data = map[string]any{"entity": entity, "key": r.Key, "value": r.Value, "remove": r.Remove}
	case NoOpRecord:
		name = "NO_OP_RECORD"
	case *BeginTransactionRecord:
		name, data = "BEGIN_TRANSACTION_RECORD", map[string]any{"name": r.Name}
	case EndTransactionRecord:
		name = "END_TRANSACTION_RECORD"
	case *RegisterControllerRecord:
		name = "REGISTER_CONTROLLER_RECORD"
		data = map[string]any{
			"controllerId": r.ID, "incarnationId": r.Incarnation.String(), "zkMigrationReady": r.ZKMigrationReady,
			"endPoints": endpointsInKafkasWords(r.Endpoints), "features": featuresInKafkasWords(r.Features),
		}
	case *ClearELRRecord:
		name, data = "CLEAR_ELR_RECORD", map[string]any{"topicName": r.Topic}
	}
	return name, data
}

func endpointsInKafkasWords(endpoints []Endpoint) []any {
	out := []any{}
	for _, e := range endpoints {
		out = append(out, map[string]any{"name": e.Name, "host": e.Host, "port": e.Port, "securityProtocol": e.SecurityProtocol})
	}
	return out
}

func featuresInKafkasWords(features []FeatureRange) []any {
	out := []any{}
	for _, f := range features {
		out = append(out, map[string]any{"name": f.Name, "minSupportedVersion": f.Min, "maxSupportedVersion": f.Max})
	}
	return out
}

func texts(ids []UUID) []string {
	out := []string{}
	for _, id := range ids {
		out = append(out, id.String())
	}
	return out
}

// TestRecordsOfKafka decodes a log that Kafka wrote, compares every field with
// what Kafka's own decoder says, and encodes the records again to the same bytes.
func TestRecordsOfKafka(t *testing.T) {
	want := dumpedByKafka(t)
	records := rawRecords(t)
	if len(records) != len(want) {
		t.Fatalf("%d records, Kafka counts %d", len(records), len(want))
	}
	for _, raw := range records {
		r, err := decodeRecord(raw.value)
		if err != nil {
			t.Fatalf("offset %d: %v", raw.offset, err)
		}
		d := want[raw.offset]
		name, data := inKafkasWords(r)
		if name != d.Type {
			t.Errorf("offset %d: %s, Kafka says %s", raw.offset, name, d.Type)
		}
		text, err := json.Marshal(data)
		if err != nil {
			t.Fatal(err)
		}
		var got map[string]any
		if err := json.Unmarshal(text, &got); err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got, d.Data) {
			t.Errorf("offset %d: %s\n got %v\nwant %v", raw.offset, name, got, d.Data)
		}
		// Kafka writes the newest version that its metadata.version allows, and kserver the lowest that holds
		// the fields. The version is the third byte; all other bytes are equal.
		again := appendRecord(nil, r)
		if again[2] > raw.value[2] {
			t.Errorf("offset %d: version %d, Kafka wrote %d", raw.offset, again[2], raw.value[2])
		}
		again[2] = raw.value[2]
		if !bytes.Equal(again, raw.value) {
			t.Errorf("offset %d: %s\n got %x\nwant %x", raw.offset, name, again, raw.value)
		}
	}
}

// TestImageOfKafka replays a log that Kafka wrote.
func TestImageOfKafka(t *testing.T) {
	x := NewDraft("c")
	for _, b := range kafkaLog(t) {
		if err := x.Apply(b); err != nil {
			t.Fatal(err)
		}
	}
	m := x.Image()
	if m.Version < 94 || m.NextProducerID != 1000 || m.TopicCount() != 2 {
		t.Errorf("version %d, next producer id %d, %d topics", m.Version, m.NextProducerID, m.TopicCount())
	}
	if m.Features()[MetadataVersionFeature] != 30 || m.Features()["group.version"] != 1 {
		t.Errorf("features %v", m.Features())
	}
	golden, ok := m.Topic("golden")
	if !ok || len(golden.Partitions) != 3 || len(golden.Configs) != 1 || golden.Configs["cleanup.policy"] != "compact,delete" {
		t.Fatalf("golden: %+v", golden)
	}
	p := golden.Partitions[2]
	if p.Leader != 1 || p.LeaderEpoch != 2 || p.PartitionEpoch != 2 || !reflect.DeepEqual(p.ISR, []int32{1}) || len(p.ELR) != 0 {
		t.Errorf("golden-2: %+v", p)
	}
	offsets, ok := m.Topic("__consumer_offsets")
	if !ok || !offsets.Internal || offsets.Configs["segment.bytes"] != "104857600" {
		t.Errorf("offsets topic: %+v", offsets)
	}
	if _, ok := m.Topic("gone"); ok {
		t.Error("deleted topic is there")
	}
	b, ok := m.Broker(1)
	if !ok || b.Fenced || b.InControlledShutdown || b.Epoch != 79 || b.Endpoints[0].Port != 24192 {
		t.Errorf("broker: %+v", b)
	}
	if v := m.Configs(ConfigResource{ResourceBroker, "1"})["log.cleaner.threads"]; v != "2" {
		t.Errorf("broker setting %q", v)
	}
	if v := m.Configs(ConfigResource{ResourceBroker, ""})["min.insync.replicas"]; v != "1" {
		t.Errorf("default of brokers %q", v)
	}
}
