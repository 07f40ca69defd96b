package link

import "testing"

func TestTopicsThatStreamsPurges(t *testing.T) {
	for topic, want := range map[string]bool{
		"app-words-repartition":                                            true,
		"app-join-subscription-registration-topic":                         true,
		"app-join-subscription-response-topic":                             true,
		"app-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic":    true,
		"app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic":        true,
		"app-KTABLE-FK-JOIN-SUBSCRIPTION-STATE-STORE-0000000010-changelog": false,
		"app-repartition-audit":                                            false,
		"orders-topic":                                                     false,
	} {
		if got := new(selection).skips(topic); got != want {
			t.Errorf("%s: skips is %t", topic, got)
		}
	}
}
