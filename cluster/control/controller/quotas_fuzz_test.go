package controller

import (
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
	"math"
	"reflect"
	"testing"
)

// FuzzQuotas: a quota is either refused, always with the same error, or written as a record that
// survives a round trip and sets a real limit.
func FuzzQuotas(f *testing.F) {
	f.Add("user", "alice", "client-id", "", QuotaProducerBytes, 1024.0)
	f.Add("ip", "::1", "", "", QuotaConnections, 5.0)
	f.Add("client-id", "\xff", "user", "u", QuotaRequestPercentage, math.Inf(1))
	f.Add("user", "u", "user", "", QuotaConsumerBytes, math.NaN())
	f.Fuzz(func(t *testing.T, kind1, name1, kind2, name2, key string, value float64) {
		parts := []metadata.QuotaPart{{Type: kind1, Name: &name1}, {Type: kind2, Name: &name2}}
		if name2 == "" {
			parts[1].Name = nil
		}
		if kind2 == "" {
			parts = parts[:1]
		}
		alterations := []QuotaAlteration{{Parts: parts, Changes: []QuotaChange{{Key: key, Value: value}}}}
		results, records := planQuotas(metadata.NewDraft("c").Image(), alterations)
		again, _ := planQuotas(metadata.NewDraft("c").Image(), alterations)
		if !reflect.DeepEqual(results, again) || len(results) != 1 {
			t.Fatalf("first %v, then %v", results, again)
		}
		if err := results[0]; err != nil {
			if err.Code != protocol.InvalidRequest || err.Text() == "" || len(records) > 0 {
				t.Errorf("%v with %d records", err, len(records))
			}
			return
		}
		x := metadata.NewDraft("c")
		data, err := metadata.EncodeBatches(records, 0, metadata.QuorumEpoch, 0)
		if err != nil {
			t.Fatal(err)
		}
		b, _, err := recordbatch.Next(data)
		if err == nil {
			err = x.Apply(b)
		}
		if err != nil {
			t.Fatal(err)
		}
		e, _, _ := metadata.QuotaEntityOf(parts)
		if got := x.Image().ClientQuotas(e)[key]; got != value || !(value > 0) || math.IsInf(value, 0) {
			t.Errorf("quota %v, asked for %v", got, value)
		}
	})
}
