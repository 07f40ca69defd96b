package handlers

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/control/controller"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// alterTimeout is the timeout for controller changes whose requests have none (Kafka's request.timeout.ms).
const alterTimeout = 30 * time.Second

// alteredResource is one resource of an AlterConfigs or IncrementalAlterConfigs request, with its
// result in err.
type alteredResource struct {
	kind    int8
	name    string
	entries []alteredEntry
	// replace resets the configs that entries do not name.
	replace bool
	err     *protocol.Error
}

// alteredEntry is one setting of an AlterConfigs or IncrementalAlterConfigs request.
type alteredEntry struct {
	name  string
	op    int8
	value *string
}

// anyBroker is used in place of a broker id when a request may name any broker.
const anyBroker int32 = -1

// targetBrokerID returns the broker whose configs a request may change: the broker that received it from
// the client. It returns anyBroker for a request sent directly to a controller, and for one forwarded
// by a Kafka broker, which does this check itself.
func targetBrokerID(b *Broker, r *Request) int32 {
	switch {
	case r.enclosed != nil:
		return r.forwarder
	case r.Client.From == Controllers:
		return anyBroker
	}
	return b.Configs.NodeID
}

// alterConfigs validates the resources of a request and changes the valid ones. It calls respond once,
// after setting each resource's err.
func alterConfigs(b *Broker, r *Request, resources []alteredResource, validateOnly bool, respond func()) {
	nodeID, times := targetBrokerID(b, r), count(resources, (*alteredResource).resource)
	var alterations []controller.ConfigAlteration
	var owners []*alteredResource
	for i := range resources {
		one := &resources[i]
		if one.err = one.check(nodeID, times); one.err != nil {
			continue
		}
		if metadata.ResourceType(one.kind) == metadata.ResourceBrokerLogger {
			one.err = r.alterLoggers(b, one, validateOnly)
		} else if one.err = one.checkLocally(b); one.err == nil {
			alterations, owners = append(alterations, one.alteration()), append(owners, one)
		}
	}
	if len(alterations) == 0 {
		respond()
		return
	}
	b.Controller.AlterConfigs(alterTimeout, alterations, validateOnly, respondOnWorker(b, r, func(results []*protocol.Error) {
		for i, err := range results {
			owners[i].err = err
		}
		respond()
	}))
}

// changesOwn reports whether the resource is this broker and changes a key for which match returns true.
func (r *alteredResource) changesOwn(b *Broker, match func(key string) bool) bool {
	return metadata.ResourceType(r.kind) == metadata.ResourceBroker && r.name == strconv.Itoa(int(b.Configs.NodeID)) &&
		slices.ContainsFunc(r.entries, func(e alteredEntry) bool { return match(e.name) })
}

// namesFiles reports whether a broker key names files or directories, which only that broker can validate.
func namesFiles(key string) bool {
	return configs.CertificateChange(key) || key == configs.CordonedDirsKey
}

// checkLocally validates the keys for which namesFiles is true, if the resource is this broker.
func (r *alteredResource) checkLocally(b *Broker) *protocol.Error {
	if !r.changesOwn(b, namesFiles) {
		return nil
	}
	for _, e := range r.entries {
		op := controller.ConfigOp(e.op)
		if e.name != configs.CordonedDirsKey || e.value == nil || op != controller.ConfigSet && op != controller.ConfigAppend {
			continue
		}
		if err := b.Live.Current().CheckCordoned(*e.value); err != nil {
			return protocol.Errorf(protocol.InvalidRequest, "%s", err)
		}
	}
	return r.checkCertificates(b)
}

// checkCertificates validates a change to this broker's own certificates. The controller cannot do
// that, because it does not have the files.
func (r *alteredResource) checkCertificates(b *Broker) *protocol.Error {
	if !r.changesOwn(b, configs.CertificateChange) || b.CheckSecurity == nil {
		return nil
	}
	after := make(map[string]string)
	if !r.replace {
		maps.Copy(after, b.Image().Configs(r.resource()))
	}
	var set []string
	for _, e := range r.entries {
		if delete(after, e.name); e.value != nil && controller.ConfigOp(e.op) == controller.ConfigSet {
			after[e.name] = *e.value
			set = append(set, e.name)
		}
	}
	security, err := b.Live.Preview(after, set)
	if err == nil {
		err = b.CheckSecurity(security)
	}
	if err != nil {
		return protocol.Errorf(protocol.InvalidRequest, "Validation of dynamic config update of SSLFactory failed: %s", err)
	}
	return nil
}

