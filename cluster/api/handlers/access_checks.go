package handlers

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/security/acl"
)

// check removes the unauthorized entries from a decoded request. If it returns a response, that
// response is sent and the handler stops.
type check func(*Request, kmsg.Request) kmsg.Response

// of converts a function for one request type into a check.
func of[Q kmsg.Request](f func(*Request, Q) kmsg.Response) check {
	return func(r *Request, req kmsg.Request) kmsg.Response { return f(r, req.(Q)) }
}

// checks holds, by API key, the authorization checks of the APIs that need more than their Operation
// on the cluster. They follow Kafka's KafkaApis and ControllerApis. Handlers marked byLookup
// authorize their resources through access_lookup.go.
var checks = map[int16]check{
	0:  byLookup,
	1:  checkMetadataFetch,
	2:  of(checkListOffsets),
	3:  byLookup,
	8:  of(checkOffsetCommit),
	9:  of(checkOffsetFetch),
	10: of(checkFindCoordinator),
	11: of(func(r *Request, q *kmsg.JoinGroupRequest) kmsg.Response { return r.checkGroup(q, acl.Read, q.Group) }),
	12: of(func(r *Request, q *kmsg.HeartbeatRequest) kmsg.Response { return r.checkGroup(q, acl.Read, q.Group) }),
	13: of(func(r *Request, q *kmsg.LeaveGroupRequest) kmsg.Response { return r.checkGroup(q, acl.Read, q.Group) }),
	14: of(checkSyncGroup),
	15: of(checkDescribeGroups),
	16: of(checkListGroups),
	19: of(checkCreateTopics),
	20: of(checkDeleteTopics),
	21: of(checkDeleteRecords),
	22: of(checkInitProducerID),
	23: of(checkOffsetForLeaderEpoch),
	24: of(checkAddPartitionsToTxn),
	25: of(checkAddOffsetsToTxn),
	26: of(func(r *Request, q *kmsg.EndTxnRequest) kmsg.Response { return r.checkTransaction(q, q.TransactionalID) }),
	27: checkWriteTxnMarkers,
	28: of(checkTxnOffsetCommit),
	32: of(checkDescribeConfigs),
	33: of(checkAlterConfigs),
	34: of(checkAlterReplicaLogDirs),
	37: of(checkCreatePartitions),
	38: of(checkCreateDelegationToken),
	41: byLookup,
	42: of(checkDeleteGroups),
	44: of(checkIncrementalAlterConfigs),
	47: of(checkOffsetDelete),
	55: checkDescribeQuorum,
	60: checkDescribeCluster,
	61: of(checkDescribeProducers),
	65: of(checkDescribeTransactions),
	66: of(checkListTransactions),
	68: of(checkConsumerGroupHeartbeat),
	69: of(checkConsumerGroupDescribe),
	75: byLookup,
	76: of(checkShareGroupHeartbeat),
	77: of(checkShareGroupDescribe),
	78: of(checkShareFetch),
	79: of(checkShareAcknowledge),
	88: of(checkStreamsGroupHeartbeat),
	89: of(checkStreamsGroupDescribe),
	90: of(checkDescribeShareGroupOffsets),
	91: of(checkAlterShareGroupOffsets),
	92: of(checkDeleteShareGroupOffsets),
	93: of(checkTopologyDescriptionUpdate),

	protocol.KeyDescribeStatus: checkDescribeStatus,
	protocol.KeyRaftMessages:   of(checkRaftMessages),
}

func byLookup(*Request, kmsg.Request) kmsg.Response { return nil }

// failed returns a response with only a top-level error.
func failed(req kmsg.Request, code protocol.ErrorCode) kmsg.Response {
	resp := req.ResponseKind()
	reflect.ValueOf(resp).Elem().FieldByName("ErrorCode").SetInt(int64(code))
	setMessages(reflect.ValueOf(resp).Elem(), code.Message())
	return resp
}

// refused is like Refusal, but also sets the error messages.
func refused(req kmsg.Request, code protocol.ErrorCode) kmsg.Response {
	return refusedWith(req, code, code.Message())
}

// refusedWith is like refused, with another message than the code's own.
func refusedWith(req kmsg.Request, code protocol.ErrorCode, message string) kmsg.Response {
	resp := Refusal(req, code)
	setMessages(reflect.ValueOf(resp).Elem(), message)
	return resp
}

// setMessages sets the message for each error in a response that has a message field.
func setMessages(v reflect.Value, text string) {
	if message, code := v.FieldByName("ErrorMessage"), v.FieldByName("ErrorCode"); message.IsValid() && code.IsValid() && code.Int() != 0 {
		message.Set(reflect.ValueOf(&text))
	}
	for i := range v.NumField() {
		if f := v.Field(i); f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct {
			for j := range f.Len() {
				setMessages(f.Index(j), text)
			}
		}
	}
}

// removeDenied removes the unauthorized entries from a list in the request. They are added to the
// response with the given code, unless the response has a top-level error. left is false if all
// entries were removed.
func removeDenied[T any](r *Request, req kmsg.Request, list *[]T, code protocol.ErrorCode, may func(*T) bool) (left bool) {
	var kept, withheld []T
	for i := range *list {
		if e := &(*list)[i]; may(e) {
			kept = append(kept, *e)
		} else {
			withheld = append(withheld, *e)
		}
	}
	if len(withheld) == 0 {
		return true
	}
	*list = withheld
	refusal := refused(req, code)
	*list = kept
	r.editResponse(func(resp kmsg.Response) {
		to := reflect.ValueOf(resp).Elem()
		if whole := to.FieldByName("ErrorCode"); !whole.IsValid() || whole.Int() == 0 {
			addLists(to, reflect.ValueOf(refusal).Elem())
		}
	})
	return len(kept) > 0
}

