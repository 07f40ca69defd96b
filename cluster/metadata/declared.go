package metadata

import (
	"encoding/hex"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"kserver/protocol"
)

// A broker declares in its registration the configs that the controller needs to know. Each config is
// encoded as a feature range from 0 to its value, named after its key. Every controller, including
// Kafka's, accepts and stores such a range, so a new active controller knows the value before the
// broker contacts it.

const (
	declaredPrefix = "kserver."
	// heartbeatKey is declared in units of heartbeatUnit, rounded up.
	heartbeatKey  = "broker.heartbeat.interval"
	heartbeatUnit = 100 * time.Millisecond
	// storeKey is declared as storeLevel by a broker that has an object store. Stored registrations may have lower levels.
	storeKey   = "remote.log.storage"
	storeLevel = 4
	// tiersAllKey is declared as 1 by a broker with log.remote.storage.enable=true.
	tiersAllKey = "log.remote.storage"
	// backsUpKey is declared as 1 by a broker that has an object store, and no value for log.remote.storage.enable.
	backsUpKey = "backs.up"
	// compactsKey is declared as 1 by a broker that has an object store, and compact in its log.cleanup.policy.
	compactsKey = "log.compacts"
	// cachesKey is declared as 1 by a broker whose file lets it acknowledge records before they are synced.
	cachesKey = "log.caches"
	// keepsOffsetsKey is declared as 1 by a broker that keeps offsets while they can be used.
	keepsOffsetsKey = "keeps.offsets"
	// registryKey is declared as 1 by a broker that serves the schema registry.
	registryKey = "schema.registry"
	// inDoubtKey is declared as 1 by the controller, for a broker that has no proof of a clean shutdown.
	inDoubtKey = "in.doubt"
	// reportsLossesKey is declared as 1 by the controller, for a broker whose disks are known to be from its last run.
	reportsLossesKey = "reports.losses"
	// forwardsKey is declared as 1 by 0.9.0, which states no release. Its nodes let a link forward only if all brokers declare it.
	forwardsKey = "link.forwards"
	// releasePrefix is followed by the broker's release.
	releasePrefix = "release="
	// defaultPrefix is followed by KEY=VALUE, because these values do not fit into a range.
	defaultPrefix = "default."
)

// Declare returns the feature range that declares a config. Values are capped at math.MaxInt16.
func Declare(key string, value int) FeatureRange {
	return FeatureRange{Name: declaredPrefix + key, Max: int16(min(value, math.MaxInt16))}
}

// Declared returns a setting that the broker has declared. Kafka's brokers declare none.
func (b *Broker) Declared(key string) (value int, ok bool) {
	f, ok := b.feature(declaredPrefix + key)
	return int(f.Max), ok && f.Max > 0
}

// DeclaredMinISR returns the broker's min.insync.replicas, as Partition.MinISR takes it. A broker that declares none has Kafka's default.
func (b *Broker) DeclaredMinISR() int {
	if f, ok := b.feature(declaredPrefix + "min.insync.replicas"); ok {
		return int(f.Max)
	}
	return 1
}

// DeclareRelease returns the feature ranges that state a broker's release. What follows from the release needs no flag of its own.
func DeclareRelease(release string) []FeatureRange {
	return []FeatureRange{Declare(releasePrefix+release, 1), Declare(forwardsKey, 1)}
}

// Release returns the release that the broker has stated, or "" if it runs Kafka, or 0.9.0 or earlier.
func (b *Broker) Release() string {
	for _, f := range b.Features {
		if release, ok := strings.CutPrefix(f.Name, declaredPrefix+releasePrefix); ok {
			return release
		}
	}
	return ""
}

// RunsOldRelease reports whether protocol.ErrOldNode applies to the release with which the broker has registered.
func (b *Broker) RunsOldRelease() bool {
	if release := b.Release(); release != "" {
		return protocol.IsOldRelease(release)
	}
	_, forwards := b.Declared(forwardsKey)
	return !forwards && !b.RunsKafka()
}

// DeclareHeartbeat returns the feature range that declares broker.heartbeat.interval.ms.
func DeclareHeartbeat(interval time.Duration) FeatureRange {
	return Declare(heartbeatKey, int((interval+heartbeatUnit-1)/heartbeatUnit))
}

// DeclaredHeartbeat returns the longest time between two heartbeats, if the broker has declared it.
func (b *Broker) DeclaredHeartbeat() (interval time.Duration, ok bool) {
	units, ok := b.Declared(heartbeatKey)
	if units == math.MaxInt16 {
		return math.MaxInt32 * time.Millisecond, true // the largest value of the setting
	}
	return time.Duration(units) * heartbeatUnit, ok
}

// DeclareStore returns the feature range that declares that remote.log.storage.url is set.
func DeclareStore() FeatureRange { return Declare(storeKey, storeLevel) }

// HasStore reports whether the broker has declared an object store.
func (b *Broker) HasStore() bool {
	_, ok := b.Declared(storeKey)
	return ok
}

// DeclareTiersAllTopics returns the feature range that declares log.remote.storage.enable.
func DeclareTiersAllTopics() FeatureRange { return Declare(tiersAllKey, 1) }

// TiersAllTopics reports whether the broker has declared that.
func (b *Broker) TiersAllTopics() bool {
	_, ok := b.Declared(tiersAllKey)
	return ok
}

