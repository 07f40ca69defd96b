package differential

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// All clients of an unauthenticated listener are User:ANONYMOUS, so the ACLs distinguish them by
// address. The trusted address may do everything, so that brokers and script setup work. Scripts connect
// from the judged address.
var (
	trusted = net.IPv4(127, 0, 0, 1)
	judged  = net.IPv4(127, 0, 0, 2)
)

// Guard makes scripts connect from an address that has only the permissions they grant. The broker's
// authorizer must allow everything while there are no ACLs.
func (t *Target) Guard() error {
	t.from = judged
	for kind := kmsg.ACLResourceTypeTopic; kind <= kmsg.ACLResourceTypeTransactionalId; kind++ {
		name := "*"
		if kind == kmsg.ACLResourceTypeCluster {
			name = "kafka-cluster"
		}
		if err := t.addRule(trusted, kmsg.ACLPermissionTypeAllow, kmsg.ACLOperationAll, kind, name, false); err != nil {
			return err
		}
	}
	return nil
}

func (t *Target) addRule(from net.IP, permission kmsg.ACLPermissionType, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string, prefixed bool) error {
	c := kmsg.NewCreateACLsRequestCreation()
	c.Principal, c.Host, c.PermissionType, c.Operation = "User:ANONYMOUS", from.String(), permission, op
	c.ResourceType, c.ResourceName, c.ResourcePatternType = kind, name, kmsg.ACLResourcePatternTypeLiteral
	if prefixed {
		c.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}
	req := kmsg.NewPtrCreateACLsRequest()
	req.Version, req.Creations = 2, append(req.Creations, c)
	resp, err := t.side.Do(req)
	if err != nil {
		return err
	}
	if code := resp.(*kmsg.CreateACLsResponse).Results[0].ErrorCode; code != 0 {
		return fmt.Errorf("create an ACL for %s: error code %d", name, code)
	}
	return nil
}

// rule runs an allow or deny step. words are the operation, the resource type and the resource name.
func (r *run) rule(verb string, words []string) error {
	if r.target.from == nil || len(words) < 3 {
		return errors.New("usage: allow OPERATION KIND name, only in testdata/acls")
	}
	op, err := kmsg.ParseACLOperation(words[0])
	if err != nil {
		return err
	}
	kind, err := kmsg.ParseACLResourceType(words[1])
	if err != nil {
		return err
	}
	permission := kmsg.ACLPermissionTypeAllow
	if verb == "deny" {
		permission = kmsg.ACLPermissionTypeDeny
	}
	r.target.ruled = true
	return r.target.addRule(judged, permission, op, kind, r.names.expand(words[2]), strings.Join(words[3:], " ") == "prefixed")
}

// disallow deletes the ACLs that a script has created.
func (t *Target) disallow() error {
	if t.from == nil {
		return nil
	}
	t.ruled = true
	f := kmsg.NewDeleteACLsRequestFilter()
	f.ResourceType, f.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	f.Operation, f.PermissionType, f.Host = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny, new(judged.String())
	req := kmsg.NewPtrDeleteACLsRequest()
	req.Version, req.Filters = 2, append(req.Filters, f)
	_, err := t.side.Do(req)
	return err
}
