package handlers

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/txn"
	"kserver/protocol"
	"kserver/security/acl"
)

// checkTransaction requires Write on the transactional id.
func (r *Request) checkTransaction(req kmsg.Request, id string) kmsg.Response {
	if r.may(acl.Write, acl.TransactionalID, id) {
		return nil
	}
	return failed(req, protocol.TransactionalIDAuthorizationFailed)
}

// checkInitProducerID requires Write on the transactional id. Without such an id, it requires
// IdempotentWrite on the cluster or Write on any topic.
func checkInitProducerID(r *Request, req *kmsg.InitProducerIDRequest) kmsg.Response {
	code := protocol.TransactionalIDAuthorizationFailed
	if req.TransactionalID != nil {
		if r.may(acl.Write, acl.TransactionalID, *req.TransactionalID) {
			return nil
		}
	} else {
		b, caller := r.access.broker, r.requester()
		if r.maySee(acl.IdempotentWrite, acl.Cluster, acl.ClusterName) ||
			b.Configs.Authorizer.PermittedSomewhere(b.ACLs(r.Key), &caller, acl.Write, acl.Topic) {
			return nil
		}
		code = protocol.ClusterAuthorizationFailed
	}
	resp := failed(req, code).(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	return resp
}

// checkAddPartitionsToTxn allows brokers (v4+) to add partitions for clients that they have already
// authorized. A client's own request fails entirely if any topic is denied.
func checkAddPartitionsToTxn(r *Request, req *kmsg.AddPartitionsToTxnRequest) kmsg.Response {
	switch {
	case r.Version >= 4:
		if r.mayCluster(acl.ClusterAction) {
			return nil
		}
		return failed(req, protocol.ClusterAuthorizationFailed)
	case !r.may(acl.Write, acl.TransactionalID, req.TransactionalID):
		return refused(req, protocol.TransactionalIDAuthorizationFailed)
	}
	refused := make(map[string]bool)
	for i := range req.Topics {
		if name := req.Topics[i].Topic; protocol.IsInternalTopic(name) || !r.mayTopic(acl.Write, name) {
			refused[name] = true
		}
	}
	if len(refused) == 0 {
		return nil
	}
	resp := Refusal(req, protocol.OperationNotAttempted).(*kmsg.AddPartitionsToTxnResponse)
	for i := range resp.Topics {
		t := &resp.Topics[i]
		topic, there := r.access.broker.Image().Topic(t.Topic)
		for j := range t.Partitions {
			switch p := &t.Partitions[j]; {
			case refused[t.Topic]:
				p.ErrorCode = int16(refusedTopic)
			case !there || p.Partition < 0 || int(p.Partition) >= len(topic.Partitions):
				p.ErrorCode = int16(protocol.UnknownTopicOrPartition)
			}
		}
	}
	return resp
}

func checkAddOffsetsToTxn(r *Request, req *kmsg.AddOffsetsToTxnRequest) kmsg.Response {
	if refusal := r.checkTransaction(req, req.TransactionalID); refusal != nil {
		return refusal
	}
	return r.checkGroup(req, acl.Read, req.Group)
}

// checkWriteTxnMarkers allows brokers, and administrators who abort a hanging transaction.
func checkWriteTxnMarkers(r *Request, req kmsg.Request) kmsg.Response {
	if r.maySee(acl.Alter, acl.Cluster, acl.ClusterName) || r.mayCluster(acl.ClusterAction) {
		return nil
	}
	return refused(req, protocol.ClusterAuthorizationFailed)
}

func checkTxnOffsetCommit(r *Request, req *kmsg.TxnOffsetCommitRequest) kmsg.Response {
	switch {
	case !r.may(acl.Write, acl.TransactionalID, req.TransactionalID):
		return refused(req, protocol.TransactionalIDAuthorizationFailed)
	case !r.may(acl.Read, acl.Group, req.Group):
		return refused(req, protocol.GroupAuthorizationFailed)
	}
	type result = kmsg.TxnOffsetCommitResponseTopic
	results := func(resp *kmsg.TxnOffsetCommitResponse) *[]result { return &resp.Topics }
	return responseIfEmpty(req, filterEntries(r, &req.Topics, results, func(t *kmsg.TxnOffsetCommitRequestTopic) *result {
		code := r.checkOffsetsTopic(acl.Read, r.Version >= 6, t.Topic, t.TopicID)
		if code == protocol.None {
			return nil
		}
		out := &result{Topic: t.Topic, TopicID: t.TopicID}
		for i := range t.Partitions {
			p := kmsg.TxnOffsetCommitResponseTopicPartition{Partition: t.Partitions[i].Partition, ErrorCode: int16(code)}
			out.Partitions = append(out.Partitions, p)
		}
		return out
	}))
}

// checkDescribeTransactions hides the topics that the client may not see.
func checkDescribeTransactions(r *Request, req *kmsg.DescribeTransactionsRequest) kmsg.Response {
	var refused []kmsg.DescribeTransactionsResponseTransactionState
	req.TransactionalIDs = slices.DeleteFunc(req.TransactionalIDs, func(id string) bool {
		if r.may(acl.Describe, acl.TransactionalID, id) {
			return false
		}
		s := kmsg.NewDescribeTransactionsResponseTransactionState()
		s.TransactionalID, s.ErrorCode = id, int16(protocol.TransactionalIDAuthorizationFailed)
		refused = append(refused, s)
		return true
	})
	r.editResponse(func(resp kmsg.Response) {
		d := resp.(*kmsg.DescribeTransactionsResponse)
		for i := range d.TransactionStates {
			s := &d.TransactionStates[i]
			s.Topics = slices.DeleteFunc(s.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
				return !r.maySee(acl.Describe, acl.Topic, t.Topic)
			})
		}
		d.TransactionStates = append(d.TransactionStates, refused...)
	})
	return responseIfEmpty(req, len(req.TransactionalIDs) > 0 || len(refused) == 0)
}

// checkListTransactions hides the transactional ids that the client may not describe. The unfiltered
// report is for brokers.
func checkListTransactions(r *Request, req *kmsg.ListTransactionsRequest) kmsg.Response {
	if txn.IsInquiry(req) && !r.mayCluster(acl.ClusterAction) {
		return Refusal(req, protocol.ClusterAuthorizationFailed)
	}
	r.editResponse(func(resp kmsg.Response) {
		l := resp.(*kmsg.ListTransactionsResponse)
		l.TransactionStates = slices.DeleteFunc(l.TransactionStates, func(s kmsg.ListTransactionsResponseTransactionState) bool {
			return !r.maySee(acl.Describe, acl.TransactionalID, s.TransactionalID)
		})
	})
	return nil
}
