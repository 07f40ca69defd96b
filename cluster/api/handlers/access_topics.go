package handlers

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/security/acl"
)

// Topic authorization. A topic that the client may not describe gets the same error whether or not it
// exists.

const refusedTopic = protocol.TopicAuthorizationFailed

var errRefusedTopic = protocol.Errorf(refusedTopic, "%s", refusedTopic.Message())

func (r *Request) mayTopic(op acl.Operation, name string) bool { return r.may(op, acl.Topic, name) }

// mayAllTopics reports whether the client may describe all the topics. It checks each one, so that
// every denial is audited.
func (r *Request) mayAllTopics(names []string) bool {
	all := true
	for _, name := range names {
		all = r.mayTopic(acl.Describe, name) && all
	}
	return all
}

// checkListOffsets allows followers to query any topic, which they must do when they fall below the
// leader's log start offset.
func checkListOffsets(r *Request, req *kmsg.ListOffsetsRequest) kmsg.Response {
	if req.ReplicaID >= 0 && r.maySee(acl.ClusterAction, acl.Cluster, acl.ClusterName) {
		return nil
	}
	return responseIfEmpty(req, removeDenied(r, req, &req.Topics, refusedTopic, func(t *kmsg.ListOffsetsRequestTopic) bool {
		return r.mayTopic(acl.Describe, t.Topic)
	}))
}

func checkDeleteRecords(r *Request, req *kmsg.DeleteRecordsRequest) kmsg.Response {
	return responseIfEmpty(req, removeDenied(r, req, &req.Topics, refusedTopic, func(t *kmsg.DeleteRecordsRequestTopic) bool {
		return r.mayTopic(acl.Delete, t.Topic)
	}))
}

// checkOffsetForLeaderEpoch lets brokers ask about all topics.
func checkOffsetForLeaderEpoch(r *Request, req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
	if r.maySee(acl.ClusterAction, acl.Cluster, acl.ClusterName) {
		return nil
	}
	return responseIfEmpty(req, removeDenied(r, req, &req.Topics, refusedTopic, func(t *kmsg.OffsetForLeaderEpochRequestTopic) bool {
		return r.mayTopic(acl.Describe, t.Topic)
	}))
}

func checkDescribeProducers(r *Request, req *kmsg.DescribeProducersRequest) kmsg.Response {
	return responseIfEmpty(req, removeDenied(r, req, &req.Topics, refusedTopic, func(t *kmsg.DescribeProducersRequestTopic) bool {
		return r.mayTopic(acl.Read, t.Topic)
	}))
}

// Kafka reports these errors for an entry whether or not it is authorized.
var (
	errDuplicateName = protocol.Errorf(protocol.InvalidRequest, "Duplicate topic name.")
	errDuplicateID   = protocol.Errorf(protocol.InvalidRequest, "Duplicate topic id.")
	errNoNameNorID   = protocol.Errorf(protocol.InvalidRequest, "Neither topic name nor id were specified.")
	errNameAndID     = protocol.Errorf(protocol.InvalidRequest, "You may not specify both topic name and topic id.")
	errMetadataTopic = protocol.Errorf(protocol.InvalidRequest,
		"Creation of internal topic %s is prohibited.", protocol.ClusterMetadataTopic)
)

// withoutRefusedRepeats removes unauthorized entries that repeat an earlier key, because Kafka
// returns one result for a duplicate topic. It returns how often each key occurred.
func withoutRefusedRepeats[T any, K comparable](list *[]T, key func(*T) K, authorized func(*T) bool) map[K]int {
	times := make(map[K]int, len(*list))
	*list = slices.DeleteFunc(*list, func(e T) bool {
		k := key(&e)
		times[k]++
		return times[k] > 1 && !authorized(&e)
	})
	return times
}

// checkCreateTopics also hides the configs of new topics from a client without DescribeConfigs. A
// broker that creates topics at the controller needs only ClusterAction, since that permission
// already lets it forward a request as any principal.
func checkCreateTopics(r *Request, req *kmsg.CreateTopicsRequest) kmsg.Response {
	type entry = kmsg.CreateTopicsRequestTopic
	type result = kmsg.CreateTopicsResponseTopic
	r.editResponse(func(resp kmsg.Response) {
		topics := resp.(*kmsg.CreateTopicsResponse).Topics
		for i := range topics {
			if t := &topics[i]; t.ErrorCode == 0 && r.Version >= 5 && !r.maySee(acl.DescribeConfigs, acl.Topic, t.Topic) {
				t.ConfigErrorCode, t.NumPartitions, t.ReplicationFactor = int16(refusedTopic), -1, -1
				t.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
			}
		}
	})
	if r.Client.From == Controllers && r.enclosed == nil && r.maySee(acl.ClusterAction, acl.Cluster, acl.ClusterName) {
		return nil
	}
	authorized := func(t *entry) bool { return r.mayCreateTopic(t.Topic) }
	times := withoutRefusedRepeats(&req.Topics, func(t *entry) string { return t.Topic }, authorized)
	results := func(resp *kmsg.CreateTopicsResponse) *[]result { return &resp.Topics }
	return responseIfEmpty(req, filterEntries(r, &req.Topics, results, func(t *entry) *result {
		if authorized(t) {
			return nil
		}
		err := protocol.Errorf(refusedTopic, "Authorization failed.")
		if times[t.Topic] > 1 {
			err = errDuplicateName
		} else if t.Topic == protocol.ClusterMetadataTopic {
			err = errMetadataTopic
		}
		out := kmsg.NewCreateTopicsResponseTopic()
		out.Topic, out.ErrorCode, out.ErrorMessage = t.Topic, int16(err.Code), &err.Message
		out.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
		return &out
	}))
}

