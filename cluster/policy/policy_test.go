package policy

import (
	"slices"
	"strings"
	"testing"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// cluster returns three brokers with a store, the given shared settings, and the topic t with its own. Its ISR is isr.
func cluster(t *testing.T, shared, own string, isr ...int32) *metadata.MetadataImage {
	records := []metadata.Record{
		&metadata.TopicRecord{Name: "t", ID: metadata.UUID{1}},
		&metadata.PartitionRecord{TopicID: metadata.UUID{1}, Partition: metadata.Partition{Leader: 1, Replicas: []int32{1, 2, 3}, ISR: isr}},
	}
	for id := range int32(3) {
		b := metadata.Broker{ID: id + 1, Epoch: int64(id), Features: []metadata.FeatureRange{metadata.DeclareStore()}}
		records = append(records, &metadata.RegisterBrokerRecord{Broker: b})
	}
	d := metadata.NewDelta(metadata.NewImage(""))
	if err := d.ApplyAll(slices.Concat(records, settings(allBrokers, shared), settings(topic, own))); err != nil {
		t.Fatal(err)
	}
	return d.Image()
}

var allBrokers, topic = metadata.BrokerResource(""), metadata.TopicResource("t")

func settings(r metadata.ConfigResource, text string) (records []metadata.Record) {
	for setting := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(setting, "=")
		records = append(records, &metadata.ConfigRecord{Resource: r, Name: key, Value: &value})
	}
	return records
}

func TestChangesOfSettings(t *testing.T) {
	const protected, twoInSync = "topic.policy.protected=t*", "min.insync.replicas=2 topic.policy.allowed.configs=min.insync.replicas:2.."
	all := []int32{1, 2, 3}
	for _, c := range []struct {
		shared, own string
		isr         []int32
		of          metadata.ConfigResource
		change      string
		refusal     string
	}{
		{protected, "retention.ms=1000", all, topic, "retention.ms=2000", ""},
		{protected, "retention.ms=1000", all, topic, "retention.ms=999", "less retention"},
		{protected, "", all, allBrokers, "log.retention.ms=1", "less retention"},
		{protected, "retention.ms=1000", all, allBrokers, "log.retention.ms=1", ""},
		{"topic.policy.protected=other", "retention.ms=1000", all, topic, "retention.ms=999", ""},
		{protected, "cleanup.policy=compact", all, topic, "cleanup.policy=delete retention.ms=-1", "lose its backup"},
		{protected, "cleanup.policy=compact", all, topic, "cleanup.policy=delete retention.ms=-1 remote.storage.enable=true", ""},
		{twoInSync, "min.insync.replicas=1", all, topic, "retention.ms=5", ""}, // it is older than the rule
		{twoInSync, "", all, topic, "min.insync.replicas=1", "outside"},
		{twoInSync, "", []int32{1}, topic, "min.insync.replicas=1", ""},
		{twoInSync, "", []int32{1}, allBrokers, "min.insync.replicas=1", ""},
		{twoInSync, "min.insync.replicas=3", []int32{1, 2}, topic, "min.insync.replicas=1", "outside"},
		{twoInSync, "", nil, topic, "min.insync.replicas=1", "outside"}, // no value lets it accept writes
	} {
		got := ""
		if err := NewGuard(cluster(t, c.shared, c.own, c.isr...)).Admit(c.of, settings(c.of, c.change)); err != nil {
			got = err.Message
		}
		if (got == "") != (c.refusal == "") || !strings.Contains(got, c.refusal) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestChangesOfOneRequestCountTogether(t *testing.T) {
	g := NewGuard(cluster(t, "topic.policy.max.replicas.per.broker=2", "", 1, 2, 3))
	create := func(name string) *protocol.Error {
		return g.Admit(metadata.TopicResource(name), []metadata.Record{&metadata.PartitionRecord{Partition: metadata.Partition{Replicas: []int32{1}}}})
	}
	if first, second := create("a"), create("b"); first != nil || second == nil {
		t.Errorf("the second replica of broker 1 gets %v, and the third %v", first, second)
	}
}
