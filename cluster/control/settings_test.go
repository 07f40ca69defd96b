package control

import (
	"maps"
	"strings"
	"testing"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
)

// TestControllerReadsTopicsAsBrokersDo: for elections, the controller parses a topic's settings
// exactly as the brokers do.
func TestControllerReadsTopicsAsBrokersDo(t *testing.T) {
	cfg, err := configs.ParseBroker()
	if err != nil {
		t.Fatal(err)
	}
	s, image := topicSettings{cfg}, metadata.NewImage("")
	topic := &metadata.Topic{Configs: map[string]string{"min.insync.replicas": " 2 ", "unclean.leader.election.enable": "TRUE"}}
	if resolved, ignored := configs.ResolveStored(cfg, "t", topic.Configs); len(ignored) > 0 ||
		s.minISR(image, topic) != resolved.MinInsyncReplicas {
		t.Errorf("min.insync.replicas is %d, for brokers %d, %v", s.minISR(image, topic), resolved.MinInsyncReplicas, ignored)
	}
	if !s.uncleanElection(image, topic) {
		t.Error("unclean.leader.election.enable is off")
	}
	if topic.Configs = nil; s.minISR(image, topic) != 0 || s.uncleanElection(image, topic) {
		t.Error("not the defaults of the cluster")
	}
}

// TestControllerReadsSettingsFromItsImage: a default takes effect at its record, before this node has
// applied that record.
func TestControllerReadsSettingsFromItsImage(t *testing.T) {
	cfg, err := configs.ParseBroker()
	if err != nil {
		t.Fatal(err)
	}
	d := metadata.NewDelta(metadata.NewImage(""))
	if err := d.ApplyAll([]metadata.Record{
		&metadata.ConfigRecord{Resource: metadata.BrokerResource(""), Name: "unclean.leader.election.enable", Value: new("true")},
		&metadata.ConfigRecord{Resource: metadata.BrokerResource(""), Name: "min.insync.replicas", Value: new("2")},
	}); err != nil {
		t.Fatal(err)
	}
	s, image := topicSettings{cfg}, d.Image()
	if topic := (&metadata.Topic{}); !s.uncleanElection(image, topic) || s.minISR(image, topic) != 2 {
		t.Error("the defaults of the cluster are ignored")
	}
	if s.uncleanElection(image, &metadata.Topic{Configs: map[string]string{"unclean.leader.election.enable": "false"}}) {
		t.Error("the topic's own setting is ignored")
	}
}

// TestSettingsInAClusterOfKafka3: settings that only Kafka 3 accepted do not block other changes, and settings
// that need a newer metadata.version are refused.
func TestSettingsInAClusterOfKafka3(t *testing.T) {
	cfg, err := configs.ParseBroker()
	if err != nil {
		t.Fatal(err)
	}
	topic := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"}
	d := metadata.NewDelta(metadata.NewImage(""))
	if err := d.ApplyAll(append(metadata.InitialFeatures(metadata.MinMetadataVersion), &metadata.TopicRecord{Name: "t", ID: metadata.UUID{1}},
		&metadata.ConfigRecord{Resource: topic, Name: "message.format.version", Value: new("3.0")},
		&metadata.ConfigRecord{Resource: topic, Name: "segment.bytes", Value: new("1000")},
	)); err != nil {
		t.Fatal(err)
	}
	rules, image := settingRules{configs.NewLive(cfg)}, d.Image()
	for change, valid := range map[[2]string]bool{
		{"retention.ms", "5"}: true, {"retention.ms", "x"}: false, {"segment.bytes", "1001"}: false, {"message.format.version", "2.8"}: false,
	} {
		after := maps.Clone(image.Configs(topic))
		after[change[0]] = change[1]
		if err := rules.Check(image, topic, after); (err == nil) != valid {
			t.Errorf("%v: %v", change, err)
		}
	}
	err = rules.Check(image, metadata.BrokerResource("1"), map[string]string{configs.CordonedDirsKey: "*"})
	if err == nil || !strings.Contains(err.Error(), "requires metadata.version >= 4.3-IV0") {
		t.Errorf("cordoned.log.dirs: %v", err)
	}
}

// TestWriteCachingNeedsAllBrokers: a broker that would ignore the key prevents a new value, but no other change.
func TestWriteCachingNeedsAllBrokers(t *testing.T) {
	cfg, err := configs.ParseBroker()
	if err != nil {
		t.Fatal(err)
	}
	topic := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"}
	for _, upgraded := range []bool{false, true} {
		second := metadata.Broker{ID: 2}
		if upgraded {
			second.Features = metadata.BrokerFeatures()
		}
		d := metadata.NewDelta(metadata.NewImage(""))
		if err := d.ApplyAll([]metadata.Record{
			&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 1, Features: metadata.BrokerFeatures()}},
			&metadata.FeatureLevelRecord{Name: metadata.KServerFeature, Level: metadata.KServerLevel},
			&metadata.RegisterBrokerRecord{Broker: second}, &metadata.TopicRecord{Name: "t", ID: metadata.UUID{1}},
			&metadata.ConfigRecord{Resource: topic, Name: "write.caching", Value: new("true")},
		}); err != nil {
			t.Fatal(err)
		}
		rules, image := settingRules{configs.NewLive(cfg)}, d.Image()
		for resource, key := range map[metadata.ConfigResource]string{topic: "write.caching",
			metadata.BrokerResource(""): "log.write.caching"} {
			err := rules.Check(image, resource, map[string]string{key: "false"})
			if (err == nil) != upgraded || err != nil && !strings.Contains(err.Error(), "Kafka, which would ignore "+key) {
				t.Errorf("%s, upgraded %t: %v", key, upgraded, err)
			}
		}
		for _, after := range []map[string]string{nil, {"write.caching": "true", "retention.ms": "5"}} {
			if err := rules.Check(image, topic, after); err != nil {
				t.Errorf("%v: %v", after, err)
			}
		}
	}
}
