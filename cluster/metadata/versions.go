package metadata

import (
	"fmt"
	"slices"
	"strings"
)

// The levels of metadata.version that this release supports, and the levels at which something changes
// for kserver (Kafka's MetadataVersion). The other levels in the range only select request versions,
// which kserver negotiates on each connection, or the default levels of other features.
const (
	// MinMetadataVersion is the oldest supported level, that of Kafka 3.9.
	MinMetadataVersion int16 = 21
	// EligibleReplicasLevel adds the ELR to partition records, and ClearELRRecord (KIP-966).
	EligibleReplicasLevel int16 = 23
	// CordonedDirsLevel adds cordoned log directories to broker registrations (KIP-1066).
	CordonedDirsLevel int16 = 30
	// SubnetACLLevel allows a subnet in CIDR notation as the host of an ACL.
	SubnetACLLevel int16 = 32
	// UnregisterControllerLevel adds UnregisterControllerRecord.
	UnregisterControllerLevel int16 = 33
	// MetadataVersion is the newest supported level, that of Kafka 4.4.
	MetadataVersion int16 = 33
)

// levelNames holds Kafka's name for each level from MinMetadataVersion on.
var levelNames = [MetadataVersion - MinMetadataVersion + 1]string{
	"3.9-IV0", "4.0-IV0", "4.0-IV1", "4.0-IV2", "4.0-IV3", "4.1-IV0", "4.1-IV1", "4.2-IV0", "4.2-IV1", "4.3-IV0",
	"4.4-IV0", "4.4-IV1", "4.4-IV2",
}

// LevelName returns Kafka's name for a supported level of metadata.version, such as "4.3-IV0".
func LevelName(level int16) string { return levelNames[level-MinMetadataVersion] }

// ReleaseLevel returns the highest level of a Kafka release such as "4.0", or 0 if the release is not supported.
func ReleaseLevel(release string) int16 {
	for i, name := range slices.Backward(levelNames[:]) {
		if strings.HasPrefix(name, release+"-") {
			return MinMetadataVersion + int16(i)
		}
	}
	return 0
}

// MetadataVersion returns the finalized level of metadata.version, or 0 before the first records of a cluster.
func (m *MetadataImage) MetadataVersion() int16 { return m.features[MetadataVersionFeature] }

// CheckMetadataVersion returns an error that says what to do if a cluster's level is not supported.
func CheckMetadataVersion(level int16) error {
	switch {
	case level < MinMetadataVersion:
		return fmt.Errorf("the cluster has metadata.version %d, but kserver needs at least %d (%s): "+
			"upgrade all nodes to Kafka 3.9 or later, then run kafka-features.sh upgrade --feature metadata.version=%[2]d",
			level, MinMetadataVersion, LevelName(MinMetadataVersion))
	case level > MetadataVersion:
		return fmt.Errorf("the cluster has metadata.version %d, but this release supports levels up to %d (%s): install a newer kserver",
			level, MetadataVersion, LevelName(MetadataVersion))
	}
	return nil
}

// FormatChanges reports whether the metadata log may hold something at level high that level low does not
// allow. metadata.version cannot be lowered across such a change.
func FormatChanges(low, high int16) bool {
	return slices.ContainsFunc([]int16{EligibleReplicasLevel, CordonedDirsLevel, SubnetACLLevel, UnregisterControllerLevel},
		func(level int16) bool { return low < level && level <= high })
}

// RequiredLevel returns the lowest metadata.version that allows a record as it is encoded, or 0 if every
// supported level does. Kafka's nodes of an older release fail on a record from a higher level.
func RequiredLevel(r Record) int16 {
	switch t, version := r.kind(); {
	case t == typeClearELR, (t == typePartition || t == typePartitionChange) && version >= 2:
		return EligibleReplicasLevel
	case t == typeRegisterBroker && version >= 4, t == typeRegistrationChange && version >= 3:
		return CordonedDirsLevel
	case t == typeUnregisterController:
		return UnregisterControllerLevel
	}
	return 0
}
