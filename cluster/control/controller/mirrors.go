package controller

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/policy"
	"kserver/internal/retention"
	"kserver/protocol"
	"kserver/protocol/operations"
)

const (
	// mirrorEpochGap is how far the leader epochs of a new mirror begin above the source's. Clients ignore metadata with a
	// lower epoch than they have seen.
	mirrorEpochGap = 100_000
	// maxMirroredReplicas limits the replicas of a link, for each broker. The source must not be able to exhaust their memory.
	maxMirroredReplicas = 50_000
	// maxMirrorPartitions leaves room for the settings and notes of a topic in one batch of records.
	maxMirrorPartitions = metadata.MaxRecordsPerBatch - 100
)

var errGrowMirror = protocol.Errorf(protocol.PolicyViolation, "The topic is a mirror. Add the partitions at its source.")

func errMirroredKey(key string) *protocol.Error {
	return protocol.Errorf(protocol.PolicyViolation, "A mirror takes %s from its source. Change it there, or after the promotion.", key)
}

// checkMirroredKeys refuses a client's change to a setting that a link would change back.
func checkMirroredKeys(image *metadata.MetadataImage, topic string, after map[string]string) *protocol.Error {
	if t, ok := image.Topic(topic); ok && image.Mirror(t).ReadOnly() {
		for _, key := range configs.MirroredKeys {
			if after[key] != t.Configs[key] {
				return errMirroredKey(key)
			}
		}
	}
	return nil
}

func (c *Controller) planMirrors(image *metadata.MetadataImage, l *metadata.Link, topics []metadata.MirrorTopic) (
	records []metadata.Record, refused []operations.Reason,
) {
	if len(topics) == 0 {
		return nil, nil
	}
	pl, guard, room := c.newPlacer(image), policy.NewGuard(image), maxMirroredReplicas*len(image.Brokers())
	for t := range image.Mirrors(l) {
		room -= len(t.Partitions) * t.Partitions[0].Factor()
	}
	plan := func(want *metadata.MirrorTopic, guard *policy.Guard) *protocol.Error {
		planned, err := c.planMirror(image, pl, l, want)
		added := 0
		for _, r := range planned {
			if p, ok := r.(*metadata.PartitionRecord); ok {
				added += len(p.Partition.Replicas)
			}
		}
		if added > max(room, 0) {
			err = protocol.Errorf(protocol.PolicyViolation, "A link has at most %d replicas for each broker.", maxMirroredReplicas)
		}
		if err == nil {
			err = guard.Admit(metadata.TopicResource(want.Name), planned)
		}
		if err == nil {
			records, room = append(records, planned...), room-added
		}
		return err
	}
	for _, want := range topics {
		err := plan(&want, guard)
		if err == nil {
			continue
		}
		refused = append(refused, operations.Reason{Topic: want.Name, Reason: err.Text()})
		if t, ok := image.Topic(want.Name); ok && image.Mirror(t).ReadOnly() {
			followInPart(t, want, guard, plan)
		}
	}
	return records, refused
}

// followInPart plans as much of a refused change of a mirror as is valid and admitted. The settings of retention make sense only
// together. If they are refused, the mirror keeps what either side keeps, whatever the policy says: otherwise a failover would
// delete records that the source has.
func followInPart(
	t *metadata.Topic, want metadata.MirrorTopic, guard *policy.Guard, plan func(*metadata.MirrorTopic, *policy.Guard) *protocol.Error,
) {
	source, together := want.Configs, map[string]string{}
	follows := func(settings map[string]string, guard *policy.Guard) bool {
		want.Configs = settings
		return plan(&want, guard) == nil
	}
	follows(nil, guard)
	want.Partitions = int32(len(t.Partitions))
	for _, key := range sortedKeys(source) {
		if slices.Contains(retention.Keys, key) {
			together[key] = source[key]
		} else if source[key] != t.Configs[key] {
			follows(map[string]string{key: source[key]}, guard)
		}
	}
	if !follows(together, guard) && !follows(retention.Union(t.Configs, together), nil) {
		follows(map[string]string{retention.Policy: ""}, nil) // keeps everything, and agrees with any other setting
	}
}

func (c *Controller) planMirror(image *metadata.MetadataImage, pl *placer, l *metadata.Link, want *metadata.MirrorTopic) (
	records []metadata.Record, _ *protocol.Error,
) {
	now := c.agreedMs()
	fresh := metadata.Mirror{Link: l.ID, SourceCluster: l.SourceCluster, SourceID: want.SourceID, State: operations.Mirroring, SinceMs: now}
	t, exists := image.Topic(want.Name)
	switch {
	case protocol.IsInternalTopic(want.Name) || image.PromotedBy(l).Has(want.Name):
		return nil, errLinkChanged
	case want.Partitions <= 0 || want.Partitions > maxMirrorPartitions:
		return nil, protocol.Errorf(protocol.InvalidPartitions, "A mirror has 1 to %d partitions.", maxMirrorPartitions)
	case !exists:
		return c.planNewMirror(image, pl, l, want, fresh)
	}
	m := image.Mirror(t)
	switch {
	case want.Adopt == t.ID && !m.ReadOnly():
		m, records = fresh, append(image.MirrorRemoval(t), fresh.Record(t.ID), metadata.MirrorCurrentRecord(t.ID, want.CurrentMs))
	case m.Link != l.ID || m.State != operations.Mirroring:
		return nil, protocol.Errorf(protocol.TopicAlreadyExists, "This cluster has another topic of that name.")
	}
	after := maps.Collect(maps.All(image.OwnConfigs(metadata.TopicResource(t.Name))))
	maps.Copy(after, want.Configs)
	settings, err := c.planNewSettings(image, metadata.TopicResource(t.Name), after)
	if err != nil {
		return nil, err
	}
	records = append(records, settings...)
	if want.Adopt == t.ID || !want.Settings.Equal(image.MirrorSettings(t.ID)) {
		records = append(records, want.Settings.Record(t.ID))
	}
	if int(want.Partitions) > len(t.Partitions) {
		added, err := pl.add(t, int(want.Partitions)-len(t.Partitions), len(t.Partitions[0].Target()))
		if err != nil {
			return nil, err
		}
		for i, p := range added {
			p.LeaderEpoch = m.FirstEpoch
			records = append(records, &metadata.PartitionRecord{TopicID: t.ID, Index: int32(len(t.Partitions) + i), Partition: *p})
		}
	}
	return records, nil
}

