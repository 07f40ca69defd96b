// Package policy enforces the settings topic.policy.*, which replace Kafka's policy plug-ins.
//
// The controller plans a client's change as usual, and a [Guard] judges the records of the plan. So no API has rules of
// its own. What the controller does by itself, such as a repair, and a restore never meet a Guard.
//
// A change is judged only by what it changes, so a topic that is older than a rule keeps working. Settings are judged by the
// values in effect on every broker, whether the topic sets or inherits them.
//
// Trimming a log is no change of the metadata, so the partition's leader asks [CheckUnprotected].
package policy

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/internal/retention"
	"kserver/protocol"
	"kserver/protocol/operations"
)

func shared(image *metadata.MetadataImage) map[string]string {
	return image.Configs(metadata.BrokerResource(""))
}

// InUse reports whether the cluster has a setting of the policy.
func InUse(image *metadata.MetadataImage) bool {
	for key := range shared(image) {
		if configs.IsPolicyKey(key) {
			return true
		}
	}
	return false
}

// CheckLevel refuses new broker settings with a policy while a node may run Kafka, which would ignore it.
func CheckLevel(image *metadata.MetadataImage, settings map[string]string) *protocol.Error {
	for key, value := range settings {
		if configs.IsPolicyKey(key) && value != shared(image)[key] {
			return image.CheckOwnFeatures(protocol.InvalidConfig, "A topic policy")
		}
	}
	return nil
}

func patterns(image *metadata.MetadataImage) []string {
	return configs.PolicyValue[[]string](shared(image), configs.PolicyProtected)
}

// Protection returns the pattern that protects a topic, or "".
func Protection(image *metadata.MetadataImage, topic string) string {
	return operations.FirstMatch(patterns(image), topic)
}

// Unprotected returns the sorted topics that lose their protection with these records.
func Unprotected(image *metadata.MetadataImage, records []metadata.Record) (topics []string) {
	for _, r := range records {
		change, ok := r.(*metadata.ConfigRecord)
		if !ok || change.Resource != metadata.BrokerResource("") || change.Name != configs.PolicyProtected {
			continue
		}
		before, after := patterns(image), []string(nil)
		if change.Value != nil {
			after = configs.PolicyValue[[]string](map[string]string{change.Name: *change.Value}, change.Name)
		}
		for t := range image.Topics() {
			if operations.FirstMatch(before, t.Name) != "" && operations.FirstMatch(after, t.Name) == "" {
				topics = append(topics, t.Name)
			}
		}
	}
	slices.Sort(topics)
	return topics
}

// Allows reports whether topics may have a setting.
func Allows(image *metadata.MetadataImage, key, value string) bool {
	r := rulesOf(image)
	return !slices.Contains(r.restricted, key) || r.allowed.Has(key, value)
}

// CheckUnprotected returns an error if a topic is protected. action completes "it cannot", as in "be deleted".
func CheckUnprotected(image *metadata.MetadataImage, topic, action string) *protocol.Error {
	if pattern := Protection(image, topic); pattern != "" {
		return violation("Topic %s matches %s in %s, so it cannot %s.", topic, pattern, configs.PolicyProtected, action)
	}
	return nil
}

func violation(format string, args ...any) *protocol.Error {
	return protocol.Errorf(protocol.PolicyViolation, format, args...)
}

// rules are the policy of one image.
type rules struct {
	image                                 *metadata.MetadataImage
	minFactor, maxPartitions, maxReplicas int
	allowed                               configs.Allowed
	restricted                            []string // the sorted keys of allowed
}

func rulesOf(image *metadata.MetadataImage) rules {
	number := func(key string) int { return int(configs.PolicyValue[int64](shared(image), key)) }
	// The setting has been validated, but a later release may know more topic keys.
	allowed, _ := configs.ParseAllowed(configs.PolicyValue[[]string](shared(image), configs.PolicyAllowedConfigs))
	return rules{
		image: image, minFactor: number(configs.PolicyMinFactor), maxPartitions: number(configs.PolicyMaxPartitions),
		maxReplicas: number(configs.PolicyMaxReplicas), allowed: allowed, restricted: slices.Sorted(maps.Keys(allowed)),
	}
}

// internal reports whether the brokers themselves need a topic. No rule limits it, but a pattern can protect it.
func (r *rules) internal(topic string) bool {
	return protocol.IsInternalTopic(topic) || topic == protocol.SchemasTopic && r.image.ServesSchemaRegistry()
}

func (r *rules) checkFactor(topic string, factor int) *protocol.Error {
	if factor >= r.minFactor {
		return nil
	}
	return violation("The replication factor %d of topic %s is below %s=%d.", factor, topic, configs.PolicyMinFactor, r.minFactor)
}

func (r *rules) checkPartitions(topic string, n int) *protocol.Error {
	if n <= r.maxPartitions {
		return nil
	}
	return violation("The partition count %d of topic %s is above %s=%d.", n, topic, configs.PolicyMaxPartitions, r.maxPartitions)
}