// filterEntries is like removeDenied, for entries whose errors differ. refusal returns the result of
// an entry that is refused, and nil for one that passes. results finds the list of results in a
// response. If the handler gives one result for each entry, the response is in the order of the
// request.
func filterEntries[T, A any, R kmsg.Response](r *Request, list *[]T, results func(R) *[]A, refusal func(*T) *A) (left bool) {
	var kept []T
	var refusals []A
	var places []int // index of each refusal in the request
	for i := range *list {
		if a := refusal(&(*list)[i]); a != nil {
			refusals, places = append(refusals, *a), append(places, i)
		} else {
			kept = append(kept, (*list)[i])
		}
	}
	if len(refusals) == 0 {
		return true
	}
	*list = kept
	r.editResponse(func(resp kmsg.Response) {
		to := results(resp.(R))
		rest, merged := *to, make([]A, 0, len(*to)+len(refusals))
		for i, place := range places {
			n := min(max(place-len(merged), 0), len(rest))
			merged, rest = append(append(merged, rest[:n]...), refusals[i]), rest[n:]
		}
		*to = append(merged, rest...)
	})
	return len(kept) > 0
}

// count returns how often each key occurs in a list.
func count[T any, K comparable](list []T, key func(*T) K) map[K]int {
	times := make(map[K]int, len(list))
	for i := range list {
		times[key(&list[i])]++
	}
	return times
}

// addLists appends the lists of one response to those of another of the same type.
func addLists(to, from reflect.Value) {
	for i := range to.NumField() {
		if f := to.Field(i); f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct {
			f.Set(reflect.AppendSlice(f, from.Field(i)))
		}
	}
}

// responseIfEmpty returns nil if the request has entries left. Otherwise it returns an empty response, to
// which Reply adds the denied entries.
func responseIfEmpty(req kmsg.Request, left bool) kmsg.Response {
	if left {
		return nil
	}
	return req.ResponseKind()
}

// checkMetadataFetch authorizes a Fetch of the metadata log. Other Fetch requests are authorized in
// their handler.
func checkMetadataFetch(r *Request, req kmsg.Request) kmsg.Response {
	if r.mayCluster(acl.ClusterAction) {
		return nil
	}
	return failed(req, protocol.ClusterAuthorizationFailed)
}

func checkDescribeQuorum(r *Request, req kmsg.Request) kmsg.Response {
	if r.mayCluster(acl.Describe) {
		return nil
	}
	return failed(req, protocol.ClusterAuthorizationFailed)
}

// checkAlterReplicaLogDirs requires Alter on the cluster. A denial lists the partitions by topic,
// without their directories.
func checkAlterReplicaLogDirs(r *Request, req *kmsg.AlterReplicaLogDirsRequest) kmsg.Response {
	if r.mayCluster(acl.Alter) {
		return nil
	}
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	for i := range req.Dirs {
		for _, t := range req.Dirs[i].Topics {
			out := kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic}
			for _, index := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: index, ErrorCode: int16(protocol.ClusterAuthorizationFailed)})
			}
			resp.Topics = append(resp.Topics, out)
		}
	}
	return resp
}

// checkDescribeCluster allows any client on a broker listener. A controller listener is restricted to
// administrators and to brokers, which learn the cluster id this way.
func checkDescribeCluster(r *Request, req kmsg.Request) kmsg.Response {
	if r.Client.From == Clients || r.maySee(acl.ClusterAction, acl.Cluster, acl.ClusterName) || r.mayCluster(acl.Alter) {
		return nil
	}
	return failed(req, protocol.ClusterAuthorizationFailed)
}

// checkCreateDelegationToken requires CreateTokens for a token of another owner. The token
// authenticates as the user of that name regardless of the owner's principal type, so the permission
// must cover that user too.
func checkCreateDelegationToken(r *Request, req *kmsg.CreateDelegationTokenRequest) kmsg.Response {
	owner := tokenOwner(r, req)
	_, name := splitPrincipal(owner.String())
	user := protocol.Principal{Type: protocol.UserType, Name: name}
	if owner.String() == r.Client.Principal.String() ||
		r.may(acl.CreateTokens, acl.User, owner.String()) && r.may(acl.CreateTokens, acl.User, user.String()) {
		return nil
	}
	if !r.Client.mayHaveTokens() {
		return noToken(r, owner, protocol.DelegationTokenRequestNotAllowed)
	}
	return noToken(r, owner, protocol.DelegationTokenAuthorizationFailed)
}

// checkRaftMessages requires ClusterAction. A denial still reports how recent this node's metadata is,
// because starting controllers deny each other until one of them is sure that it has the newest ACLs.
func checkRaftMessages(r *Request, req *protocol.RaftMessagesRequest) kmsg.Response {
	if r.mayCluster(acl.ClusterAction) {
		return nil
	}
	resp := &protocol.RaftMessagesResponse{ErrorCode: int16(protocol.ClusterAuthorizationFailed)}
	if req.Ask {
		resp.Metadata = r.access.broker.Control.MetadataState(req.ClusterID)
	}
	return resp
}
