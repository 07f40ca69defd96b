package group

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// errSubscription means that a consumer's metadata does not start with a valid
// ConsumerProtocolSubscription.
var errSubscription = errors.New("group: malformed consumer subscription")

// readSubscriptions computes the group's subscribed topics from the members' metadata for the
// selected protocol. The result is known only for consumers whose metadata can be parsed. An empty
// group of consumers subscribes to nothing.
func (g *classicGroup) readSubscriptions() {
	g.subscribed, g.subscribedKnown = nil, false
	if g.protocolType != consumerProtocol {
		return
	}
	topics := make(map[string]struct{})
	for _, m := range g.order {
		if err := addSubscribedTopics(topics, m.metadata(g.protocol)); err != nil {
			return
		}
	}
	g.subscribed, g.subscribedKnown = topics, true
}

// subscribes reports whether members use the topic's offsets. If the subscriptions are unknown, it
// returns true for consumers and false for other protocol types.
func (g *classicGroup) subscribes(topic string) bool {
	if g.subscribedKnown {
		_, ok := g.subscribed[topic]
		return ok
	}
	return g.protocolType == consumerProtocol
}

// addSubscribedTopics reads the part that all versions of a consumer's
// subscription share: int16 version, then an array of topic names.
func addSubscribedTopics(topics map[string]struct{}, b []byte) error {
	if len(b) < 6 {
		return errSubscription
	}
	n := int32(binary.BigEndian.Uint32(b[2:]))
	b = b[6:]
	if n < 0 || int64(n) > int64(len(b)/2) { // a name takes two bytes at least
		return errSubscription
	}
	for range n {
		if len(b) < 2 {
			return errSubscription
		}
		size := int(int16(binary.BigEndian.Uint16(b)))
		if size < 0 || size > len(b)-2 {
			return errSubscription
		}
		topics[string(b[2:2+size])] = struct{}{}
		b = b[2+size:]
	}
	return nil
}

// Subscription returns the topics that a join names, or none if they are unknown. consumes is false for other protocol types.
func Subscription(req *kmsg.JoinGroupRequest) (topics []string, consumes bool) {
	if req.ProtocolType == consumerProtocol && len(req.Protocols) > 0 {
		topics, _ = SubscribedTopics(req.Protocols[0].Metadata) // none if it is malformed
	}
	return topics, req.ProtocolType == consumerProtocol
}

// SubscribedTopics returns the sorted topics in the metadata of a classic consumer.
func SubscribedTopics(metadata []byte) ([]string, error) {
	topics := make(map[string]struct{})
	if err := addSubscribedTopics(topics, metadata); err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(topics)), nil
}
