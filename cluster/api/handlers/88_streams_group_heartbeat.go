package handlers

import (
	"iter"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// StreamsGroupHeartbeat (key 88), versions 0-1.
//
// A streams group member uses it to join with its topology, to report its tasks, and to leave
// (KIP-1071). The response has the member epoch, the group's status, and the assigned tasks if they
// changed or differ from the reported ones. The broker creates the internal topics that the topology
// needs. While streams.version is 0, the result is UNSUPPORTED_VERSION.
// v1 acceptable recovery lag, the status MISSING_CLIENT_TAGS, and a flag that asks for a topology
// description (KIP-1331), which is never set.
func handle88StreamsGroupHeartbeat(b *Broker, r *Request) {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	if !r.Decode(req) {
		return
	}
	if !b.enabled(r.Key) {
		r.Reply(streamsRefusal(protocol.UnsupportedVersion, nil))
		return
	}
	if req.Topology != nil {
		if why := badTopologyNames(req.Topology); why != "" {
			r.Reply(streamsRefusal(protocol.StreamsInvalidTopology, &why))
			return
		}
	}
	r.Async()
	client := groupClient(r)
	heartbeat := func() {
		b.Groups.StreamsGroupHeartbeat(client, req, func(resp *kmsg.StreamsGroupHeartbeatResponse) { r.Reply(resp) })
	}
	switch admitted := ifAdmitted(r, streamsRefusal, heartbeat); {
	case req.MemberEpoch < 0:
		heartbeat()
	case req.MemberEpoch == 0:
		b.Links.Admit(req.Group, nil, admitted)
	default:
		b.Links.AdmitHeartbeat(req.Group, admitted)
	}
}

func streamsRefusal(code protocol.ErrorCode, message *string) kmsg.Response {
	resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
	resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{}
	resp.ErrorCode, resp.ErrorMessage = int16(code), message
	return resp
}

// badTopologyNames returns an error message if a topology names internal or invalid topics, else "".
func badTopologyNames(t *kmsg.StreamsGroupHeartbeatRequestTopology) string {
	var internal, invalid []string
	check := func(name string) {
		switch {
		case protocol.IsInternalTopic(name):
			internal = append(internal, name)
		case protocol.ValidateTopicName(name) != nil:
			invalid = append(invalid, name)
		}
	}
	for name := range topologyNames(t) {
		check(name)
	}
	switch {
	case len(internal) > 0:
		return "Use of Kafka internal topics " + strings.Join(internal, ",") + " in a Kafka Streams topology is prohibited."
	case len(invalid) > 0:
		return "Topic names " + strings.Join(invalid, ",") + " are not valid topic names."
	}
	return ""
}

// topologyNames returns the topics that a topology names.
func topologyNames(t *kmsg.StreamsGroupHeartbeatRequestTopology) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := range t.Subtopologies {
			s := &t.Subtopologies[i]
			for _, name := range slices.Concat(s.SourceTopics, s.RepartitionSinkTopics) {
				if !yield(name) {
					return
				}
			}
			for _, topic := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
				if !yield(topic.Topic) {
					return
				}
			}
		}
	}
}
