package agreement

import (
	"testing"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
)

func TestOneBrokerCannotShortenTheBackupRetention(t *testing.T) {
	const unset, byDefault = -1, 24 * time.Hour
	for name, c := range map[string]struct {
		declared  [3]string // by the brokers' files
		dynamic   string
		own, want time.Duration // of the first broker
	}{
		"it has 0":            {declared: [3]string{"0", "", ""}, own: 0, want: byDefault},
		"it lacks the key":    {declared: [3]string{"", "172800000", "172800000"}, own: unset, want: 48 * time.Hour},
		"most have 0":         {declared: [3]string{"0", "0", ""}, own: 0, want: 0},
		"the operator erases": {declared: [3]string{"1", "5000", "5000"}, dynamic: "0", own: 0, want: 0},
	} {
		var records []metadata.Record
		for id, value := range c.declared {
			settings := map[string]string{configs.OffsetsRetention: []string{"1", "1", "2"}[id]} // they differ anyway
			if value != "" {
				settings[configs.BackupRetention] = value
			}
			features := append(metadata.BrokerFeatures(), metadata.DeclareDefaults(settings)...)
			records = append(records, &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: int32(id), Features: features}})
		}
		if c.dynamic != "" {
			records = append(records, &metadata.ConfigRecord{Resource: metadata.BrokerResource(""), Name: configs.BackupRetention, Value: &c.dynamic})
		}
		d := metadata.NewDelta(metadata.NewImage("c"))
		if err := d.ApplyAll(records); err != nil {
			t.Fatal(err)
		}
		if got := MinimumOf(d.Image(), 0).BackupRetention(c.own, byDefault); got != c.want {
			t.Errorf("%s: %v, expected %v", name, got, c.want)
		}
	}
}
