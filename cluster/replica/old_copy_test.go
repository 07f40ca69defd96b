package replica_test

import (
	"slices"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol/recordbatch"
)

// TestOldCopyStaysIfItsLeaderIsDamaged: it may have the only good copy of the damaged records.
func TestOldCopyStaysIfItsLeaderIsDamaged(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		s := newCompactedTopic(t)
		s.nodes[2].logs.SetBrokerEpoch(3)
		s.put("deleted", []byte("old"), recordbatch.BuilderConfig{})
		s.run(time.Second)
		old := s.nodes[2].fs.Kill()
		s.put("deleted", nil, recordbatch.BuilderConfig{})
		s.compact()
		s.crash(3)
		s.nodes[2].fs = old
		if damaged {
			leader := metadata.ReplicaID{PartitionID: metadata.PartitionID{TopicID: testID}, Broker: s.state(0).Leader}
			s.change(metadata.DamageRecord(leader, &metadata.DamageNote{}))
		}
		s.run(time.Second)
		s.settings.Image = s.image
		s.restart(3)
		s.run(time.Second)
		if keys := s.keys(3); slices.Contains(keys, "deleted") != damaged {
			t.Errorf("damaged %t: broker 3 has %q", damaged, keys)
		}
	}
}
