package configs

import (
	"fmt"
	"slices"
	"strings"

	"kserver/protocol"
)

const (
	keyRemoteStorage       = "remote.storage.enable"
	keyLocalRetentionMs    = "local.retention.ms"
	keyLocalRetentionBytes = "local.retention.bytes"
	keyCopyDisable         = "remote.log.copy.disable"
	keyDeleteOnDisable     = "remote.log.delete.on.disable"

	// sameAsTotal is the local retention that stands for retention.ms or retention.bytes.
	sameAsTotal = -2
)

// ErrTieringDisabled is Kafka's error for a tiered topic in a cluster without a store.
var ErrTieringDisabled = protocol.Errorf(protocol.InvalidConfig,
	"Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.")

// Tiered reports whether a topic's overrides enable tiered storage. The key has no broker default.
func Tiered(overrides map[string]string) bool { return isTrue(overrides[keyRemoteStorage]) }

// DeletesOnDisable reports whether a topic's overrides consent to the loss of the records that only the store has.
func DeletesOnDisable(overrides map[string]string) bool { return isTrue(overrides[keyDeleteOnDisable]) }

// Protection says whether the new records of a topic reach the bucket of a cluster that has one.
type Protection int

// The values of Protection.
const (
	Protected   Protection = iota // the topic is tiered or compacted
	Unprotected                   // its settings say nothing about tiering
	Declined                      // its settings switch tiering or uploads off
)

// Compacts reports whether a topic with these overrides is compacted. byDefault says whether the brokers' log.cleanup.policy has compact.
func Compacts(overrides map[string]string, byDefault bool) bool {
	if policy, own := overrides[keyCleanupPolicy]; own {
		return strings.Contains(policy, "compact")
	}
	return byDefault
}

// ProtectionOf judges a topic's overrides. compactsByDefault is as for Compacts.
func ProtectionOf(overrides map[string]string, compactsByDefault bool) Protection {
	switch _, decided := overrides[keyRemoteStorage]; {
	case Tiered(overrides) && isTrue(overrides[keyCopyDisable]):
		return Declined
	case Tiered(overrides) || Compacts(overrides, compactsByDefault):
		return Protected
	case decided:
		return Declined
	}
	return Unprotected
}

func isTrue(text string) bool { return strings.EqualFold(trim(text), "true") }

// retentionKeys names the keys that limit a tiered topic in one unit.
type retentionKeys struct{ total, local, copyLag string }

var retentionUnits = []retentionKeys{
	{keyRetentionBytes, keyLocalRetentionBytes, "remote.copy.lag.bytes"},
	{keyRetentionMs, keyLocalRetentionMs, "remote.copy.lag.ms"},
}

// ValidateTiering applies Kafka's rules for tiered topics (LogConfig.validate) to a change of a topic's overrides,
// with the defaults of b. before is nil for a new topic. Whether the brokers have a store is for the controller
// to check. The error is a *protocol.Error of code INVALID_CONFIG with Kafka's message.
func ValidateTiering(b *Broker, before, after map[string]string) error {
	if !Tiered(after) {
		if Tiered(before) && !DeletesOnDisable(after) {
			return protocol.Errorf(protocol.InvalidConfig, "It is invalid to disable remote storage without deleting remote data. "+
				"If you want to keep the remote data and turn to read only, please set `%[1]s=true,%[2]s=true`. "+
				"If you want to disable remote storage and delete all remote data, please set `%[1]s=false,%[3]s=true`.",
				keyRemoteStorage, keyCopyDisable, keyDeleteOnDisable)
		}
		return nil
	}
	values, err := b.topicValues(after)
	if err != nil {
		return err
	}
	if slices.Contains(values[keyCleanupPolicy].parsed.([]string), "compact") {
		return protocol.Errorf(protocol.InvalidConfig,
			"Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.")
	}
	for _, check := range []func(retentionKeys, topicValues) string{checkLocalRetention, checkCopyLag, checkCopyDisabled} {
		for _, keys := range retentionUnits {
			if message := check(keys, values); message != "" {
				return protocol.Errorf(protocol.InvalidConfig, "%s", message)
			}
		}
	}
	return nil
}

func checkLocalRetention(k retentionKeys, v topicValues) string {
	switch total, local := v.long(k.total), v.long(k.local); {
	case total < 0 || local == sameAsTotal:
	case local == -1:
		return invalidValue(k.local, "-1", fmt.Sprintf("Value must not be -1 as %s value is set as %d.", k.total, total))
	case local > total:
		return invalidValue(k.local, fmt.Sprint(local), fmt.Sprintf("Value must not be more than %s property value: %d", k.total, total))
	}
	return ""
}

func checkCopyLag(k retentionKeys, v topicValues) string {
	if lag, local := v.long(k.copyLag), v.localRetention(k.total, k.local); local >= 0 && lag > local {
		return invalidValue(k.copyLag, fmt.Sprint(lag), fmt.Sprintf("Value must not exceed %s (effective value: %d)", k.local, local))
	}
	return ""
}

func checkCopyDisabled(k retentionKeys, v topicValues) string {
	if local := v.long(k.local); v.boolean(keyCopyDisable) && local != sameAsTotal && local != v.long(k.total) {
		return fmt.Sprintf("When `%s` is set to true, the `%s` and `%s` must be set to the identical value "+
			"because there will be no more logs copied to the remote storage.", keyCopyDisable, k.local, k.total)
	}
	return ""
}

// localRetention returns the effective local retention, or -1 for no limit. It is never above the total, which
// a later change of the broker's defaults could otherwise cause.
func (v topicValues) localRetention(totalKey, localKey string) int64 {
	total, local := max(-1, v.long(totalKey)), v.long(localKey)
	if local == sameAsTotal || total >= 0 && (local < 0 || local > total) {
		return total
	}
	return local
}
