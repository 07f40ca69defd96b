package controller

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
)

func TestNoBrokerIgnoresSchemaValidation(t *testing.T) {
	validated := map[string]string{configs.ValueSchemaValidation: "true"}
	for _, test := range []struct {
		level                int16
		brokers, topic, want string
	}{
		{2, "plain plain", "new", "<nil>"},
		{2, "plain kafka", "new", "Broker 2 runs Apache Kafka"},
		{0, "plain plain", "new", metadata.NeedsOwnFeatures},
		{2, "plain plain", "_schemas", "cannot be validated"},
		{0, "plain kafka", "old", "<nil>"}, // the setting is from before the migration
	} {
		image := tieringImage(t, test.level, test.brokers, validated)
		before := image.Configs(metadata.TopicResource(test.topic))
		err := cmp.Or(CheckSchemaSettings(image, test.topic, validated), CheckOwnSettings(image, before, validated))
		if !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%+v: %v", test, err)
		}
		if missing := missingFeatures(image, brokerRunning(3, "kafka")); (missing != nil) != (test.level == 2) {
			t.Errorf("%+v: a Kafka broker lacks %v", test, missing)
		}
	}
}
