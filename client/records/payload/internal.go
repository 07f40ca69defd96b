package payload

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Record decodes the key and the value of a record. It knows the formats of Kafka's internal topics.
func Record(topic string, key, value Input, schemas Schemas) (k, v Shown) {
	if k, v, ok := coordinated(topic, key.Bytes, value.Bytes); ok && value.Size <= len(value.Bytes) {
		return k, v
	}
	key.Key, key.Subject, value.Subject = true, topic+"-key", topic+"-value"
	return Show(key, schemas), Show(value, schemas)
}

// coordinated decodes the records of the group and transaction coordinators.
func coordinated(topic string, key, value []byte) (k, v Shown, ok bool) {
	if len(key) < 2 {
		return k, v, false
	}
	var what string
	var readKey, readValue func([]byte) (any, error)
	switch kind := binary.BigEndian.Uint16(key); {
	case topic == "__consumer_offsets" && kind <= 1:
		what, readKey, readValue = "committed offset", offsetKey, offsetValue
	case topic == "__consumer_offsets" && kind == 2:
		what, readKey, readValue = "group", groupKey, groupValue
	case topic == "__transaction_state" && kind == 0:
		what, readKey, readValue = "transaction", transactionKey, transactionValue
	default:
		return k, v, false
	}
	k = described(what, key, readKey)
	if value == nil {
		return k, Shown{Format: FormatNull, Text: "It is deleted."}, true
	}
	return k, described(what, value, readValue), true
}

// described decodes b with read, and shows the result as JSON.
func described(what string, b []byte, read func([]byte) (any, error)) Shown {
	text, err := safely(func() (string, error) {
		v, err := read(b)
		if err != nil {
			return "", err
		}
		var out bytes.Buffer
		encoder := json.NewEncoder(&out)
		encoder.SetEscapeHTML(false)
		encoder.SetIndent("", "  ")
		err = encoder.Encode(v)
		return string(bytes.TrimSuffix(out.Bytes(), []byte("\n"))), err
	})
	if err != nil {
		s := dump(b)
		s.Problem = fmt.Sprintf("It should be a %s, but cannot be read: %s.", what, err)
		return s
	}
	return Shown{Format: what, Text: text, JSON: true}
}

type partitionOffset struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

func offsetKey(b []byte) (any, error) {
	var key kmsg.OffsetCommitKey
	err := key.ReadFrom(b)
	return partitionOffset{key.Group, key.Topic, key.Partition}, err
}

func offsetValue(b []byte) (any, error) {
	value := kmsg.NewOffsetCommitValue()
	err := value.ReadFrom(b)
	return struct {
		Offset    int64     `json:"offset"`
		Metadata  string    `json:"metadata,omitempty"`
		Committed time.Time `json:"committed"`
	}{value.Offset, value.Metadata, moment(value.CommitTimestamp)}, err
}

func groupKey(b []byte) (any, error) {
	var key kmsg.GroupMetadataKey
	err := key.ReadFrom(b)
	return struct {
		Group string `json:"group"`
	}{key.Group}, err
}

type groupMember struct {
	ID       string   `json:"id"`
	Instance *string  `json:"instance,omitempty"`
	Client   string   `json:"client"`
	Host     string   `json:"host"`
	Topics   []string `json:"topics,omitempty"`
}

func groupValue(b []byte) (any, error) {
	value := kmsg.NewGroupMetadataValue()
	if err := value.ReadFrom(b); err != nil {
		return nil, err
	}
	members := make([]groupMember, len(value.Members))
	for i, m := range value.Members {
		members[i] = groupMember{ID: m.MemberID, Instance: m.InstanceID, Client: m.ClientID, Host: m.ClientHost}
		subscription := kmsg.NewConsumerMemberMetadata()
		if value.ProtocolType == "consumer" && subscription.ReadFrom(m.Subscription) == nil {
			members[i].Topics = subscription.Topics
		}
	}
	return struct {
		Type       string        `json:"type"`
		Generation int32         `json:"generation"`
		Protocol   *string       `json:"protocol"`
		Leader     *string       `json:"leader"`
		Members    []groupMember `json:"members"`
	}{value.ProtocolType, value.Generation, value.Protocol, value.Leader, members}, nil
}

func transactionKey(b []byte) (any, error) {
	var key kmsg.TxnMetadataKey
	err := key.ReadFrom(b)
	return struct {
		ID string `json:"transactional_id"`
	}{key.TransactionalID}, err
}

func transactionValue(b []byte) (any, error) {
	value := kmsg.NewTxnMetadataValue()
	if err := value.ReadFrom(b); err != nil {
		return nil, err
	}
	partitions := make(map[string][]int32)
	for _, topic := range value.Topics {
		partitions[topic.Topic] = topic.Partitions
	}
	return struct {
		State      string             `json:"state"`
		Producer   int64              `json:"producer_id"`
		Epoch      int16              `json:"producer_epoch"`
		Timeout    string             `json:"timeout"`
		Updated    time.Time          `json:"updated"`
		Partitions map[string][]int32 `json:"partitions"`
	}{value.State.String(), value.ProducerID, value.ProducerEpoch, (time.Duration(value.TimeoutMillis) * time.Millisecond).String(), moment(value.LastUpdateTimestamp), partitions}, nil
}

func moment(ms int64) time.Time { return time.UnixMilli(ms).UTC() }
