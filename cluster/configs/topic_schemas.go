package configs

import (
	"slices"

	"kserver/protocol"
)

// The topic keys of schema validation. They have the names that Confluent gave them.
const (
	KeySchemaValidation   = "confluent.key.schema.validation"
	ValueSchemaValidation = "confluent.value.schema.validation"
	keyKeyStrategy        = "confluent.key.subject.name.strategy"
	keyValueStrategy      = "confluent.value.subject.name.strategy"
)

// SchemaValidationKeys lists the topic keys of schema validation.
var SchemaValidationKeys = []string{KeySchemaValidation, ValueSchemaValidation, keyKeyStrategy, keyValueStrategy}

// SubjectStrategy says under which subject the schema of a key or a value must be registered.
type SubjectStrategy int8

// The strategies.
const (
	NotValidated    SubjectStrategy = iota
	TopicName                       // TOPIC-key or TOPIC-value
	RecordName                      // the full name of the schema's record
	TopicRecordName                 // TOPIC-RECORD
)

// subjectStrategies holds the class names of the strategies from TopicName on.
var subjectStrategies = []string{
	"io.confluent.kafka.serializers.subject.TopicNameStrategy",
	"io.confluent.kafka.serializers.subject.RecordNameStrategy",
	"io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
}

// SchemaValidation is a topic's schema validation. The zero value validates nothing.
type SchemaValidation struct{ Key, Value SubjectStrategy }

// Enabled reports whether keys or values are validated.
func (v SchemaValidation) Enabled() bool { return v != SchemaValidation{} }

func schemaValidation(v topicValues) SchemaValidation {
	strategy := func(enable, name string) SubjectStrategy {
		if !v.boolean(enable) {
			return NotValidated
		}
		return TopicName + SubjectStrategy(slices.Index(subjectStrategies, v.text(name)))
	}
	return SchemaValidation{strategy(KeySchemaValidation, keyKeyStrategy), strategy(ValueSchemaValidation, keyValueStrategy)}
}

// ValidatesSchemas reports whether a topic's overrides enable schema validation. The keys have no broker defaults.
func ValidatesSchemas(overrides map[string]string) bool {
	return isTrue(overrides[KeySchemaValidation]) || isTrue(overrides[ValueSchemaValidation])
}

// OnlyCompacts reports whether a topic's overrides set cleanup.policy=compact, so that no broker default can
// add retention.
func OnlyCompacts(overrides map[string]string) bool {
	policies := splitList(overrides[keyCleanupPolicy])
	return len(policies) > 0 && !slices.ContainsFunc(policies, func(policy string) bool { return policy != "compact" })
}

// SchemasTopic is replicated like the offsets topic. It is not in InternalTopics, because it may belong to another registry.
var SchemasTopic = InternalTopic{Name: protocol.SchemasTopic, FactorKey: "offsets.topic.replication.factor"}

// SchemasDurability returns the overrides that protect _schemas from the broker's defaults: a lost record would free its schema id.
func SchemasDurability() map[string]string {
	return map[string]string{keyCleanupPolicy: "compact", "unclean.leader.election.enable": "false", "flush.messages": "1"}
}
