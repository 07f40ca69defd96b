package metadata

import "maps"

// A topic that is created in a cluster with an object store is backed up by default. While it is not compacted, the controller
// stores remote.storage.enable=true for it, so that its segments are uploaded like those of a tiered topic. A note tells the two
// apart: such a topic stays whole on the disks, so it can still become compacted, and clients see the key as a default.

// TieringKey is the topic setting that has a topic's segments uploaded.
const TieringKey = "remote.storage.enable"

func noteDefaultBackup(topic UUID) note { return note{topic.String(), "default.backup"} }

// DefaultBackupRecord returns the record that makes a topic follow the default.
func DefaultBackupRecord(topic UUID) Record { return noteDefaultBackup(topic).set("true") }

// DefaultBackupRemoval returns the record that ends that for good, when a topic is tiered on request.
func DefaultBackupRemoval(topic UUID) Record { return noteDefaultBackup(topic).remove() }

// HasDefaultBackup reports whether a topic follows the default. Its own settings may still decline the backup.
func (m *MetadataImage) HasDefaultBackup(t *Topic) bool { return noteDefaultBackup(t.ID).in(m) != "" }

func noteRemoteOnly(topic UUID) note { return note{topic.String(), "remote.only"} }

// RemoteOnlyRecord returns the record that notes a topic of StoreReport.RemoteOnly.
func RemoteOnlyRecord(topic UUID) Record { return noteRemoteOnly(topic).set("true") }

// RemoteOnly reports whether a topic has that note.
func (m *MetadataImage) RemoteOnly(t *Topic) bool { return noteRemoteOnly(t.ID).in(m) != "" }

// OwnConfigs is Configs without the setting that the controller has added for the default backup. The caller must not modify it.
func (m *MetadataImage) OwnConfigs(r ConfigResource) map[string]string {
	own := m.Configs(r)
	if r.Type != ResourceTopic || own[TieringKey] != "true" {
		return own
	}
	if t, ok := m.Topic(r.Name); ok && m.HasDefaultBackup(t) {
		own = maps.Clone(own)
		delete(own, TieringKey)
	}
	return own
}