func (r *rules) checkReplicas(broker int32, n int) *protocol.Error {
	if n <= r.maxReplicas {
		return nil
	}
	return violation("The replica count %d of broker %d is above %s=%d.", n, broker, configs.PolicyMaxReplicas, r.maxReplicas)
}

// countReplicas returns the replicas of each broker, without those of internal topics.
func (r *rules) countReplicas() map[int32]int {
	counts := map[int32]int{}
	for t := range r.image.Topics() {
		if r.internal(t.Name) {
			continue
		}
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				counts[id]++
			}
		}
	}
	return counts
}

// values are the settings of a topic on one broker.
type values struct {
	inherited configs.Inherited
	own       map[string]string
	replicas  int // of its first partition
}

func (v values) get(key string) string {
	value := v.inherited.Value(v.own, key)
	if key == minISRKey && value == "" {
		return strconv.Itoa(protocol.DefaultMinISR(v.replicas))
	}
	return value
}

// retention returns what the topic keeps. The uploads of the default backup do not count: they yield to compaction.
func (v values) retention(defaultBackup bool) retention.Limits {
	deciding := make(map[string]string, len(retention.Keys))
	for _, key := range retention.Keys {
		deciding[key] = v.get(key)
	}
	if defaultBackup {
		delete(deciding, retention.Tiered)
	}
	return retention.Of(deciding)
}

func (v values) backup() configs.Protection {
	return configs.ProtectionOf(v.own, strings.Contains(v.inherited[retention.Policy], "compact"))
}

// checkValues judges all restricted settings of a topic.
func (r *rules) checkValues(topic string, v values) (err *protocol.Error) {
	for _, key := range r.restricted {
		err = cmp.Or(err, r.checkValue(topic, v, key))
	}
	return err
}

// checkChangedValues judges a change of the settings of a topic. In an emergency, min.insync.replicas may have any value.
func (r *rules) checkChangedValues(topic string, before, after values, emergency bool) (err *protocol.Error) {
	t, exists := r.image.Topic(topic)
	defaultBackup := exists && r.image.HasDefaultBackup(t)
	if lowered := retention.Lowered(before.retention(defaultBackup), after.retention(defaultBackup)); lowered != retention.All {
		err = CheckUnprotected(r.image, topic, "get less retention: the change would delete "+lowered.Removes())
	}
	if r.endsBackup(before, after) {
		err = cmp.Or(err, CheckUnprotected(r.image, topic, "lose its backup: it must stay compacted, or upload with remote.storage.enable=true"))
	}
	for _, key := range r.restricted {
		if before.get(key) != after.get(key) && !(key == minISRKey && emergency) {
			err = cmp.Or(err, r.checkValue(topic, after, key))
		}
	}
	return err
}

// endsBackup reports whether a change stops the new records of a topic from reaching the bucket. It does not count on
// log.remote.storage.enable: the controller cannot tier every topic.
func (r *rules) endsBackup(before, after values) bool {
	return before.backup() == configs.Protected && after.backup() != configs.Protected &&
		slices.ContainsFunc(r.image.Brokers(), (*metadata.Broker).HasStore)
}

func (r *rules) checkValue(topic string, v values, key string) *protocol.Error {
	value, kind := v.get(key), "setting"
	if r.allowed.Has(key, value) || r.internal(topic) {
		return nil
	}
	if _, own := v.own[key]; !own {
		kind = "default"
	}
	return violation("The %s %s=%.100s of topic %s is outside %s, which allows %.200s.",
		kind, key, value, topic, configs.PolicyAllowedConfigs, r.allowed.Describe(key))
}

// Outside returns a sentence for each rule that a topic or broker does not meet, and for each pattern that protects nothing.
func Outside(image *metadata.MetadataImage) (found []string) {
	note := func(err *protocol.Error) {
		if err != nil {
			found = append(found, err.Message)
		}
	}
	r := rulesOf(image)
	brokers := inheritances(image, image.Configs, image.Configs)
	for t := range image.Topics() {
		if r.internal(t.Name) {
			continue
		}
		note(r.checkPartitions(t.Name, len(t.Partitions)))
		factor := r.minFactor
		for _, p := range t.Partitions {
			factor = min(factor, len(p.Target()))
		}
		note(r.checkFactor(t.Name, factor))
		for _, key := range r.restricted {
			for _, b := range brokers {
				note(r.checkValue(t.Name, values{b.after, t.Configs, t.Partitions[0].Settled()}, key))
			}
		}
	}
	counts := r.countReplicas()
	for _, b := range image.Brokers() {
		note(r.checkReplicas(b.ID, counts[b.ID]))
	}
	topics := slices.Collect(image.Topics())
	for _, pattern := range patterns(image) {
		if !slices.ContainsFunc(topics, func(t *metadata.Topic) bool { return operations.MatchesTopic(pattern, t.Name) }) {
			note(violation("No topic matches %s in %s, where only * is a wildcard.", pattern, configs.PolicyProtected))
		}
	}
	return slices.Compact(found)
}
