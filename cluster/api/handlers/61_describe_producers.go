package handlers

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/engine/producer"
	"kserver/protocol"
)

// DescribeProducers (key 61), version 0 (KIP-664).
//
// Lists the idempotent and transactional producers in each partition's producer state, sorted by
// producer id, with the start offset of any open transaction.
func handle61DescribeProducers(b *Broker, r *Request) {
	var req kmsg.DescribeProducersRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrDescribeProducersResponse()
	seen := repeats[engine.TopicPartition]{}
	for i := range req.Topics {
		out := kmsg.NewDescribeProducersResponseTopic()
		out.Topic = req.Topics[i].Topic
		topic, topicErr := producersTopic(b, out.Topic)
		for _, index := range req.Topics[i].Partitions {
			result := kmsg.NewDescribeProducersResponseTopicPartition()
			result.Partition = index
			var producers []producer.Info
			err := topicErr
			switch {
			case err != nil && len(out.Topic) > protocol.MaxTopicNameLength:
				topicErr = &protocol.Error{Code: err.Code} // the message contains the topic name, so send it only once
			case err != nil:
			case seen.excess(engine.TopicPartition{Topic: out.Topic, Partition: index}):
				err = errRepeated
			default:
				producers, err = partitionProducers(topic, index)
			}
			result.ErrorCode, result.ErrorMessage = codeAndMessage(err)
			for _, p := range producers {
				result.ActiveProducers = append(result.ActiveProducers, kmsg.DescribeProducersResponseTopicPartitionActiveProducer{
					ProducerID: p.ProducerID, ProducerEpoch: int32(p.ProducerEpoch), LastSequence: p.LastSequence, LastTimestamp: p.LastTimestamp,
					CoordinatorEpoch: p.CoordinatorEpoch, CurrentTxnStartOffset: p.CurrentTxnStartOffset,
				})
			}
			out.Partitions = append(out.Partitions, result)
		}
		resp.Topics = append(resp.Topics, out)
	}
	r.Reply(resp)
}

// producersTopic finds a topic. Its errors have a message, as in Kafka.
func producersTopic(b *Broker, topic string) (*replica.Topic, *protocol.Error) {
	if err := protocol.ValidateTopicName(topic); err != nil {
		return nil, &protocol.Error{Code: protocol.CodeOf(err), Message: *protocol.MessageOf(err)}
	}
	t, err := b.Replicas.Topic(topic)
	if err != nil {
		return nil, &protocol.Error{Code: err.Code, Message: err.Code.Message()}
	}
	return t, nil
}

// partitionProducers returns the producers of one partition. Its errors have no message, as in Kafka.
func partitionProducers(t *replica.Topic, index int32) ([]producer.Info, *protocol.Error) {
	p, err := t.Partition(index)
	if err != nil {
		return nil, &protocol.Error{Code: err.Code}
	}
	producers, err := p.Producers()
	if err != nil {
		return nil, &protocol.Error{Code: err.Code}
	}
	slices.SortFunc(producers, func(a, b producer.Info) int { return cmp.Compare(a.ProducerID, b.ProducerID) })
	return producers, nil
}