// refuseLocally returns the response to a request that names files which this broker cannot
// use, and nil for a request that may be forwarded. The controller refuses a client without permission.
func refuseLocally(b *Broker, r *Request, req kmsg.Request) kmsg.Response {
	var resources []alteredResource
	var response func([]alteredResource) kmsg.Response
	switch req := req.(type) {
	case *kmsg.AlterConfigsRequest:
		resources, response = replacedResources(req), alterConfigsResponse
	case *kmsg.IncrementalAlterConfigsRequest:
		resources, response = incrementallyAltered(req), incrementalAlterResponse
	}
	own := r.ownFiles(b, resources)
	if own == nil {
		return nil
	}
	if own.err = own.checkLocally(b); own.err == nil {
		return nil
	}
	others := protocol.Errorf(protocol.InvalidRequest, "Not changed: the settings of this broker in the request are invalid.")
	for i := range resources {
		if resources[i].err == nil {
			resources[i].err = others
		}
	}
	return response(resources)
}

func (r *alteredResource) resource() metadata.ConfigResource {
	return metadata.ConfigResource{Type: metadata.ResourceType(r.kind), Name: r.name}
}

// check checks that a resource is well formed, but does not validate its config values. times counts
// how often each resource occurs in the request.
func (r *alteredResource) check(nodeID int32, times map[metadata.ConfigResource]int) *protocol.Error {
	if times[r.resource()] > 1 {
		return protocol.Errorf(protocol.InvalidRequest, "Each resource must appear at most once.")
	}
	if err := r.checkEntries(); err != nil {
		return err
	}
	switch metadata.ResourceType(r.kind) {
	case metadata.ResourceTopic, metadata.ResourceClientMetrics, metadata.ResourceGroup:
		return nil
	case metadata.ResourceBroker:
		if r.name == "" {
			return nil
		}
		return checkNodeName(r.name, nodeID, "Unexpected broker id, expected %d, but received %s")
	case metadata.ResourceBrokerLogger:
		if r.replace {
			break // AlterConfigs has no loggers
		}
		return checkNodeName(r.name, nodeID, "Unexpected node id. Expected %d, but received %s")
	}
	return protocol.Errorf(protocol.InvalidRequest, "Unknown resource type %d", r.kind)
}

// checkEntries checks that the entries are well formed.
func (r *alteredResource) checkEntries() *protocol.Error {
	seen := make(map[string]bool, len(r.entries))
	var null []string
	for _, e := range r.entries {
		if seen[e.name] {
			return protocol.Errorf(protocol.InvalidRequest, "Error due to duplicate config keys")
		}
		seen[e.name] = true
		if e.value == nil && controller.ConfigOp(e.op) != controller.ConfigDelete {
			null = append(null, e.name)
		}
	}
	if len(null) > 0 {
		return protocol.Errorf(protocol.InvalidRequest, "Null value not supported for : %s", strings.Join(null, ", "))
	}
	for _, e := range r.entries {
		if e.op < int8(controller.ConfigSet) || e.op > int8(controller.ConfigSubtract) {
			return protocol.Errorf(protocol.InvalidRequest, "Unknown operations type %d", e.op)
		}
	}
	return nil
}

// alteration converts the resource to the controller's type.
func (r *alteredResource) alteration() controller.ConfigAlteration {
	a := controller.ConfigAlteration{Resource: r.resource(), Replace: r.replace}
	for _, e := range r.entries {
		c := controller.ConfigChange{Name: e.name, Op: controller.ConfigOp(e.op)}
		if e.value != nil {
			c.Value = *e.value
		}
		a.Changes = append(a.Changes, c)
	}
	return a
}

// checkNodeName checks that the resource of a change names this broker.
func checkNodeName(name string, nodeID int32, unexpected string) *protocol.Error {
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return protocol.Errorf(protocol.InvalidRequest, "Node id must be an integer, but it is: %s", name)
	}
	if int32(id) != nodeID && nodeID != anyBroker {
		return protocol.Errorf(protocol.InvalidRequest, unexpected, nodeID, name)
	}
	return nil
}
