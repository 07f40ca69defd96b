package control

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"kserver/cluster/configs"
	"kserver/cluster/control/balancer"
	"kserver/cluster/control/controller"
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/cluster/policy"
	"kserver/protocol"
)

// settingRules validates configuration changes for the controller. It implements controller.SettingRules.
type settingRules struct{ live *configs.Live }

// ListDefault implements controller.SettingRules.
func (r settingRules) ListDefault(t metadata.ResourceType, key string, op controller.ConfigOp) (string, error) {
	switch t {
	case metadata.ResourceBroker:
		return configs.BrokerListDefault(key, strings.ToLower(op.String()))
	case metadata.ResourceTopic:
		if items, ok := configs.TopicListDefault(key); ok {
			return items, nil
		}
	}
	return "", protocol.Errorf(protocol.InvalidConfig, "Can't %s to key %s because its type is not LIST.", op, key)
}

// Check implements controller.SettingRules.
func (r settingRules) Check(image *metadata.MetadataImage, resource metadata.ConfigResource, after map[string]string) error {
	switch resource.Type {
	case metadata.ResourceTopic:
		return r.checkTopicSettings(image, resource.Name, after)
	case metadata.ResourceBroker:
		before := image.Configs(resource)
		shared := image.Configs(metadata.BrokerResource(""))
		if on := configs.BalancerEnable; after[on] == "true" && before[on] != "true" && !image.HasOwnFeatures() {
			return balancer.ErrLevel
		}
		if err := controller.CheckOwnSettings(image, before, after); err != nil {
			return err
		}
		if err := policy.CheckLevel(image, after); err != nil {
			return err
		}
		if key := configs.CordonedDirsKey; after[key] != "" && image.MetadataVersion() < metadata.CordonedDirsLevel {
			return protocol.Errorf(protocol.InvalidConfig,
				"The %s configuration value cannot be set because it requires metadata.version >= %s",
				key, metadata.LevelName(metadata.CordonedDirsLevel))
		}
		if resource.Name == "" {
			return r.live.CheckDynamic(false, before, after, nil)
		}
		return r.live.CheckDynamic(true, before, shared, after)
	case metadata.ResourceClientMetrics:
		return configs.ValidateClientMetrics(resource.Name, after)
	case metadata.ResourceGroup:
		if resource.Name == "" {
			return protocol.Errorf(protocol.InvalidRequest, "Default group resources are not allowed.")
		}
		return configs.ValidateGroup(r.live.Current(), after)
	}
	return protocol.Errorf(protocol.InvalidRequest, "Unknown resource type %d", resource.Type)
}

// checkTopicSettings validates in the same order as Kafka's controller: the name, the settings, and
// only then whether the topic exists.
func (r settingRules) checkTopicSettings(image *metadata.MetadataImage, name string, after map[string]string) error {
	if name == "" {
		return protocol.Errorf(protocol.InvalidRequest, "Default topic resources are not allowed.")
	}
	if err := protocol.ValidateTopicName(name); err != nil {
		return err
	}
	before := image.OwnConfigs(metadata.TopicResource(name))
	if err := r.validateTopic(before, withoutLegacySettings(before, after)); err != nil {
		return err
	}
	if err := controller.CheckTiering(image, name, after); err != nil {
		return err
	}
	if err := controller.CheckOwnSettings(image, before, after); err != nil {
		return err
	}
	if err := controller.CheckSchemaSettings(image, name, after); err != nil {
		return err
	}
	if _, ok := image.Topic(name); !ok {
		return protocol.Errorf(protocol.UnknownTopicOrPartition, "The topic '%s' does not exist.", name)
	}
	return nil
}

// validateTopic validates a topic's new overrides. before is nil for a new topic.
func (r settingRules) validateTopic(before, after map[string]string) error {
	if err := configs.ValidateTopic(after); err != nil {
		return err
	}
	return configs.ValidateTiering(r.live.Current(), before, after)
}

func (r settingRules) validateNewTopic(overrides map[string]string) error {
	return r.validateTopic(nil, overrides)
}

// mayBeCached reports whether a broker may acknowledge records of a topic before it has synced them.
func (r settingRules) mayBeCached(image *metadata.MetadataImage, t *metadata.Topic) bool {
	resolved, _ := configs.ResolveStored(r.live.Current(), t.Name, t.Configs) // the brokers log what they ignore
	return resolved.Log.FlushMessages > 1 || slices.ContainsFunc(image.Brokers(), (*metadata.Broker).CachesByDefault)
}

// withoutLegacySettings returns a topic's new settings, except the unchanged ones that have an unknown key or an
// invalid value. Kafka 3 accepted some, such as message.format.version, and they must not block other changes.
func withoutLegacySettings(before, after map[string]string) map[string]string {
	after = maps.Clone(after)
	maps.DeleteFunc(after, func(key, value string) bool {
		old, was := before[key]
		return was && old == value && !configs.ValidTopicSetting(key, value)
	})
	return after
}

// topicSettings resolves the topic settings that the controller acts on.
type topicSettings struct{ broker *configs.Broker }

// lookup returns a topic's override for key, or else the dynamic default of this node or of
// the cluster. It returns nil if none has a valid value. It reads image because the controller
// works on an image that is ahead of configs.Live.
func (s topicSettings) lookup(image *metadata.MetadataImage, t *metadata.Topic, key string) any {
	d, _ := configs.TopicDef(key)
	own := metadata.BrokerResource(strconv.Itoa(int(s.broker.NodeID)))
	for _, settings := range []map[string]string{t.Configs, image.Configs(own), image.Configs(metadata.BrokerResource(""))} {
		if text, set := settings[key]; set {
			if v, err := d.Parse(text); err == nil {
				return v
			}
		}
	}
	return nil
}

// uncleanElection reports whether unclean leader election is enabled for a topic.
func (s topicSettings) uncleanElection(image *metadata.MetadataImage, t *metadata.Topic) bool {
	if set, ok := s.lookup(image, t, elect.UncleanElectionKey).(bool); ok {
		return set
	}
	return s.broker.Replication.UncleanElection
}

// minISR returns min.insync.replicas of a topic, as metadata.Partition.MinISR takes it.
func (s topicSettings) minISR(image *metadata.MetadataImage, t *metadata.Topic) int {
	if set, ok := s.lookup(image, t, "min.insync.replicas").(int64); ok {
		return int(set)
	}
	return s.broker.Topics.MinInsyncReplicas
}
