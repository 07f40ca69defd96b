package handlers

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/acl"
)

// check takes out of a decoded request what the client may not do. An answer means that nothing is left to be done.
type check func(*Request, kmsg.Request) kmsg.Response

// of makes a check of a function for one type of request.
func of[Q kmsg.Request](f func(*Request, Q) kmsg.Response) check {
	return func(r *Request, req kmsg.Request) kmsg.Response { return f(r, req.(Q)) }
}

// checks say what requests need beyond the operation of their row on the whole cluster, as Kafka's KafkaApis and
// ControllerApis do. inHandler are those that are judged where they are carried out.
var checks = map[int16]check{
	0:  inHandler,
	1:  checkMetadataFetch,
	2:  of(checkListOffsets),
	3:  inHandler,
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
	32: inHandler,
	33: inHandler,
	34: of(checkAlterReplicaLogDirs),
	37: of(checkCreatePartitions),
	42: of(checkDeleteGroups),
	44: inHandler,
	47: of(checkOffsetDelete),
	55: checkDescribeQuorum,
	60: checkDescribeCluster,
	61: inHandler,
	65: of(checkDescribeTransactions),
	66: of(checkListTransactions),
	68: of(checkConsumerGroupHeartbeat),
	69: of(checkConsumerGroupDescribe),
	75: inHandler,
	76: of(checkShareGroupHeartbeat),
	77: of(checkShareGroupDescribe),
	78: inHandler,
	79: inHandler,
	88: inHandler,
	89: of(checkStreamsGroupDescribe),
	90: of(checkDescribeShareGroupOffsets),
	91: of(checkAlterShareGroupOffsets),
	92: of(checkDeleteShareGroupOffsets),
}

func inHandler(*Request, kmsg.Request) kmsg.Response { return nil }

// failed is an answer that says nothing but an error for the whole request.
func failed(req kmsg.Request, code protocol.ErrorCode) kmsg.Response {
	resp := req.ResponseKind()
	reflect.ValueOf(resp).Elem().FieldByName("ErrorCode").SetInt(int64(code))
	explain(reflect.ValueOf(resp).Elem())
	return resp
}

// refused is a Refusal that says why.
func refused(req kmsg.Request, code protocol.ErrorCode) kmsg.Response {
	resp := Refusal(req, code)
	explain(reflect.ValueOf(resp).Elem())
	return resp
}

// explain gives each error of an answer the message of its code, if there is room for one.
func explain(v reflect.Value) {
	if message, code := v.FieldByName("ErrorMessage"), v.FieldByName("ErrorCode"); message.IsValid() && code.IsValid() && code.Int() != 0 {
		message.Set(reflect.ValueOf(new(protocol.ErrorCode(code.Int()).Message())))
	}
	for i := range v.NumField() {
		if f := v.Field(i); f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct {
			for j := range f.Len() {
				explain(f.Index(j))
			}
		}
	}
}

// withhold takes out of a list of the request those elements that the client may not ask for. The answer gets them with
// an error each, unless it has one for the whole request. left is false when none remains.
func withhold[T any](r *Request, req kmsg.Request, list *[]T, code protocol.ErrorCode, may func(*T) bool) (left bool) {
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
	r.completed(func(resp kmsg.Response) {
		to := reflect.ValueOf(resp).Elem()
		if whole := to.FieldByName("ErrorCode"); !whole.IsValid() || whole.Int() == 0 {
			addLists(to, reflect.ValueOf(refusal).Elem())
		}
	})
	return len(kept) > 0
}

// addLists appends the lists of one answer to those of another of the same type.
func addLists(to, from reflect.Value) {
	for i := range to.NumField() {
		if f := to.Field(i); f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct {
			f.Set(reflect.AppendSlice(f, from.Field(i)))
		}
	}
}

// answered is the answer to a request of which nothing is left, nil where something is. What was withheld is added to it.
func answered(req kmsg.Request, left bool) kmsg.Response {
	if left {
		return nil
	}
	return req.ResponseKind()
}

// checkMetadataFetch is for a node that follows the metadata log. Other Fetch requests are judged in their handler.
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

// checkAlterReplicaLogDirs refuses topics by their names, whatever directories they were to go to.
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

// checkDescribeCluster lets everybody ask a broker. Controllers are for administrators, and for
// brokers, which learn the cluster id this way.
func checkDescribeCluster(r *Request, req kmsg.Request) kmsg.Response {
	if r.Client.From == Clients || r.maySee(acl.ClusterAction, acl.Cluster, acl.ClusterName) || r.mayCluster(acl.Alter) {
		return nil
	}
	return failed(req, protocol.ClusterAuthorizationFailed)
}

// checkSettings refuses to show or change the settings of a resource to who may not. Those of brokers and of clients' metrics
// belong to the cluster.
func (r *Request) checkSettings(op acl.Operation, kind metadata.ResourceType, name string) *protocol.Error {
	of, code := acl.Cluster, protocol.ClusterAuthorizationFailed
	switch kind {
	case metadata.ResourceTopic:
		of, code = acl.Topic, refusedTopic
	case metadata.ResourceGroup:
		of, code = acl.Group, refusedGroup
	default:
		name = acl.ClusterName
	}
	if r.may(op, of, name) {
		return nil
	}
	return &protocol.Error{Code: code, Message: code.Message()}
}
