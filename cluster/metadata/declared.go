package metadata

import (
	"encoding/hex"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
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
	// storeKey is declared by a broker that has an object store: as 2 or more if it checks the store's id, as 3 or more if it also keeps
	// older recovery points, and as 4 if it also keeps deleted records.
	storeKey = "remote.log.storage"
	// tiersAllKey is declared as 1 by a broker with log.remote.storage.enable=true.
	tiersAllKey = "log.remote.storage"
	// backsUpKey is declared as 1 by a broker that has an object store, and no value for log.remote.storage.enable.
	backsUpKey = "backs.up"
	// compactsKey is declared as 1 by a broker that has an object store, and compact in its log.cleanup.policy.
	compactsKey = "log.compacts"
	// registryKey is declared as 1 by a broker that serves the schema registry.
	registryKey = "schema.registry"
	// logEndsKey is declared as 1 by a broker that answers protocol.TagLogEnds, and as 2 if it also reports the losses
	// of replicas that are not leader candidates.
	logEndsKey = "reports.log.ends"
	// inDoubtKey is declared as 1 by the controller, for a broker that has no proof of a clean shutdown.
	inDoubtKey = "in.doubt"
	// writeCachingKey is declared as 1 by a broker that obeys write.caching.
	writeCachingKey = "write.caching"
	// unsyncedKey is declared as 1 by a broker that understands protocol.TagUnsynced and protocol.TagSyncReport.
	unsyncedKey = "takes.unsynced"
	// drainsKey is declared as 1 by a broker that answers protocol.TagHandovers.
	drainsKey = "drains"
	// timeKey is declared as 1 by a broker that sends protocol.TagTime, and declares configs.Broker.SharedSettings.
	timeKey = "sends.time"
	// cutsKey is declared as 1 by a broker that forgets the producers below a mirror's cut.
	cutsKey = "knows.cuts"
	// defaultPrefix is followed by KEY=VALUE, because these values do not fit into a range.
	defaultPrefix = "default."
)

// Declare returns the feature range that declares a config. Values are capped at math.MaxInt16.
func Declare(key string, value int) FeatureRange {
	return FeatureRange{Name: declaredPrefix + key, Max: int16(min(value, math.MaxInt16))}
}

// Declared returns a setting that the broker has declared. Kafka's brokers and early releases declare none.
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
func DeclareStore() FeatureRange { return Declare(storeKey, 4) }

// EndsHistory reports whether the broker has a store, and runs a release that gives up the older recovery points.
func (b *Broker) EndsHistory() bool {
	level, hasStore := b.Declared(storeKey)
	return hasStore && level < 3
}

// DropsDeleted reports whether the broker has a store, and runs a release that keeps deleted records only for recovery points.
func (b *Broker) DropsDeleted() bool {
	level, hasStore := b.Declared(storeKey)
	return hasStore && level < 4
}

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

// DeclareLogEnds returns the feature range that declares that the broker reports its log ends when it is asked.
func DeclareLogEnds() FeatureRange { return Declare(logEndsKey, 2) }

// ReportsLogEnds reports whether the broker has declared that.
func (b *Broker) ReportsLogEnds() bool {
	_, ok := b.Declared(logEndsKey)
	return ok
}

// ReportsAllLosses reports whether the broker's loss report covers all its replicas.
func (b *Broker) ReportsAllLosses() bool {
	level, _ := b.Declared(logEndsKey)
	return level >= 2
}

// DeclareInDoubt returns the feature range with which the controller declares that it compares the broker's logs with
// others before it elects them.
func DeclareInDoubt() FeatureRange { return Declare(inDoubtKey, 1) }

// InDoubt reports whether the controller has declared that.
func (b *Broker) InDoubt() bool {
	_, ok := b.Declared(inDoubtKey)
	return ok
}

// DeclareWriteCaching returns the feature range that declares that the broker obeys write.caching.
func DeclareWriteCaching() FeatureRange { return Declare(writeCachingKey, 1) }

// DeclareLeaderRacks returns the feature range that declares that the broker's release obeys LeaderRacksKey.
func DeclareLeaderRacks() FeatureRange { return Declare(LeaderRacksKey, 1) }

// DeclareUnsynced returns the feature range that declares that the broker's followers may fetch while they sync.
func DeclareUnsynced() FeatureRange { return Declare(unsyncedKey, 1) }

// TakesUnsynced reports whether the broker has declared that.
func (b *Broker) TakesUnsynced() bool {
	_, ok := b.Declared(unsyncedKey)
	return ok
}

// DeclareDrains returns the feature range that declares that the broker drains a partition when it is asked.
func DeclareDrains() FeatureRange { return Declare(drainsKey, 1) }

// Drains reports whether the broker has declared that.
func (b *Broker) Drains() bool {
	_, ok := b.Declared(drainsKey)
	return ok
}

// DeclareTime returns the feature range that declares that the broker's heartbeats have its time.
func DeclareTime() FeatureRange { return Declare(timeKey, 1) }

// SendsTime reports whether the broker has declared that.
func (b *Broker) SendsTime() bool {
	_, ok := b.Declared(timeKey)
	return ok
}

// DeclareCuts returns the feature range that declares that the broker needs no producer reset at a promotion.
func DeclareCuts() FeatureRange { return Declare(cutsKey, 1) }

// KnowsCuts reports whether the broker has declared that.
func (b *Broker) KnowsCuts() bool {
	_, ok := b.Declared(cutsKey)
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

// DeclaresDefaults reports whether the broker's release declares the settings from which topics inherit.
func (b *Broker) DeclaresDefaults() bool {
	f, _ := b.feature(KServerFeature)
	return f.Max >= PolicyLevel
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

// RunsKafka reports whether the broker is Apache Kafka. A kserver broker either supports kserver.version
// or, in the releases before that feature, a single metadata.version, whereas Kafka supports a range.
func (b *Broker) RunsKafka() bool {
	_, own := b.feature(KServerFeature)
	versions, ok := b.feature(MetadataVersionFeature)
	return !own && (!ok || versions.Min < versions.Max)
}

// EarlyRelease reports whether the broker runs an early kserver release that declares no settings.
func (b *Broker) EarlyRelease() bool {
	_, declares := b.Declared(heartbeatKey)
	_, followsQuorum := b.feature(kraftFeature)
	return !declares && followsQuorum && !b.RunsKafka()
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