func (c *Controller) planNewMirror(
	image *metadata.MetadataImage, pl *placer, l *metadata.Link, want *metadata.MirrorTopic, m metadata.Mirror,
) ([]metadata.Record, *protocol.Error) {
	create := CreatableTopic{Name: want.Name, NumPartitions: want.Partitions, ReplicationFactor: l.Settings.ReplicationFactor}
	if create.ReplicationFactor == 0 {
		create.ReplicationFactor = -1
		if asSource := int16(min(want.Replicas, pl.open())); asSource > c.cfg.ReplicationFactor {
			create.ReplicationFactor = asSource
		}
	}
	settings := maps.Collect(maps.All(l.Settings.Configs))
	if want.Name == protocol.SchemasTopic { // the link's own settings are meant for the topics of applications
		settings = configs.SchemasDurability()
	}
	if maps.Copy(settings, want.Configs); configs.MirrorCompacted(settings) { // it cannot be tiered, and needs all its keys
		maps.DeleteFunc(settings, func(key, _ string) bool { return key == tieringKey || strings.HasPrefix(key, "local.retention.") })
	} else {
		m.StartMs = l.Settings.StartMs
	}
	for _, key := range []string{"retention.ms", "retention.bytes"} { // one local limit must fit all topics of the link
		total, _ := strconv.ParseInt(settings[key], 10, 64)
		if local, _ := strconv.ParseInt(settings["local."+key], 10, 64); total >= 0 && local > total {
			settings["local."+key] = "-2" // the same as the total
		}
	}
	for _, name := range sortedKeys(settings) {
		create.Configs = append(create.Configs, TopicSetting{Name: name, Value: new(settings[name])})
	}
	t, err := c.planTopic(image, pl, &create)
	if err != nil {
		return nil, err
	}
	m.FirstEpoch = min(max(want.LeaderEpoch, 0), metadata.RecoveryEpochGap/2) + mirrorEpochGap
	for _, p := range t.Partitions {
		p.LeaderEpoch = m.FirstEpoch
	}
	notes := []metadata.Record{m.Record(t.ID), metadata.MirrorCurrentRecord(t.ID, m.SinceMs), want.Settings.Record(t.ID)}
	return withDefaultBackup(image, appendTopic(append(notes, c.noteGrowing(image, &create, t)...), t), t), nil
}

// nextMirrorState holds the only steps that a mirror can take.
var nextMirrorState = map[operations.MirrorState]operations.MirrorState{
	operations.Mirroring:      operations.MirrorStopping,
	operations.MirrorStopping: operations.MirrorSealing,
	operations.MirrorSealing:  operations.MirrorPromoted,
}

func (c *Controller) planMirrorSteps(image *metadata.MetadataImage, l *metadata.Link, steps []metadata.MirrorStep) (
	records []metadata.Record, _ *protocol.Error,
) {
	for _, s := range steps {
		t, ok := image.TopicByID(s.Topic)
		if !ok || len(t.Partitions) != s.Partitions || image.Mirror(t).Link != l.ID {
			return nil, errLinkChanged
		}
		if s.CurrentMs > image.MirrorCurrent(t.ID) {
			records = append(append(records, metadata.MirrorEndsRecords(t.ID, s.Ends)...), metadata.MirrorCurrentRecord(t.ID, s.CurrentMs))
		}
		records = append(records, image.MergeMirrorHistories(t, s.Histories)...)
		for _, index := range slices.Sorted(maps.Keys(s.Failures)) {
			records = append(records, metadata.MirrorFailureRecord(metadata.PartitionID{TopicID: t.ID, Index: index}, s.Failures[index]))
		}
		m := image.Mirror(t)
		if s.To == "" || s.To != nextMirrorState[m.State] {
			continue
		}
		switch m.State = s.To; s.To {
		case operations.MirrorStopping:
			m.Failover, m.StoppedMs = s.Failover, c.agreedMs()
		case operations.MirrorSealing:
			if len(s.Cuts) != len(t.Partitions) {
				return nil, errLinkChanged
			}
			records = append(append(records, metadata.CutRecords(t.ID, s.Cuts)...), image.PromotedBy(l).Set(t.Name, ""))
		case operations.MirrorPromoted:
			if image.MirrorSettings(t.ID).UnsetRetention { // this cluster's retention may be set
				records = append(records, metadata.FromAppendRecord(t.ID, c.cfg.Clock.Now()))
			}
			for _, key := range s.Unset {
				records = append(records, &metadata.ConfigRecord{Resource: metadata.TopicResource(t.Name), Name: key})
			}
		}
		records = append(records, m.Record(t.ID))
	}
	return records, nil
}
