package controller

import (
	"kserver/cluster/control/quorum/quorumtest"
	"kserver/cluster/metadata"
	"maps"
	"math"
	"strings"
	"testing"
)

// Quota entities and keys are validated by Kafka's rules and by our own.
func TestAlterClientQuotas(t *testing.T) {
	log := &quorumtest.Log{}
	c := open(t, log, testConfig())
	name := func(s string) *string { return &s }
	user, id := metadata.QuotaPart{Type: metadata.QuotaUser, Name: name("u")}, metadata.QuotaPart{Type: metadata.QuotaClientID, Name: nil}
	set := func(key string, value float64) []QuotaChange { return []QuotaChange{{Key: key, Value: value}} }
	for _, a := range []struct {
		parts   []metadata.QuotaPart
		changes []QuotaChange
		want    string
	}{
		{[]metadata.QuotaPart{user, id}, set(QuotaProducerBytes, 5), ""},
		{[]metadata.QuotaPart{user}, set(QuotaRequestPercentage, 0.5), ""},
		{nil, set(QuotaProducerBytes, 5), "Invalid empty client quota entity"},
		{[]metadata.QuotaPart{{Type: "host"}}, set(QuotaProducerBytes, 5), "Unhandled client quota entity type: host"},
		{[]metadata.QuotaPart{{Type: metadata.QuotaUser, Name: name("")}}, set(QuotaProducerBytes, 5), "Empty user not supported"},
		{[]metadata.QuotaPart{user, {Type: metadata.QuotaIP, Name: nil}}, set(QuotaProducerBytes, 5), "Invalid quota entity combination"},
		{[]metadata.QuotaPart{{Type: metadata.QuotaIP, Name: name("nowhere")}}, set(QuotaConnections, 5), "nowhere is not a valid IP"},
		{[]metadata.QuotaPart{{Type: metadata.QuotaIP, Name: name("::1")}}, set(QuotaConnections, 1.5), "connection_creation_rate cannot be a fractional value."},
		{[]metadata.QuotaPart{{Type: metadata.QuotaIP, Name: name("::1")}}, set(QuotaProducerBytes, 5), "Invalid configuration key producer_byte_rate"},
		{[]metadata.QuotaPart{user}, set(QuotaControllerMutations, 0), "must be greater than 0"},
		{[]metadata.QuotaPart{user}, set(QuotaConnections, 5), "Invalid configuration key connection_creation_rate"},
		{[]metadata.QuotaPart{user}, set("speed", 5), "Invalid configuration key speed"},
		{[]metadata.QuotaPart{user}, set(QuotaProducerBytes, 0), "Quota producer_byte_rate must be greater than 0"},
		{[]metadata.QuotaPart{user}, set(QuotaProducerBytes, math.NaN()), "must be greater than 0"},
		{[]metadata.QuotaPart{user}, set(QuotaProducerBytes, 1e30), "Proposed value for producer_byte_rate is too large for a LONG."},
		{[]metadata.QuotaPart{user}, set(QuotaConsumerBytes, 1.5), "consumer_byte_rate cannot be a fractional value."},
		{[]metadata.QuotaPart{user}, append(set(QuotaConsumerBytes, 1), set(QuotaConsumerBytes, 2)...), "Ignoring duplicate entity"},
		{[]metadata.QuotaPart{user}, []QuotaChange{{Key: "unheard of", Remove: true}}, ""},
	} {
		err := c.AlterClientQuotas(t.Context(), []QuotaAlteration{{a.parts, a.changes}}, false)[0]
		if text := ""; err == nil && a.want != "" || err != nil && !strings.Contains(err.Message, a.want) || err != nil && a.want == "" {
			if err != nil {
				text = err.Message
			}
			t.Errorf("%v %v: %q, want %q", a.parts, a.changes, text, a.want)
		}
	}
	both, _, _ := metadata.QuotaEntityOf([]metadata.QuotaPart{user, id})
	twice := c.AlterClientQuotas(t.Context(), []QuotaAlteration{
		{[]metadata.QuotaPart{user, id}, set(QuotaProducerBytes, 6)}, {[]metadata.QuotaPart{id, user}, set(QuotaConsumerBytes, 6)},
	}, false)
	if twice[0] == nil || twice[1] == nil {
		t.Errorf("an entity that comes twice: %v", twice)
	}
	if err := c.AlterClientQuotas(t.Context(), []QuotaAlteration{{[]metadata.QuotaPart{user, id}, set(QuotaProducerBytes, 7)}}, true)[0]; err != nil {
		t.Error(err)
	}
	only := func(image *metadata.MetadataImage) {
		t.Helper()
		if got := image.ClientQuotas(both); len(got) != 1 || got[QuotaProducerBytes] != 5 || len(maps.Collect(image.QuotaEntities())) != 2 {
			t.Errorf("quotas %v", maps.Collect(image.QuotaEntities()))
		}
	}
	only(c.Image())
	again := open(t, log.Copy(), testConfig())
	only(again.Image())
	before := again.Image()
	if err := again.AlterClientQuotas(t.Context(), []QuotaAlteration{{[]metadata.QuotaPart{user, id}, []QuotaChange{{Key: QuotaProducerBytes, Remove: true}}}}, false)[0]; err != nil {
		t.Error(err)
	}
	if got := again.Image().ClientQuotas(both); got != nil {
		t.Errorf("quotas %v after the last was taken back", got)
	}
	only(before) // an image never changes
}
