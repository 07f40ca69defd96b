package deadletter

import (
	"errors"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol"
)

// destination is a partition of a dead-letter topic.
type destination struct {
	topic     *metadata.Topic
	partition int32
	maxBytes  int  // of a batch
	alone     bool // this broker is the only one in the cluster
}

var (
	errCreate   = &protocol.Error{Code: protocol.UnknownTopicOrPartition}
	errNoLeader = &protocol.Error{Code: protocol.LeaderNotAvailable}
)

// destination returns where the dead letters of a source partition go. Errors: errCreate if the topic
// must be created first, and INVALID_CONFIG if the settings do not allow the topic.
func (w *Writer) destination(s *configs.DeadLetters, source int32) (destination, *protocol.Error) {
	refuse := func(format string, args ...any) (destination, *protocol.Error) {
		return destination{}, protocol.Errorf(protocol.InvalidConfig, format, args...)
	}
	image := w.Image()
	t, exists := image.Topic(s.Topic)
	switch {
	case strings.HasPrefix(s.Topic, "__"):
		return refuse("the name of a dead-letter topic must not begin with __")
	case !strings.HasPrefix(s.Topic, s.Prefix):
		return refuse("the name does not begin with errors.deadletterqueue.topic.name.prefix (%s)", s.Prefix)
	case !exists && s.AutoCreate:
		return destination{}, errCreate
	case !exists:
		return refuse("the topic does not exist, and errors.deadletterqueue.auto.create.topics.enable is false")
	case len(t.Partitions) == 0:
		return destination{}, errNoLeader
	}
	settings := w.TopicSettings(t)
	if !settings.AcceptsDeadLetters {
		return refuse("the topic does not set %s=true", configs.AcceptsDeadLetters)
	}
	if settings.Schemas.Enabled() && image.HasOwnFeatures() {
		return refuse("the topic validates schemas, and a dead letter may have none")
	}
	return destination{
		topic: t, partition: source % int32(len(t.Partitions)),
		maxBytes: min(settings.Log.MaxMessageBytes, settings.Log.SegmentBytes, maxMemory), alone: len(image.Brokers()) == 1,
	}, nil
}

// peerClass is the class of connections to the leaders of dead-letter topics.
const peerClass = "dead-letters"

// produce appends a batch with acks=all, and calls done once with the result. It may block on the disk.
func (w *Writer) produce(to *destination, batch []byte, done func(*protocol.Error)) {
	leader := to.topic.Partitions[to.partition].Leader
	if leader == w.NodeID && to.alone {
		w.appendLocally(to, batch, done)
		return
	}
	node, ok := w.Nodes(leader)
	if !ok {
		done(errNoLeader)
		return
	}
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 13, -1, int32(produceTimeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: to.topic.Name, TopicID: to.topic.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: to.partition, Records: batch}},
	}}
	w.Peers.Send(node, peerClass, req, produceTimeout+5*time.Second, func(resp kmsg.Response, err error) {
		if err != nil {
			done(protocol.Errorf(protocol.NetworkException, "broker %d: %v", leader, err))
			return
		}
		done(produceError(resp.(*kmsg.ProduceResponse)))
	})
}

// produceError returns the error of the only partition in a response, or nil.
func produceError(resp *kmsg.ProduceResponse) *protocol.Error {
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return protocol.Errorf(protocol.UnknownServerError, "the Produce response lacks the partition")
	}
	p := &resp.Topics[0].Partitions[0]
	if p.ErrorCode == 0 {
		return nil
	}
	err := &protocol.Error{Code: protocol.ErrorCode(p.ErrorCode)}
	if p.ErrorMessage != nil {
		err.Message = *p.ErrorMessage
	}
	return err
}

// appendLocally is produce for a partition that this broker leads.
func (w *Writer) appendLocally(to *destination, batch []byte, done appended) {
	p, perr := w.Replicas.Partition(to.topic.Name, to.partition)
	if perr != nil || p.TopicID() != to.topic.ID {
		done(errNoLeader)
		return
	}
	info, err := p.Append(batch, replica.AnyEpoch, true, engine.AppendOptions{Origin: engine.OriginClient})
	if err != nil {
		done.Reached(0, err)
		return
	}
	if already, err := p.WaitAppended(info, true, done, 0); already || err != nil {
		done.Reached(0, err)
	}
}

// appended receives the result of an append.
type appended func(*protocol.Error)

// Reached implements purgatory.Reached.
func (done appended) Reached(_ int32, err error) {
	if err != nil {
		done(replica.KafkaError(err))
		return
	}
	done(nil)
}

// asError returns err as a *protocol.Error. An error of another type becomes a retriable one.
func asError(err error) *protocol.Error {
	if e, ok := errors.AsType[*protocol.Error](err); ok {
		return e
	}
	return protocol.Errorf(protocol.NetworkException, "%v", err)
}
