// Package mixedtest gives tests a cluster that is still migrating from Apache Kafka, without running Kafka.
package mixedtest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"kserver/cluster/metadata"
	"kserver/protocol/recordbatch"
)

// KafkaID is the id of the broker that AddKafka registers.
const KafkaID = 99

// AddKafka changes the metadata in the log directory of a sole voter that has been stopped. The cluster gets kserver.version 0,
// and a broker of Kafka that is down, and so keeps the level from being raised.
func AddKafka(logDir string) error {
	dir := filepath.Join(logDir, "__cluster_metadata-0")
	segments, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil {
		return err
	}
	var rest []byte
	for _, segment := range segments {
		data, err := os.ReadFile(segment)
		if err != nil {
			return err
		}
		rest = append(rest, data...)
	}
	var last recordbatch.Batch
	for len(rest) > 0 {
		last, rest, err = recordbatch.Next(rest)
		if err != nil {
			return err
		}
	}
	end := last.LastOffset() + 1
	batch, err := metadata.EncodeBatches([]metadata.Record{
		&metadata.FeatureLevelRecord{Name: metadata.KServerFeature},
		&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: KafkaID, Epoch: end, Fenced: true}},
	}, end, last.PartitionLeaderEpoch(), 1)
	return errors.Join(err, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%020d.log", end)), batch, 0o600))
}
