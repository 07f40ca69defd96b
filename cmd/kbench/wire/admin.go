package wire

import (
	"cmp"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// requestTimeout bounds each of the administrative requests of this file.
const requestTimeout, requestTimeoutMs = 30 * time.Second, 30_000

// partitionsPerRequest limits the partitions that one request creates, because brokers reject many thousands at once.
const partitionsPerRequest = 1000

// CreateTopic creates a topic with the broker's default replication factor. An existing topic is an error (kerr.TopicAlreadyExists).
func (c *Conn) CreateTopic(topic string, partitions int) error {
	return c.CreateTopicWith(topic, partitions, nil)
}

// CreateTopicWith is CreateTopic with settings of the topic, by name.
func (c *Conn) CreateTopicWith(topic string, partitions int, settings map[string]string) error {
	n := min(partitions, partitionsPerRequest)
	t := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: int32(n), ReplicationFactor: -1}
	for name, value := range settings {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	resp, err := c.Do(&kmsg.CreateTopicsRequest{TimeoutMillis: requestTimeoutMs, Topics: []kmsg.CreateTopicsRequestTopic{t}}, requestTimeout)
	if err != nil {
		return err
	}
	created, err := only(resp.(*kmsg.CreateTopicsResponse).Topics)
	if err = cmp.Or(err, errorOf(created.ErrorCode, created.ErrorMessage)); err != nil {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	for n < partitions {
		n = min(n+partitionsPerRequest, partitions)
		more := []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: int32(n)}}
		resp, err := c.Do(&kmsg.CreatePartitionsRequest{TimeoutMillis: requestTimeoutMs, Topics: more}, requestTimeout)
		if err != nil {
			return err
		}
		grown, err := only(resp.(*kmsg.CreatePartitionsResponse).Topics)
		if err = cmp.Or(err, errorOf(grown.ErrorCode, grown.ErrorMessage)); err != nil {
			return fmt.Errorf("grow topic %s: %w", topic, err)
		}
	}
	return nil
}

// only returns the topic of a response to a request for one.
func only[T any](topics []T) (topic T, _ error) {
	if len(topics) != 1 {
		return topic, fmt.Errorf("the response has %d topics, expected 1", len(topics))
	}
	return topics[0], nil
}

// errorOf returns the error of a code, if any, with the broker's message.
func errorOf(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil {
		return fmt.Errorf("%w (%s)", err, *message)
	}
	return err
}

// Leaders returns the address (host:port) of the leader of every partition of topic.
func (c *Conn) Leaders(topic string) (map[int32]string, error) {
	r, err := c.Do(&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}, requestTimeout)
	if err != nil {
		return nil, err
	}
	resp := r.(*kmsg.MetadataResponse)
	t, err := only(resp.Topics)
	if err = cmp.Or(err, kerr.ErrorForCode(t.ErrorCode)); err != nil {
		return nil, fmt.Errorf("metadata of %s: %w", topic, err)
	}
	addrs := make(map[int32]string, len(resp.Brokers))
	for _, b := range resp.Brokers {
		addrs[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	leaders := make(map[int32]string, len(t.Partitions))
	for _, p := range t.Partitions {
		err := kerr.ErrorForCode(p.ErrorCode)
		addr, ok := addrs[p.Leader]
		if err == nil && !ok {
			err = kerr.LeaderNotAvailable
		}
		if err != nil {
			return nil, fmt.Errorf("metadata of %s-%d: %w", topic, p.Partition, err)
		}
		leaders[p.Partition] = addr
	}
	return leaders, nil
}

// Special ListOffsets timestamps.
const (
	EarliestOffset = -2
	LatestOffset   = -1
)

// Offsets returns one offset per partition; at is EarliestOffset, LatestOffset or a time in milliseconds. The
// connection must be to the leader of all of them.
func (c *Conn) Offsets(topic string, partitions []int32, at int64) (map[int32]int64, error) {
	req, t := kmsg.NewPtrListOffsetsRequest(), kmsg.ListOffsetsRequestTopic{Topic: topic}
	for _, id := range partitions {
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: id, Timestamp: at, CurrentLeaderEpoch: -1})
	}
	req.ReplicaID, req.Topics = -1, []kmsg.ListOffsetsRequestTopic{t}
	r, err := c.Do(req, requestTimeout)
	if err != nil {
		return nil, err
	}
	offsets := make(map[int32]int64, len(partitions))
	for _, t := range r.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("offsets of %s-%d: %w", topic, p.Partition, err)
			}
			offsets[p.Partition] = p.Offset
		}
	}
	if len(offsets) != len(partitions) {
		return nil, fmt.Errorf("offsets of %s: asked for %d partitions, got %d", topic, len(partitions), len(offsets))
	}
	return offsets, nil
}
