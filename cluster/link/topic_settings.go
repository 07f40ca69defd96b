package link

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/internal/retention"
	"kserver/protocol"
)

// localSettings returns the entries that a topic of this cluster has with the given settings of its own, by key.
func (m *Manager) localSettings(topic string, own map[string]string) map[string]configs.Entry {
	entries := map[string]configs.Entry{}
	for _, e := range configs.DescribeTopic(m.cfg.Settings(), topic, own) {
		if e.Value != nil {
			entries[e.Name] = e
		}
	}
	return entries
}

// planSettings gives want the settings that its mirror takes from the source (rule 10), and names those that it does not take.
// local is nil for a new topic.
func (l *link) planSettings(want *metadata.MirrorTopic, local *metadata.Topic, theirs topicSettings) error {
	own, given := map[string]string{}, map[string]string{}
	if local != nil {
		maps.Copy(own, local.Configs)
		given = l.m.image().MirrorSettings(local.ID).Raised
	} else if want.Name != protocol.SchemasTopic {
		maps.Copy(own, l.Settings.Configs)
	}
	want.Configs, want.Settings = maps.Clone(theirs.mirrored), metadata.MirrorSettings{Raised: map[string]string{}}
	want.Settings.UnsetRetention = theirs.origins[retention.Ms] == configs.SourceDefault
	for _, key := range configs.MirroredKeys {
		if theirs.inherits(key) && want.Name != protocol.SchemasTopic {
			want.Settings.Inherited = append(want.Settings.Inherited, key)
		}
	}

	lessDurable, here := map[string]bool{}, l.m.localSettings(want.Name, own)
	for _, key := range configs.DurabilityKeys {
		value, set := own[key]
		chosenHere := (set && value != given[key]) || (key == configs.FlushMessages && own[configs.WriteCaching] != "")
		switch {
		case chosenHere:
			lessDurable[key] = configs.MoreDurable(key, theirs.values[key], *here[key].Value)
		case configs.KeepsDurability(here[key], theirs.values[key], theirs.owns(key)):
			want.Configs[key], want.Settings.Raised[key] = theirs.values[key], theirs.values[key]
		case set:
			want.Settings.Raised[key] = value
		}
	}

	maps.Copy(own, want.Configs)
	here = l.m.localSettings(want.Name, own)
	var leftOut []string
	for _, key := range slices.Sorted(maps.Keys(theirs.values)) {
		_, taken := want.Configs[key]
		same := here[key].Value != nil && *here[key].Value == theirs.values[key]
		if lessDurable[key] || (theirs.owns(key) && !taken && !same) {
			leftOut = append(leftOut, key+"="+theirs.values[key])
		}
	}
	if len(leftOut) == 0 {
		return nil
	}
	return errors.New("these settings differ here: " + strings.Join(leftOut, ", "))
}

// nameDifferences adds to a survey how the mirrors differ from their sources. The settings are as of the last comparison.
func (l *link) nameDifferences(c *catalog, s *survey) {
	for _, name := range s.mirrored {
		if err := l.leftOut[name]; err != nil {
			s.notice(name, "", sentence(err))
		}
		replicas := int(l.Settings.ReplicationFactor)
		if local, exists := l.m.image().Topic(name); exists {
			replicas = local.Partitions[0].Factor()
		} else if replicas == 0 {
			replicas = len(l.m.image().Brokers())
		}
		if theirs := c.topics[name].replicas; replicas < theirs {
			s.notice(name, "", fmt.Sprintf("it has %d replicas at the source, and %d here", theirs, replicas))
		}
	}
	maps.DeleteFunc(l.leftOut, func(name string, err error) bool { return err == nil || c.topics[name] == nil })
}

// unpinned returns the settings that a mirror loses with its promotion: the source inherits them, and this cluster has the same default.
func (l *link) unpinned(m *mirror) []string {
	brokers := l.m.image().Brokers()
	for _, b := range brokers {
		if !maps.Equal(b.DeclaredDefaults(), brokers[0].DeclaredDefaults()) { // another broker may keep less than this one
			return nil
		}
	}
	defaults := l.m.localSettings(m.Name, nil)
	return slices.DeleteFunc(l.m.image().MirrorSettings(m.ID).Inherited, func(key string) bool {
		return defaults[key].Value == nil || *defaults[key].Value != m.Configs[key]
	})
}
