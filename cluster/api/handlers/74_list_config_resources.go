package handlers

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// ListConfigResources (key 74), versions 0-1.
//
// Lists the brokers, the topics, and the groups and client metrics subscriptions that have configs.
// v0 (ListClientMetricsResources) client metrics subscriptions only · v1 the requested types, or all
// types for an empty list (KIP-1142); an unknown type gets UNSUPPORTED_VERSION.
func handle74ListConfigResources(b *Broker, r *Request) {
	var req kmsg.ListConfigResourcesRequest
	if !r.Decode(&req) {
		return
	}
	supported := []metadata.ResourceType{
		metadata.ResourceGroup, metadata.ResourceClientMetrics, metadata.ResourceBrokerLogger, metadata.ResourceBroker, metadata.ResourceTopic,
	}
	if r.Version == 0 {
		supported = []metadata.ResourceType{metadata.ResourceClientMetrics}
	}
	resp := kmsg.NewPtrListConfigResourcesResponse()
	for _, t := range req.ResourceTypes {
		if !slices.Contains(supported, metadata.ResourceType(t)) {
			resp.ErrorCode = int16(protocol.UnsupportedVersion)
			r.Reply(resp)
			return
		}
	}
	image := b.Image()
	for _, t := range supported {
		if len(req.ResourceTypes) > 0 && !slices.Contains(req.ResourceTypes, int8(t)) {
			continue
		}
		for _, name := range resourceNames(image, t, r.Client.Listener) {
			resp.ConfigResources = append(resp.ConfigResources, kmsg.ListConfigResourcesResponseConfigResource{Name: name, Type: int8(t)})
		}
	}
	r.Reply(resp)
}

// resourceNames lists the resources of a type. Brokers are listed if they are live and have the listener.
func resourceNames(image *metadata.MetadataImage, t metadata.ResourceType, listener string) (names []string) {
	switch t {
	case metadata.ResourceTopic:
		for topic := range image.Topics() {
			names = append(names, topic.Name)
		}
	case metadata.ResourceBroker, metadata.ResourceBrokerLogger:
		for _, n := range aliveBrokers(image, listener) {
			names = append(names, strconv.Itoa(int(n.ID)))
		}
	default:
		names = image.ConfigResources(t)
	}
	return names
}
