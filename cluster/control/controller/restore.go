package controller

import (
	"cmp"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/placement"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/security/sasl"
)

const tieringKey = "remote.storage.enable"

// Restore brings back metadata from a backup. done is called once and must not block.
func (c *Controller) Restore(timeout time.Duration, req operations.Restore, done func(operations.Restored, *protocol.Error)) {
	var result operations.Restored
	var refused *protocol.Error
	c.execute(timeout, func(image *metadata.MetadataImage) (records []metadata.Record) {
		result.Identity, result.Offset = image.Identity(), image.Version
		records, result.Changes, refused = c.planRestore(image, &req)
		return records
	}, func(err error) {
		if err != nil {
			done(operations.Restored{}, asError(err))
			return
		}
		done(result, refused)
	})
}

func (c *Controller) planRestore(image *metadata.MetadataImage, req *operations.Restore) (
	records []metadata.Record, changes []string, err *protocol.Error,
) {
	if err := CheckTiering(image, "", map[string]string{tieringKey: "true"}); err != nil { // any broker may have to read the bucket
		return nil, nil, err
	}
	if req.NextProducerID < 0 || req.NextProducerID > math.MaxInt64/2 {
		return nil, nil, protocol.Errorf(protocol.InvalidRequest, "The next producer id %d is out of range.", req.NextProducerID)
	}
	if req.Topic != nil {
		if records, changes, err = c.planRestoredTopic(image, req.Topic); err != nil {
			return nil, nil, err
		}
	}
	if u := req.User; u != nil {
		user := metadata.ScramCredential{
			User: u.Name, Mechanism: u.Mechanism, Iterations: u.Iterations, Salt: u.Salt, StoredKey: u.StoredKey, ServerKey: u.ServerKey,
		}
		switch old, exists := image.ScramCredential(u.Name, u.Mechanism); {
		case !validCredential(&user):
			return nil, nil, protocol.Errorf(protocol.UnacceptableCredential, "The stored credential is not valid.")
		case !exists:
			records = append(records, &metadata.UserScramCredentialRecord{ScramCredential: user})
		case !slices.Equal(old.StoredKey, u.StoredKey):
			changes = append(changes, "it exists, and keeps its current password")
		}
	}
	if req.NextProducerID > image.NextProducerID {
		records = append(records, metadata.ProducerIDsRestored(req.NextProducerID)...)
	}
	return records, changes, nil
}

func validCredential(c *metadata.ScramCredential) bool {
	size, known := map[int8]int{1: sha256.Size, 2: sha512.Size}[c.Mechanism]
	return known && c.User != "" && c.Iterations >= sasl.MinIterations && c.Iterations <= sasl.MaxIterations &&
		len(c.StoredKey) == size && len(c.ServerKey) == size
}

// planRestoredTopic returns the records that create a topic under its old id. Its leaders serve nothing
// until their logs reach the noted end offsets.
func (c *Controller) planRestoredTopic(image *metadata.MetadataImage, old *operations.RestoredTopic) (
	_ []metadata.Record, changes []string, _ *protocol.Error,
) {
	id, parseErr := metadata.ParseUUID(old.ID)
	switch existing, exists := image.TopicByID(id); {
	case parseErr != nil || id.Reserved():
		return nil, nil, protocol.Errorf(protocol.InvalidRequest, "The topic id is not valid.")
	case exists && existing.Name == old.Name:
		return nil, nil, nil
	case exists:
		return nil, nil, protocol.Errorf(protocol.InvalidRequest, "Another topic has the id %s.", id)
	case protocol.IsInternalTopic(old.Name):
		return nil, nil, protocol.Errorf(protocol.InvalidRequest, "An internal topic cannot be restored.")
	case len(old.Ends) == 0 || len(old.Ends) > maxPartitionsPerRequest:
		return nil, nil, protocol.Errorf(protocol.InvalidPartitions, "A restored topic has 1 to %d partitions.", maxPartitionsPerRequest)
	case slices.Min(old.Ends) < 0 || old.LeaderEpoch < 0 || old.LeaderEpoch > math.MaxInt32/2 || len(old.Configs) > maxRestoredConfigs:
		return nil, nil, protocol.Errorf(protocol.InvalidRequest, "An offset, the leader epoch or the number of settings is out of range.")
	}
	pl := c.newPlacer(image)
	want := CreatableTopic{Name: old.Name, NumPartitions: int32(len(old.Ends)), ReplicationFactor: old.ReplicationFactor}
	if brokers := pl.count(placement.Active) + pl.count(placement.Fenced); brokers > 0 && int(want.ReplicationFactor) > brokers {
		want.ReplicationFactor = int16(brokers)
		changes = append(changes, fmt.Sprintf("the replication factor is %d instead of %d", brokers, old.ReplicationFactor))
	}
	valid, invalid := c.validConfigs(image, old.Configs)
	for _, name := range slices.Sorted(maps.Keys(invalid)) {
		changes = append(changes, fmt.Sprintf("the setting %s is left out: %s", name, invalid[name].Text()))
	}
	for _, name := range sortedKeys(valid) {
		want.Configs = append(want.Configs, TopicSetting{Name: name, Value: new(valid[name])})
	}
	t, err := c.planTopic(image, pl, &want)
	if err != nil {
		return nil, nil, err
	}
	t.ID = id
	for _, p := range t.Partitions {
		p.LeaderEpoch = old.LeaderEpoch
	}
	return appendTopic(metadata.RestoredRecords(id, old.Ends), t), changes, nil
}

// maxRestoredConfigs is more than the number of topic settings. It bounds the work of validConfigs.
const maxRestoredConfigs = 100

// validConfigs divides stored topic settings into those that this cluster accepts, and the others. A
// setting may be valid only together with another, so it adds them in rounds. The settings that say
// where the records are come first, so that no other setting can displace them.
func (c *Controller) validConfigs(image *metadata.MetadataImage, stored map[string]string) (
	valid map[string]string, invalid map[string]*protocol.Error,
) {
	check := func(configs map[string]string) *protocol.Error {
		if err := c.cfg.ValidateTopic(configs); err != nil {
			return asError(err)
		}
		return cmp.Or(CheckBatchValidation(image, configs), checkNewWriteCaching(image, configs), CheckSchemaSettings(image, "", configs))
	}
	if check(stored) == nil {
		return stored, nil
	}
	valid, invalid = map[string]string{}, map[string]*protocol.Error{}
	names := append([]string{"cleanup.policy", tieringKey, "retention.ms", "retention.bytes"}, sortedKeys(stored)...)
	for before := -1; len(valid) > before; {
		before = len(valid)
		for _, name := range names {
			value, ok := stored[name]
			if _, added := valid[name]; !ok || added {
				continue
			}
			valid[name] = value
			delete(invalid, name)
			if err := check(valid); err != nil {
				invalid[name] = err
				delete(valid, name)
			}
		}
	}
	return valid, invalid
}
