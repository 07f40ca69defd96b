package controller

import (
	"fmt"
	"strings"
	"testing"

	"kserver/cluster/configs"
)

func TestNoBrokerIgnoresSchemaValidation(t *testing.T) {
	validated := map[string]string{configs.ValueSchemaValidation: "true"}
	for _, test := range []struct {
		level                int16
		brokers, topic, want string
	}{
		{2, "plain plain", "new", "<nil>"},
		{2, "plain kafka", "new", "Broker 2 runs Apache Kafka"},
		{1, "plain plain", "new", "kserver cluster features kserver.version=2"},
		{2, "plain plain", "_schemas", "cannot be validated"},
		{0, "plain kafka", "old", "<nil>"}, // the setting is from before the migration
	} {
		image := tieringImage(t, test.level, test.brokers, validated)
		if err := CheckSchemaSettings(image, test.topic, validated); !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%+v: %v", test, err)
		}
		if missing := missingFeatures(image, brokerRunning(3, "kafka")); (missing != nil) != (test.level == 2) {
			t.Errorf("%+v: a Kafka broker lacks %v", test, missing)
		}
	}
}