// DeclareDefaultBackup returns the feature range that declares that the broker backs up new topics by default.
func DeclareDefaultBackup() FeatureRange { return Declare(backsUpKey, 1) }

// BacksUpByDefault reports whether the broker has declared that.
func (b *Broker) BacksUpByDefault() bool {
	_, ok := b.Declared(backsUpKey)
	return ok
}

// DeclareCompactsByDefault returns the feature range that declares that log.cleanup.policy has compact.
func DeclareCompactsByDefault() FeatureRange { return Declare(compactsKey, 1) }

// CompactsByDefault reports whether the broker has declared that.
func (b *Broker) CompactsByDefault() bool {
	_, ok := b.Declared(compactsKey)
	return ok
}

// DeclareCachesByDefault returns the feature range that declares cachesKey.
func DeclareCachesByDefault() FeatureRange { return Declare(cachesKey, 1) }

// CachesByDefault reports whether the broker has declared that.
func (b *Broker) CachesByDefault() bool {
	_, ok := b.Declared(cachesKey)
	return ok
}

// DeclareKeepsOffsets returns the feature range that declares keepsOffsetsKey.
func DeclareKeepsOffsets() FeatureRange { return Declare(keepsOffsetsKey, 1) }

// KeepsOffsets reports whether the broker has declared that.
func (b *Broker) KeepsOffsets() bool {
	_, ok := b.Declared(keepsOffsetsKey)
	return ok
}

// DeclareInDoubt returns the feature range with which the controller declares that it compares the broker's logs with
// others before it elects them.
func DeclareInDoubt() FeatureRange { return Declare(inDoubtKey, 1) }

// InDoubt reports whether the controller has declared that.
func (b *Broker) InDoubt() bool {
	_, ok := b.Declared(inDoubtKey)
	return ok
}

// DeclareReportsLosses returns the feature range with which the controller declares reportsLossesKey.
func DeclareReportsLosses() FeatureRange { return Declare(reportsLossesKey, 1) }

// ReportsLosses reports whether the controller has declared that.
func (b *Broker) ReportsLosses() bool {
	_, ok := b.Declared(reportsLossesKey)
	return ok
}

// DeclareDefaults returns the feature ranges that declare static settings: those from which topics inherit, and those that all
// brokers should share.
func DeclareDefaults(settings map[string]string) (declared []FeatureRange) {
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		declared = append(declared, Declare(defaultPrefix+key+"="+settings[key], 1))
	}
	return declared
}

// DeclaresDefaults reports whether the registration has the settings from which topics inherit. Kafka's lack them, and so may
// a stored one of a broker that has not started since an upgrade.
func (b *Broker) DeclaresDefaults() bool {
	f, _ := b.feature(KServerFeature)
	return f.Max >= KServerLevel
}

// DeclaredDefaults returns the settings of DeclareDefaults.
func (b *Broker) DeclaredDefaults() map[string]string {
	settings := map[string]string{}
	for _, f := range b.Features {
		if setting, ok := strings.CutPrefix(f.Name, declaredPrefix+defaultPrefix); ok {
			key, value, _ := strings.Cut(setting, "=")
			settings[key] = value
		}
	}
	return settings
}

// DeclareSchemaRegistry returns the feature range that declares that schema.registry.listeners is set.
func DeclareSchemaRegistry() FeatureRange { return Declare(registryKey, 1) }

// ServesSchemaRegistry reports whether any registered broker has declared the schema registry. The topic
// _schemas then belongs to kserver, and not to another registry.
func (m *MetadataImage) ServesSchemaRegistry() bool {
	for _, b := range m.Brokers() {
		if _, ok := b.Declared(registryKey); ok {
			return true
		}
	}
	return false
}

// RunsKafka reports whether the broker is Apache Kafka. A kserver broker supports kserver.version
// or, in a stored registration from before that feature, a single metadata.version, whereas Kafka supports a range.
func (b *Broker) RunsKafka() bool {
	_, own := b.feature(KServerFeature)
	versions, ok := b.feature(MetadataVersionFeature)
	return !own && (!ok || versions.Min < versions.Max)
}

// KafkaBroker returns a registered broker that runs Apache Kafka, if there is one.
func (m *MetadataImage) KafkaBroker() (id int32, found bool) {
	for _, b := range m.Brokers() {
		if b.RunsKafka() {
			return b.ID, true
		}
	}
	return 0, false
}

func (b *Broker) feature(name string) (FeatureRange, bool) { return FindFeature(b.Features, name) }

// sealingKeyPrefix is followed by the public key of configs.Seal, in hex.
const sealingKeyPrefix = "sealing.key="

// DeclareSealingKey returns the feature range that declares the key with which the broker's secrets are to be sealed.
func DeclareSealingKey(key *[32]byte) FeatureRange {
	return Declare(sealingKeyPrefix+hex.EncodeToString(key[:]), 1)
}

// SealingKey returns that key, or nil.
func (b *Broker) SealingKey() *[32]byte {
	for _, f := range b.Features {
		text, found := strings.CutPrefix(f.Name, declaredPrefix+sealingKeyPrefix)
		if key, err := hex.DecodeString(text); found && err == nil && len(key) == 32 {
			return (*[32]byte)(key)
		}
	}
	return nil
}