func checkCreatePartitions(r *Request, req *kmsg.CreatePartitionsRequest) kmsg.Response {
	type entry = kmsg.CreatePartitionsRequestTopic
	type result = kmsg.CreatePartitionsResponseTopic
	authorized := func(t *entry) bool { return r.mayTopic(acl.Alter, t.Topic) }
	times := withoutRefusedRepeats(&req.Topics, func(t *entry) string { return t.Topic }, authorized)
	results := func(resp *kmsg.CreatePartitionsResponse) *[]result { return &resp.Topics }
	return responseIfEmpty(req, filterEntries(r, &req.Topics, results, func(t *entry) *result {
		if authorized(t) {
			return nil
		}
		err := errRefusedTopic
		if times[t.Topic] > 1 {
			err = errDuplicateName
		}
		return &result{Topic: t.Topic, ErrorCode: int16(err.Code), ErrorMessage: &err.Message}
	}))
}

// deletion is the map key for an entry of DeleteTopics.
type deletion struct {
	name  string
	named bool
	id    [16]byte
}

func deletionOf(t *kmsg.DeleteTopicsRequestTopic) deletion {
	if t.Topic == nil {
		return deletion{id: t.TopicID}
	}
	return deletion{name: *t.Topic, named: true, id: t.TopicID}
}

func (d deletion) hasID() bool { return d.id != [16]byte{} }

// checkDeleteTopics allows an entry if it names exactly one topic and the client may delete that
// topic.
func checkDeleteTopics(r *Request, req *kmsg.DeleteTopicsRequest) kmsg.Response {
	type entry = kmsg.DeleteTopicsRequestTopic
	type result = kmsg.DeleteTopicsResponseTopic
	switch disabled := !r.access.broker.Configs.Topics.Delete; {
	case disabled && r.Version < 3:
		return Refusal(req, protocol.InvalidRequest)
	case disabled:
		return Refusal(req, protocol.TopicDeletionDisabled)
	case r.maySee(acl.Delete, acl.Cluster, acl.ClusterName):
		return nil
	}
	authorized := func(t *entry) bool {
		d := deletionOf(t)
		if d.named {
			return !d.hasID() && r.mayTopic(acl.Delete, d.name)
		}
		return r.checkTopicID(acl.Delete, d.id) == nil
	}
	topics := deletedTopics(req)
	times := withoutRefusedRepeats(&topics, deletionOf, authorized)
	results := func(resp *kmsg.DeleteTopicsResponse) *[]result { return &resp.Topics }
	left := filterEntries(r, &topics, results, func(t *entry) *result {
		if authorized(t) {
			return nil
		}
		name, err := r.whyNotDeleted(deletionOf(t), times[deletionOf(t)] > 1)
		return &result{Topic: name, TopicID: t.TopicID, ErrorCode: int16(err.Code), ErrorMessage: &err.Message}
	})
	req.TopicNames, req.Topics = nil, topics
	return responseIfEmpty(req, left)
}

// whyNotDeleted returns the error of a denied entry, and the topic name to report with it. Only a
// client that may describe a topic learns its name, or that there is no such topic.
func (r *Request) whyNotDeleted(d deletion, repeated bool) (*string, *protocol.Error) {
	image := r.access.broker.Image()
	if d.named {
		switch _, exists := image.Topic(d.name); {
		case d.hasID():
			return &d.name, errNameAndID
		case repeated:
			return &d.name, errDuplicateName
		case !exists && r.maySee(acl.Describe, acl.Topic, d.name):
			return &d.name, protocol.Errorf(protocol.UnknownTopicOrPartition, "%s", protocol.UnknownTopicOrPartition.Message())
		}
		return &d.name, errRefusedTopic
	}
	switch t, exists := image.TopicByID(d.id); {
	case !d.hasID():
		return nil, errNoNameNorID
	case repeated:
		return nil, errDuplicateID
	case !exists:
		return nil, errUnknownTopicID
	case r.maySee(acl.Describe, acl.Topic, t.Name):
		return &t.Name, errRefusedTopic
	}
	return nil, errRefusedTopic
}
