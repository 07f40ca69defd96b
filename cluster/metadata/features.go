package metadata

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kserver/protocol"
)

// The features that this release supports, and their levels.
const (
	// MetadataVersionFeature names the version of the metadata log's records. versions.go has its levels.
	MetadataVersionFeature = "metadata.version"
	// EligibleReplicasFeature enables eligible leader replicas (KIP-966).
	EligibleReplicasFeature = "eligible.leader.replicas.version"
	// TransactionFeature selects the transaction protocol of clients. Level 2 is the protocol of KIP-890.
	TransactionFeature = "transaction.version"
	TransactionVersion = 2
	// GroupFeature enables the consumer group protocol of KIP-848.
	GroupFeature = "group.version"
	// ShareFeature enables share groups (KIP-932). Level 2 adds dead-letter queues (KIP-1191).
	ShareFeature           = "share.version"
	DeadLetterShareVersion = 2
	// StreamsFeature enables streams groups (KIP-1071).
	StreamsFeature = "streams.version"
	// KServerFeature guards the metadata and the requests that Apache Kafka would ignore or misread. A cluster that comes from
	// Kafka has level 0, until no node runs Kafka and the controller raises it to KServerLevel.
	KServerFeature = "kserver.version"
	KServerLevel   = 3
	// OwnFeaturesLevel is the lowest level at which a cluster may have tiered topics. A stored level below KServerLevel lasts only
	// until a controller of this release is active.
	OwnFeaturesLevel = 2
	// kraftFeature is 1 in a dynamic quorum (KIP-853). Kafka stores its level outside the metadata records.
	kraftFeature = "kraft.version"
)

// SupportedFeatures returns the feature ranges that this release supports, as listed in broker
// registrations and ApiVersions.
func SupportedFeatures() []FeatureRange {
	return []FeatureRange{
		{Name: MetadataVersionFeature, Min: MinMetadataVersion, Max: MetadataVersion},
		{Name: EligibleReplicasFeature, Min: 0, Max: 1},
		{Name: TransactionFeature, Min: 0, Max: TransactionVersion},
		{Name: GroupFeature, Min: 0, Max: 1},
		{Name: StreamsFeature, Min: 0, Max: 1},
		{Name: ShareFeature, Min: 0, Max: DeadLetterShareVersion},
		{Name: KServerFeature, Min: 0, Max: KServerLevel},
	}
}

// initialLevels lists the features of a new cluster, each with the metadata.version from which Kafka
// enables it. A later entry for the same feature replaces an earlier one.
var initialLevels = []struct {
	name        string
	level, from int16
}{
	{EligibleReplicasFeature, 1, 26},
	{TransactionFeature, TransactionVersion, 24},
	{GroupFeature, 1, 22},
	{StreamsFeature, 1, 29},
	{ShareFeature, 1, 28},
	{ShareFeature, DeadLetterShareVersion, 31},
	{KServerFeature, KServerLevel, MinMetadataVersion},
}

// InitialFeatures returns the records that finalize the features of a new cluster with the given metadata.version.
func InitialFeatures(metadataVersion int16) []Record {
	records := []Record{&FeatureLevelRecord{MetadataVersionFeature, metadataVersion}}
	for _, f := range SupportedFeatures() {
		var level int16
		for _, initial := range initialLevels {
			if initial.name == f.Name && initial.from <= metadataVersion {
				level = initial.level
			}
		}
		if level > 0 {
			records = append(records, &FeatureLevelRecord{f.Name, level})
		}
	}
	return records
}

// FindFeature returns the range of the feature with that name.
func FindFeature(features []FeatureRange, name string) (FeatureRange, bool) {
	for _, f := range features {
		if f.Name == name {
			return f, true
		}
	}
	return FeatureRange{}, false
}

// KServerVersion returns the finalized level of KServerFeature.
func (m *MetadataImage) KServerVersion() int16 { return m.features[KServerFeature] }

// HasOwnFeatures reports whether the cluster may use what KServerFeature guards.
func (m *MetadataImage) HasOwnFeatures() bool { return m.KServerVersion() >= OwnFeaturesLevel }

// CheckOwnFeatures refuses something, with the given code, unless HasOwnFeatures is true.
func (m *MetadataImage) CheckOwnFeatures(code protocol.ErrorCode, what string) *protocol.Error {
	if m.HasOwnFeatures() {
		return nil
	}
	return protocol.Errorf(code, "%s %s.", what, NeedsOwnFeatures)
}

// NeedsOwnFeatures ends a sentence about something that waits for HasOwnFeatures.
const NeedsOwnFeatures = "is not available until all nodes run kserver, and none runs Apache Kafka"

// BrokerFeatures returns the features that a broker registers: SupportedFeatures plus kraft.version 1,
// because a broker can also follow a dynamic quorum (KIP-853).
func BrokerFeatures() []FeatureRange {
	return append(SupportedFeatures(), FeatureRange{Name: kraftFeature, Min: 0, Max: 1})
}

// Supports reports whether this release can work with a feature at a level.
func Supports(name string, level int16) bool {
	return slices.ContainsFunc(SupportedFeatures(), func(f FeatureRange) bool { return f.Name == name && f.Min <= level && level <= f.Max })
}

// CheckSupported returns an error that says what to do if this release cannot be a node of the cluster.
func (m *MetadataImage) CheckSupported() error {
	if err := CheckMetadataVersion(m.MetadataVersion()); err != nil {
		return err
	}
	if m.zkState == zkMigration || m.zkState == zkPreMigration {
		return errors.New("the cluster is migrating from ZooKeeper: finish the migration with Kafka, " +
			"and restart its controllers without zookeeper.metadata.migration.enable")
	}
	unsupported, lower := m.Unsupported(BrokerFeatures()), ""
	if len(unsupported) == 0 {
		return nil
	}
	for _, f := range unsupported {
		name, _, _ := strings.Cut(f, "=")
		supported, _ := FindFeature(BrokerFeatures(), name)
		lower += fmt.Sprintf(" --feature %s=%d", name, supported.Max)
	}
	return fmt.Errorf("the cluster has finalized features that this release does not support (%s): "+
		"install a newer kserver, or run kafka-features.sh downgrade%s", strings.Join(unsupported, ", "), lower)
}

// CheckFeatures is CheckSupported for a cluster of which only the finalized levels are known.
func CheckFeatures(levels map[string]int16) error {
	return (&MetadataImage{features: levels}).CheckSupported()
}

// Unsupported lists the finalized features of the cluster that a broker does not support, as name=level.
func (m *MetadataImage) Unsupported(supported []FeatureRange) (out []string) {
	for name, level := range m.features {
		if !slices.ContainsFunc(supported, func(f FeatureRange) bool { return f.Name == name && f.Min <= level && level <= f.Max }) {
			out = append(out, fmt.Sprint(name, "=", level))
		}
	}
	slices.Sort(out)
	return out
}
