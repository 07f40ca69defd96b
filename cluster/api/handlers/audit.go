package handlers

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/security/acl"
	"kserver/security/audit"
)

// event returns a new audit event for the request's client.
func (r *Request) event(kind string) audit.Event {
	return audit.Event{
		Event: kind, Principal: r.Client.Principal.String(), Address: r.Client.Addr.Addr().Unmap().String(), Listener: r.Client.Listener,
		Groups: audit.JSON(r.Client.Groups.ShortJSON()), Request: protocol.APIName(r.Key),
	}
}

// auditRefusal records an authorization failure in the audit log.
func (r *Request) auditRefusal(op acl.Operation, kind acl.Resource, name string) {
	if log := r.access.broker.Audit; log != nil {
		e := r.event(audit.Refusal)
		e.Operation, e.Resource, e.Result = op.String(), kind.String()+" "+clipped(name), refusals[kind].String()
		log.Record(e)
	}
}

var refusals = map[acl.Resource]protocol.ErrorCode{
	acl.Topic: refusedTopic, acl.Group: refusedGroup, acl.Cluster: protocol.ClusterAuthorizationFailed,
	acl.TransactionalID: protocol.TransactionalIDAuthorizationFailed,
	acl.User:            protocol.DelegationTokenAuthorizationFailed, acl.DelegationToken: protocol.DelegationTokenAuthorizationFailed,
}

// auditLogin records the result of an authentication in the audit log; err is nil on success.
func (b *Broker) auditLogin(r *Request, err *protocol.Error) {
	if login := r.Client.Login; login.Announced() != nil {
		if login.Err() != nil {
			return // the client acknowledges a failure that is already recorded
		}
		err = protocol.Errorf(protocol.SASLAuthenticationFailed, "%v", login.Announced())
	}
	if b.Audit == nil || err == nil && !r.Client.Login.Done() {
		return
	}
	e := r.event(audit.Login)
	e.Request, e.Mechanism, e.Result = "", r.Client.Login.Mechanism(), codeOf(err).String()
	e.Groups = audit.JSON(r.Client.Groups.JSON())
	b.Audit.Record(e)
}

// changes reports whether this API lets clients change the metadata, or delete records.
func (a *API) changes() bool {
	return a.Controller && a.From&Clients != 0 && a.Operation != acl.Describe || a.Key == protocol.KeyAlterLink ||
		a.Key == int16(kmsg.DeleteRecords)
}

// auditChange arranges for the request's change to be audited when the response is sent.
func (r *Request) auditChange(log *audit.Log, req kmsg.Request) {
	if v := reflect.ValueOf(req).Elem().FieldByName("ValidateOnly"); v.IsValid() && v.Bool() {
		return
	}
	e := r.event(audit.Change)
	e.Resource, e.Values = changedResources(req), changedValues(req)
	if req, ok := req.(*protocol.AlterNodeStateRequest); ok {
		change, _ := nodeStateChange(req)
		if change.ValidateOnly {
			return
		}
		e.Resource = clipped(fmt.Sprint(change.Node, " ", change.State))
	}
	if req, ok := req.(*protocol.AlterBalancerRequest); ok {
		order, _ := balancerOrder(req) // the handler reports the error
		if order.ValidateOnly {
			return
		}
		e.Resource = clipped(strings.Join(append([]string{string(order.Action)}, order.Topics...), " "))
	}
	if req, ok := req.(*protocol.RestoreRequest); ok {
		what, _ := restoreArguments(req) // the handler reports the error
		if what.ValidateOnly {
			return
		}
		if e.Resource = clipped(restoredResource(&what)); what.Topic != nil && what.Topic.CopyOf != "" {
			e.Values = "copy.of=" + auditWord(what.Topic.CopyOf)
		}
	}
	if req, ok := req.(*protocol.AlterLinkRequest); ok {
		var what operations.AlterLink
		if decodeArgumentsUpTo(operations.MaxLinkBytes, req.Arguments, &what) == nil && what.ValidateOnly {
			return
		}
		e.Resource = clipped(alteredLink(&what))
	}
	r.access.changed = func(resp kmsg.Response) {
		if e.Result = resultOf(resp).String(); refusedPromotion(resp) {
			e.Result = protocol.PolicyViolation.String()
		}
		log.Record(e)
	}
}

// maxResourceBytes limits the length of an event's resource description, because the audit log keeps
// recent events in memory.
const maxResourceBytes = 1000

// changedResources describes the resources that a request changes.
func changedResources(req kmsg.Request) string {
	var words []string
	size := 0
	add := func(word string) bool {
		size += len(word) + 2
		words = append(words, word)
		return size < maxResourceBytes
	}
	if c, ok := req.(*kmsg.CreateACLsRequest); ok {
		for i := range c.Creations {
			r := &c.Creations[i]
			if !add(fmt.Sprint(acl.Permission(r.PermissionType), " ", r.Principal, " ", r.Host, " ", acl.Operation(r.Operation), " ",
				acl.Resource(r.ResourceType), " ", acl.Pattern(r.ResourcePatternType), " ", r.ResourceName)) {
				break
			}
		}
	} else {
		names(reflect.ValueOf(req).Elem(), "", add)
	}
	return clipped(strings.Join(words, ", "))
}

// clipped truncates text from a client to maxResourceBytes.
func clipped(text string) string { return clippedTo(maxResourceBytes, text) }

func clippedTo(maxBytes int, text string) string {
	if len(text) > maxBytes {
		return strings.ToValidUTF8(text[:maxBytes], "") + "..."
	}
	return text
}

// names calls add for each name in a request, until add returns false.
func names(v reflect.Value, field string, add func(string) bool) bool {
	switch v.Kind() {
	case reflect.Pointer:
		return v.IsNil() || names(v.Elem(), field, add)
	case reflect.Slice:
		for i := range v.Len() {
			if !names(v.Index(i), field, add) {
				return false
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if name := v.Type().Field(i).Name; name != "UnknownTags" && !names(v.Field(i), name, add) {
				return false
			}
		}
	case reflect.String:
		switch field {
		case "Topic", "TopicNames", "ResourceName", "Name", "Feature", "Principal":
			return v.Len() == 0 || add(v.String())
		}
	case reflect.Int32:
		if field == "BrokerID" || field == "ControllerID" || field == "VoterID" {
			return add(fmt.Sprint(v.Int()))
		}
	case reflect.Array:
		if id, ok := v.Interface().([16]byte); ok && field == "TopicID" && id != [16]byte{} {
			return add(metadata.UUID(id).String())
		}
	}
	return true
}

// resultOf returns the first error code in a response.
func resultOf(resp kmsg.Response) protocol.ErrorCode { return firstError(reflect.ValueOf(resp).Elem()) }

func firstError(v reflect.Value) (code protocol.ErrorCode) {
	if f := v.FieldByName("ErrorCode"); f.IsValid() {
		code = protocol.ErrorCode(f.Int())
	}
	for i := 0; i < v.NumField() && code == protocol.None; i++ {
		if f := v.Field(i); f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct {
			for j := 0; j < f.Len() && code == protocol.None; j++ {
				code = cmp.Or(code, firstError(f.Index(j)))
			}
		}
	}
	return code
}
