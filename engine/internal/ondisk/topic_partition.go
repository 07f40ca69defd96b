package ondisk

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// TopicPartition names one partition of one topic, and so one Log.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// String is Kafka's notation and the name of the partition's directory: topic-partition.
func (tp TopicPartition) String() string {
	return tp.Topic + "-" + strconv.Itoa(int(tp.Partition))
}

// Compare orders partitions by topic, then by number.
func (tp TopicPartition) Compare(o TopicPartition) int {
	return cmp.Or(strings.Compare(tp.Topic, o.Topic), cmp.Compare(tp.Partition, o.Partition))
}

// SortedPartitions lists the keys of a map, in order.
func SortedPartitions[V any](m map[TopicPartition]V) []TopicPartition {
	return slices.SortedFunc(maps.Keys(m), TopicPartition.Compare)
}

// maxTopicLength is the longest topic name Kafka allows, in bytes.
const maxTopicLength = 249

// ParsePartitionDir reads a directory name of the form topic-partition. ok is false for every name that
// is not the directory of a live partition.
func ParsePartitionDir(name string) (tp TopicPartition, ok bool) {
	if strings.HasSuffix(name, DeleteDirSuffix) || strings.HasSuffix(name, FutureDirSuffix) ||
		strings.HasSuffix(name, StrayDirSuffix) {
		return TopicPartition{}, false
	}
	i := strings.LastIndexByte(name, '-')
	if i <= 0 {
		return TopicPartition{}, false
	}
	partition, err := strconv.ParseInt(name[i+1:], 10, 32)
	if err != nil || partition < 0 || name[i+1] == '+' {
		return TopicPartition{}, false
	}
	tp = TopicPartition{Topic: name[:i], Partition: int32(partition)}
	return tp, tp.Validate() == nil && tp.String() == name
}

// Validate rejects names that must not become part of a path. The rules are those of Kafka's Topic class.
func (tp TopicPartition) Validate() error {
	if tp.Partition < 0 {
		return fmt.Errorf("engine: partition %d is negative", tp.Partition)
	}
	if tp.Topic == "" || tp.Topic == "." || tp.Topic == ".." || len(tp.Topic) > maxTopicLength {
		return fmt.Errorf("engine: topic name %q is not allowed", tp.Topic)
	}
	for i := 0; i < len(tp.Topic); i++ {
		c := tp.Topic[i]
		if c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '_' || c == '-' {
			continue
		}
		return fmt.Errorf("engine: topic name %q is not allowed", tp.Topic)
	}
	return nil
}
