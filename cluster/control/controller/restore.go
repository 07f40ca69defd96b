package controller

import (
	"cmp"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/json"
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

const tieringKey = metadata.TieringKey

// Restore brings back metadata from a backup. done is called once and must not block.
func (c *Controller) Restore(timeout time.Duration, req operations.Restore, done func(operations.Restored, *protocol.Error)) {
	var result operations.Restored
	var refused *protocol.Error
	c.execute(timeout, func(image *metadata.MetadataImage) (records []metadata.Record) {
		result.Identity, result.Offset, result.Rehearsal = image.Identity(), image.Version, image.Rehearsal()
		result.StoreID = image.StoreID()
		result.Position, _ = json.Marshal(image.Position()) // plain values always encode
		if req.Topic != nil {
			id, _ := metadata.ParseUUID(req.Topic.ID) // planRestore reports the error
			result.Ends = image.RestoredEnds(id)
		}
		if req.ListTopics {
			result.Topics = topicIDs(image)
		}
		if records, result.Changes, refused = c.planRestore(image, &req); req.ValidateOnly {
			return nil
		}
		return records
	}, func(err error) {
		if err != nil {
			done(operations.Restored{}, asError(err))
			return
		}
		done(result, refused)
	})
}

func topicIDs(image *metadata.MetadataImage) map[string]string {
	ids := map[string]string{}
	for t := range image.Topics() {
		if !t.Internal {
			ids[t.Name] = t.ID.String()
		}
	}
	return ids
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
	if req.ReservedSchemaID < 0 || req.ReservedSchemaID == math.MaxInt32 {
		return nil, nil, protocol.Errorf(protocol.InvalidRequest, "The schema id %d is out of range.", req.ReservedSchemaID)
	}
	if records, err = planRehearsal(image, req.Rehearsal); err != nil {
		return nil, nil, err
	}
	if req.StoreID != "" {
		if _, err := metadata.ParseUUID(req.StoreID); err != nil {
			return nil, nil, protocol.Errorf(protocol.InvalidRequest, "The id of the store is not valid.")
		}
		records = append(records, metadata.StoreIDRecord(req.StoreID))
	}
	if req.Topic != nil {
		created, differences, err := c.planRestoredTopic(image, req.Topic, req.Rehearsal)
		if err != nil {
			return nil, nil, err
		}
		records, changes = append(records, created...), differences
	}
	users, kept, err := planRestoredUsers(image, req)
	if err != nil {
		return nil, nil, err
	}
	if records = append(records, users...); kept {
		changes = append(changes, "it exists, and keeps its current password")
	}
	if req.NextProducerID > image.NextProducerID {
		records = append(records, metadata.ProducerIDsRestored(req.NextProducerID)...)
	}
	if req.ReservedSchemaID > image.ReservedSchemaID() {
		records = append(records, metadata.ReservedSchemaIDRecord(req.ReservedSchemaID))
	}
	return records, changes, nil
}

// planRehearsal keeps rehearsals and other clusters apart. A cluster in use would lose its backups by becoming one.
func planRehearsal(image *metadata.MetadataImage, rehearsal bool) ([]metadata.Record, *protocol.Error) {
	if rehearsal == image.Rehearsal() {
		return nil, nil
	}
	if !rehearsal {
		return nil, protocol.Errorf(protocol.PolicyViolation, "This cluster is a rehearsal. Restore into a new cluster on empty disks.")
	}
	for t := range image.Topics() {
		if !t.Internal && !holdsRegistry(image, t) {
			return nil, protocol.Errorf(protocol.PolicyViolation, "A rehearsal needs a new cluster, and this one has the topic %s.", t.Name)
		}
	}
	return []metadata.Record{metadata.RehearsalRecord()}, nil
}

// planRestoredUsers adds the stored credentials. kept is true if a user keeps another password instead.
func planRestoredUsers(image *metadata.MetadataImage, req *operations.Restore) (records []metadata.Record, kept bool, _ *protocol.Error) {
	for _, u := range req.Credentials {
		user := metadata.ScramCredential{
			User: u.Name, Mechanism: u.Mechanism, Iterations: u.Iterations, Salt: u.Salt, StoredKey: u.StoredKey, ServerKey: u.ServerKey,
		}
		hasPassword := func(m sasl.ScramMechanism) bool {
			_, ok := image.ScramCredential(u.Name, int8(m))
			return ok
		}
		switch old, exists := image.ScramCredential(u.Name, u.Mechanism); {
		case !validCredential(&user):
			return nil, false, protocol.Errorf(protocol.UnacceptableCredential, "The stored credential is not valid.")
		case exists:
			kept = kept || !slices.Equal(old.StoredKey, u.StoredKey)
		case slices.ContainsFunc(sasl.ScramMechanisms, hasPassword):
			kept = true
		default:
			records = append(records, &metadata.UserScramCredentialRecord{ScramCredential: user})
		}
	}
	return records, kept, nil
}

func validCredential(c *metadata.ScramCredential) bool {
	size, known := map[int8]int{1: sha256.Size, 2: sha512.Size}[c.Mechanism]
	return known && c.User != "" && c.Iterations >= sasl.MinIterations && c.Iterations <= sasl.MaxIterations &&
		len(c.StoredKey) == size && len(c.ServerKey) == size
}

// planRestoredTopic returns the records that create a topic under its old id. Its leaders serve nothing
// until their logs reach the noted end offsets.
func (c *Controller) planRestoredTopic(image *metadata.MetadataImage, old *operations.RestoredTopic, rehearsal bool) (
	records []metadata.Record, changes []string, _ *protocol.Error,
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
	case old.CopyOf != "" && old.Name == protocol.SchemasTopic:
		return nil, nil, protocol.Errorf(protocol.InvalidRequest, "A copy cannot become the topic of the schema registry.")
	case len(old.Ends) == 0 || len(old.Ends) > maxPartitionsPerRequest:
		return nil, nil, protocol.Errorf(protocol.InvalidPartitions, "A restored topic has 1 to %d partitions.", maxPartitionsPerRequest)
	case slices.Min(old.Ends) < 0 || old.LeaderEpoch < 0 || old.LeaderEpoch > math.MaxInt32/2 || len(old.Configs) > maxRestoredConfigs:
		return nil, nil, protocol.Errorf(protocol.InvalidRequest, "An offset, the leader epoch or the number of settings is out of range.")
	case old.Marks != nil && !marksFit(old.Marks, old.Ends):
		return nil, nil, protocol.Errorf(protocol.InvalidRequest, "The recovery point does not match the end offsets.")
	}
	if early, ok := image.Topic(old.Name); ok && old.ReplaceRegistry && holdsEarlySchemas(image, early) {
		records = append([]metadata.Record{&metadata.RemoveTopicRecord{ID: early.ID}}, image.TopicNotes(early).Clear()...)
		d := metadata.NewDelta(image)
		if err := d.ApplyAll(records); err != nil {
			return nil, nil, asError(err)
		}
		image, changes = d.Image(), []string{"the schemas that were registered before the restore are discarded: restart their clients"}
	}
	pl := c.newPlacer(image)
	want := CreatableTopic{Name: old.Name, NumPartitions: int32(len(old.Ends)), ReplicationFactor: old.ReplicationFactor}
	if rehearsal { // a follower would start at the end of the bucket, which moves on
		want.ReplicationFactor = 1
	} else if brokers := pl.count(placement.Active) + pl.count(placement.Fenced); brokers > 0 && int(want.ReplicationFactor) > brokers {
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
	if records = slices.Concat(records, metadata.RestoredRecords(id, old.Ends), metadata.RewindRecords(id, old)); slices.Max(old.Ends) > 0 {
		records = append(records, metadata.RetentionHeldRecord(t, c.cfg.Clock.Now().Add(operations.RetentionHold)))
	}
	if !rehearsal { // the other brokers may still be starting
		records = append(records, c.noteGrowingTo(image, t, int(old.ReplicationFactor))...)
	}
	return appendTopic(records, t), changes, nil
}

// marksFit reports whether each partition ends at its mark. Further marks, of partitions that were added later, must be empty.
func marksFit(marks []operations.Mark, ends []int64) bool {
	if len(marks) < len(ends) || len(marks) > maxPartitionsPerRequest {
		return false
	}
	used := func(m operations.Mark) bool { return m != operations.Mark{} }
	return slices.EqualFunc(marks[:len(ends)], ends, endsAt) && !slices.ContainsFunc(marks[len(ends):], used)
}

func endsAt(m operations.Mark, end int64) bool { return m.Start >= 0 && m.Start <= end && m.End == end }

// holdsEarlySchemas reports whether t is the registry of a cluster that has no topics of its own, whose records
// could need its schemas.
func holdsEarlySchemas(image *metadata.MetadataImage, t *metadata.Topic) bool {
	for other := range image.Topics() {
		if !other.Internal && other.ID != t.ID && image.RestoredEnds(other.ID) == nil {
			return false
		}
	}
	return holdsRegistry(image, t) && image.RestoredEnds(t.ID) == nil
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
		return cmp.Or(CheckOwnSettings(image, nil, configs), CheckSchemaSettings(image, "", configs))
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
