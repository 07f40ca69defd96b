package controller

import (
	"fmt"
	"strings"
	"testing"

	"kserver/cluster/metadata"
)

var tieredSettings = map[string]string{"remote.storage.enable": "true"}

// brokerRunning returns a broker of a kind: "store", "plain" (kserver without a store) or "kafka".
func brokerRunning(id int32, kind string) *metadata.Broker {
	b := &metadata.Broker{ID: id, Features: metadata.BrokerFeatures()}
	switch kind {
	case "store":
		b.Features = append(b.Features, metadata.DeclareStore())
	case "kafka":
		b.Features = []metadata.FeatureRange{{Name: metadata.MetadataVersionFeature, Min: 7, Max: metadata.MetadataVersion}}
	}
	return b
}

// tieringImage returns a cluster with one topic, "old", which has the given settings.
func tieringImage(t *testing.T, level int16, brokers string, settings map[string]string) *metadata.MetadataImage {
	records := []metadata.Record{&metadata.FeatureLevelRecord{Name: metadata.KServerFeature, Level: level}}
	for i, kind := range strings.Fields(brokers) {
		records = append(records, &metadata.RegisterBrokerRecord{Broker: *brokerRunning(int32(i+1), kind)})
	}
	d := metadata.NewDelta(metadata.NewImage("cluster"))
	if err := d.ApplyAll(appendTopic(records, &metadata.Topic{Name: "old", ID: metadata.UUID{7, 7}, Configs: settings})); err != nil {
		t.Fatal(err)
	}
	return d.Image()
}

func TestCheckTiering(t *testing.T) {
	for _, test := range []struct {
		level                int16
		brokers, topic, want string
	}{
		{2, "store store", "new", "<nil>"},
		{2, "plain plain", "new", "Tiered Storage functionality is disabled"},
		{2, "store plain", "new", "Broker 2 has no object store"},
		{2, "store kafka", "new", "Broker 2 runs Apache Kafka"},
		{0, "store store", "new", metadata.NeedsOwnFeatures},
		{2, "store store", "__share_group_state", "cannot be tiered"},
		{2, "store plain", "old", "<nil>"},
	} {
		image := tieringImage(t, test.level, test.brokers, tieredSettings)
		if err := CheckTiering(image, test.topic, tieredSettings); !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

func TestTieredTopicsExcludeKafka(t *testing.T) {
	for _, settings := range []map[string]string{nil, tieredSettings} {
		image, tiered := tieringImage(t, metadata.KServerLevel, "store", settings), settings != nil
		if missing := missingFeatures(image, brokerRunning(2, "kafka")); (missing != nil) != tiered {
			t.Errorf("a Kafka broker with %v lacks %v", settings, missing)
		}
	}
}
