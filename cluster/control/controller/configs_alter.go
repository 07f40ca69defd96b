package controller

import (
	"slices"
	"strings"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/policy"
	"kserver/protocol"
)

// ConfigOp is an operation on one config (KIP-339). The values are Kafka's.
type ConfigOp int8

// The operations of IncrementalAlterConfigs.
const (
	ConfigSet      ConfigOp = 0
	ConfigDelete   ConfigOp = 1 // back to the default
	ConfigAppend   ConfigOp = 2 // add items to a list
	ConfigSubtract ConfigOp = 3 // remove items from a list
)

// String returns Kafka's name of the operation.
func (o ConfigOp) String() string {
	return [...]string{"SET", "DELETE", "APPEND", "SUBTRACT"}[o]
}

// ConfigChange changes one setting of a resource.
type ConfigChange struct {
	Name string
	Op   ConfigOp
	// Value is the new value, or the items to add or remove. ConfigDelete ignores it.
	Value string
}

// ConfigAlteration changes the configs of one resource atomically.
type ConfigAlteration struct {
	Resource metadata.ConfigResource
	Changes  []ConfigChange
	// Replace deletes every config that is not in Changes, as the AlterConfigs request does.
	Replace bool
}

// SettingRules validates config changes. The code that assembles the broker implements it. Its methods
// run on the controller's goroutine, must not block, and return errors of type *protocol.Error.
type SettingRules interface {
	// ListDefault returns the default items of a list config. If key is not a list, it returns the
	// error that the client gets for op.
	ListDefault(t metadata.ResourceType, key string, op ConfigOp) (items string, err error)
	// Check rejects invalid configs. after holds the new configs of r; image still has the old ones.
	Check(image *metadata.MetadataImage, r metadata.ConfigResource, after map[string]string) error
}

// AlterConfigs changes the configs of each resource independently. done gets one result per resource,
// in request order: nil if the change is in effect. A resource must not appear twice. With
// validateOnly nothing is changed. After the timeout every result is REQUEST_TIMED_OUT, but the change
// may still be committed.
func (c *Controller) AlterConfigs(timeout time.Duration, alterations []ConfigAlteration, validateOnly bool, done func([]*protocol.Error)) {
	changeEach(c, timeout, validateOnly,
		func(image *metadata.MetadataImage) ([]*protocol.Error, []metadata.Record) {
			results, records := c.planConfigs(image, alterations)
			if topics := policy.Unprotected(image, records); len(topics) > 0 && !validateOnly { // other tools would not say so
				c.log.Warn("a change of topic.policy.protected ends the protection of topics", "topics", topics)
			}
			return results, records
		},
		allFail(len(alterations)), done)
}

// planConfigs validates a request and returns its results and the records of the valid changes.
func (c *Controller) planConfigs(image *metadata.MetadataImage, alterations []ConfigAlteration) ([]*protocol.Error, []metadata.Record) {
	results := make([]*protocol.Error, len(alterations))
	var records []metadata.Record
	guard := policy.NewGuard(image)
	for i := range alterations {
		changes, err := c.planSettings(image, &alterations[i])
		if err == nil {
			err = guard.Admit(alterations[i].Resource, changes)
		}
		results[i] = err
		if err == nil {
			records = append(records, changes...)
		}
	}
	return results, append(guard.KeepOldRecords(c.cfg.Clock.Now()), records...)
}

// planSettings validates the changes to one resource and returns their records. Unchanged configs get no record.
func (c *Controller) planSettings(image *metadata.MetadataImage, a *ConfigAlteration) ([]metadata.Record, *protocol.Error) {
	before := image.OwnConfigs(a.Resource)
	after := make(map[string]string, len(before)+len(a.Changes))
	if !a.Replace {
		for name, value := range before {
			after[name] = value
		}
	}
	for i := range a.Changes {
		if err := c.applyChange(a.Resource.Type, after, &a.Changes[i]); err != nil {
			return nil, err
		}
	}
	if a.Resource.Type == metadata.ResourceTopic {
		keepTiering(image, before, after)
		if err := checkMirroredKeys(image, a.Resource.Name, after); err != nil {
			return nil, err
		}
	}
	records, err := c.planNewSettings(image, a.Resource, after)
	if err == nil {
		err = c.sealChanges(image, records)
	}
	if err != nil {
		return nil, err
	}
	return append(noteChosenMinISR(image, a), records...), nil
}

// planNewSettings validates all the settings that a resource is to have of its own, and returns the records of the difference.
func (c *Controller) planNewSettings(image *metadata.MetadataImage, r metadata.ConfigResource, after map[string]string) (
	[]metadata.Record, *protocol.Error,
) {
	if err := c.cfg.Settings.Check(image, r, after); err != nil {
		return nil, asError(err)
	}
	if t, ok := image.Topic(r.Name); ok && r.Type == metadata.ResourceTopic && image.HasDefaultBackup(t) {
		return c.planDefaultBackup(image, t, after)
	}
	return configRecords(r, image.Configs(r), after), nil
}

// configRecords returns the records that turn the settings before into after.
func configRecords(r metadata.ConfigResource, before, after map[string]string) (records []metadata.Record) {
	for _, name := range sortedKeys(after) {
		value := after[name]
		if old, ok := before[name]; !ok || old != value {
			records = append(records, &metadata.ConfigRecord{Resource: r, Name: name, Value: &value})
		}
	}
	for _, name := range sortedKeys(before) {
		if _, ok := after[name]; !ok {
			records = append(records, &metadata.ConfigRecord{Resource: r, Name: name})
		}
	}
	return records
}

// maxSettingBytes limits the length of a config value. Kafka's records have the same limit
// (Short.MAX_VALUE).
const maxSettingBytes = 32767

// applyChange makes one change to the settings of a resource.
func (c *Controller) applyChange(t metadata.ResourceType, settings map[string]string, change *ConfigChange) *protocol.Error {
	value := change.Value
	switch change.Op {
	case ConfigDelete:
		delete(settings, change.Name)
		return nil
	case ConfigAppend, ConfigSubtract:
		items, err := c.cfg.Settings.ListDefault(t, change.Name, change.Op)
		if err != nil {
			return asError(err)
		}
		if set, ok := settings[change.Name]; ok {
			items = set
		}
		value = changeList(items, change)
	}
	if len(value) > maxSettingBytes {
		return protocol.Errorf(protocol.InvalidConfig, "The configuration value cannot be added because it exceeds the maximum value size of %d bytes.", maxSettingBytes)
	}
	settings[change.Name] = value
	return nil
}

// changeList appends the missing items to a comma-separated list, or removes items from it. It ignores the spaces around
// an item, which DescribeConfigs does not show.
func changeList(list string, change *ConfigChange) string {
	var items []string
	for item := range strings.SplitSeq(list, ",") {
		if item != "" {
			items = append(items, item)
		}
	}
	for item := range strings.SplitSeq(change.Value, ",") {
		same := func(other string) bool { return strings.TrimSpace(other) == strings.TrimSpace(item) }
		switch {
		case change.Op == ConfigAppend && !slices.ContainsFunc(items, same):
			items = append(items, item)
		case change.Op == ConfigSubtract:
			items = slices.DeleteFunc(items, same)
		}
	}
	return strings.Join(items, ",")
}
