package protocol

import "strings"

// MaxTopicNameLength is the largest length of a topic name in bytes.
const MaxTopicNameLength = 249

// The names of Kafka's internal topics (org.apache.kafka.common.internals.Topic).
const (
	ConsumerOffsetsTopic  = "__consumer_offsets"
	TransactionStateTopic = "__transaction_state"
	ShareGroupStateTopic  = "__share_group_state"
	ClusterMetadataTopic  = "__cluster_metadata"
)

// SchemasTopic holds the schema registry. It is not internal: other registries write it as clients.
const SchemasTopic = "_schemas"

const invalidTopicNamePrefix = "Topic name is invalid: "

// IsInternalTopic reports whether name is an internal topic, which clients must not write to.
// ClusterMetadataTopic is not included, because clients do not see it at all.
func IsInternalTopic(name string) bool {
	return name == ConsumerOffsetsTopic || name == TransactionStateTopic || name == ShareGroupStateTopic
}

// ValidateTopicName returns nil if the name is valid. Otherwise it returns an *Error with
// InvalidTopicException and Kafka's message for the first violated rule. A name must not be empty,
// "." or "..", must not be longer than MaxTopicNameLength, and must consist of ASCII letters,
// digits, '.', '_' and '-'.
func ValidateTopicName(name string) error {
	switch {
	case name == "":
		return Errorf(InvalidTopicException, invalidTopicNamePrefix+"the empty string is not allowed")
	case name == "." || name == "..":
		return Errorf(InvalidTopicException, invalidTopicNamePrefix+"'%s' is not allowed", name)
	case javaLength(name) > MaxTopicNameLength:
		return Errorf(InvalidTopicException,
			invalidTopicNamePrefix+"the length of '%s' is longer than the max allowed length %d", name, MaxTopicNameLength)
	}
	for i := range len(name) {
		if c := name[i]; !isAlphanumeric(c) && c != '.' && c != '_' && c != '-' {
			return Errorf(InvalidTopicException, invalidTopicNamePrefix+
				"'%s' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'", name)
		}
	}
	return nil
}

// TopicNamesCollide reports whether two names are equal when '.' is replaced by '_'. Metric names
// use that replacement, so Kafka rejects a topic that collides with an existing topic. Equal names
// collide.
func TopicNamesCollide(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range len(a) {
		if unified(a[i]) != unified(b[i]) {
			return false
		}
	}
	return true
}

// CollisionKey returns a normalized topic name, which is equal for all names that collide. Use it as
// a map key to find collisions.
func CollisionKey(name string) string { return strings.ReplaceAll(name, ".", "_") }

func unified(c byte) byte {
	if c == '.' {
		return '_'
	}
	return c
}

// DefaultMinISR returns min.insync.replicas of a partition with the given number of replicas, if nobody has set it. It never
// requires every replica, so that writes go on while a node restarts.
func DefaultMinISR(replicas int) int {
	if replicas >= 3 {
		return 2
	}
	return 1
}
