package sim

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// The users of a cluster with an authorizer. As in Kafka, controllers must be super users to each
// other: ACLs cannot be read before there is a quorum.
const (
	clientUser     = "client"     // a super user
	controllerUser = "controller" // a super user
	brokerUser     = "broker"     // has the ACLs of grantBrokers only
	guestUser      = "guest"      // has no ACLs
)

// principal returns the principal of a connection from a node or a client to a port.
func (w *world) principal(from, port int32) protocol.Principal {
	name := brokerUser
	switch {
	case !w.shape.Authorizer:
		return protocol.Anonymous
	case from >= firstClient:
		name = w.clients[from-firstClient].user
	case port == controllerPort && w.machine(from).role.controller():
		name = controllerUser
	}
	return protocol.Principal{Type: protocol.UserType, Name: name}
}

// grantBrokers creates the ACLs that brokers need, and waits until all nodes have them.
func (w *world) grantBrokers() {
	req := kmsg.NewPtrCreateACLsRequest()
	req.Version = 3
	for _, op := range []kmsg.ACLOperation{kmsg.ACLOperationClusterAction, kmsg.ACLOperationCreate} {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceTypeCluster, ResourceName: "kafka-cluster", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:" + brokerUser, Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
		})
	}
	w.expect("the ACLs of the brokers are not created", func() string {
		if c := w.controller(); c != nil {
			w.call(c.id, controllerPort, req)
		}
		if w.checks.newest.ACLs().Len() < len(req.Creations) {
			return "the controller has not committed the ACLs"
		}
		return w.unrecovered()
	})
}

// guestPace is the longest time between two requests of the guest.
const guestPace = 300 * time.Millisecond

// visit starts a client without ACLs that sends DescribeACLs to the controllers. It must always be
// denied, even by a node that has just started.
func (w *world) visit() {
	c := w.newClient("guest")
	c.user, c.idle = guestUser, true
	req := kmsg.NewPtrDescribeACLsRequest()
	req.Version, req.ResourceType, req.ResourcePatternType = 3, kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	var ask func()
	ask = func() {
		m := pick(w, w.withRole(controllerRole)...)
		c.sendTo(m.id, controllerPort, req, func(r kmsg.Response) {
			if r != nil && r.(*kmsg.DescribeACLsResponse).ErrorCode == 0 {
				w.failf("node %d lets a user without ACLs describe the cluster", m.id)
			}
			w.AfterFunc(w.upTo(guestPace), ask)
		})
	}
	ask()
}
