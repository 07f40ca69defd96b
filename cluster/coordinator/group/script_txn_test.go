package group_test

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/protocol"
)

// txnCoordinator is the transaction coordinator of a scenario.
type txnCoordinator struct {
	hold bool
	code protocol.ErrorCode
	held []func(protocol.ErrorCode)
}

// addToTxn is group.Config.AddToTxn.
func (s *script) addToTxn(e group.TxnPartition, done func(protocol.ErrorCode)) {
	verb := "add to"
	if e.VerifyOnly {
		verb = "verify in"
	}
	s.printf("%s transaction %s: producer=%d epoch=%d partition %d", verb, e.TransactionalID, e.ProducerID, e.ProducerEpoch, e.Partition)
	if s.txnCoordinator.hold {
		s.txnCoordinator.held = append(s.txnCoordinator.held, done)
		return
	}
	done(s.txnCoordinator.code)
}

// runTxn runs the directives of transactions:
//
//	txn-commit a topics=(t-0:5:metadata) [group= id= producer= epoch= member= gen= instance= v=]
//	enlist [hold|CODE] (what their coordinator answers from now on) ; enlisted [CODE] (those that are held)
//	end-txn a commit|abort [producer= epoch= coordinator= version=]
func (s *script) runTxn(a args) {
	switch a.d.Cmd {
	case "txn-commit":
		s.txnCommit(a)
	case "end-txn":
		e := group.Ending{
			ProducerID: a.int("producer", 1), ProducerEpoch: int16(a.int("epoch", 0)), Commit: a.d.HasArg("commit"),
			CoordinatorEpoch: int32(a.int("coordinator", 1)), Version: int16(a.int("version", 2)),
		}
		s.coordinator.EndTransaction(0, e, func(code protocol.ErrorCode) { s.printf("%s: %v", a.name(), code) })
	case "enlist":
		s.txnCoordinator.hold, s.txnCoordinator.code = a.d.HasArg("hold"), protocol.None
		if !s.txnCoordinator.hold && len(a.d.CmdArgs) > 0 {
			s.txnCoordinator.code = codeOf(a.name())
		}
	case "enlisted":
		code := protocol.None
		if len(a.d.CmdArgs) > 0 {
			code = codeOf(a.name())
		}
		held := s.txnCoordinator.held
		s.txnCoordinator.held = nil
		for _, done := range held {
			done(code)
		}
	default:
		a.t.Fatalf("%s: unknown directive %q", a.d.Pos, a.d.Cmd)
	}
}

func (s *script) txnCommit(a args) {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.Version = int16(a.int("v", 5))
	req.Group, req.TransactionalID = a.str("group", "g"), a.str("id", "x")
	req.ProducerID, req.ProducerEpoch = a.int("producer", 1), int16(a.int("epoch", 0))
	req.MemberID, req.Generation, req.InstanceID = a.str("member", ""), int32(a.int("gen", -1)), a.ptr("instance")
	for _, x := range a.list("topics", "") {
		f := strings.SplitN(x+":", ":", 3)
		topic, p := splitPartition(s.t, f[0])
		metadata := strings.TrimSuffix(f[2], ":")
		info, _ := s.topics.TopicByName(topic)
		var offset int64
		fmt.Sscan(f[1], &offset)
		t := kmsg.TxnOffsetCommitRequestTopic{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{
			{Partition: p, Offset: offset, LeaderEpoch: -1, Metadata: &metadata},
		}}
		if req.Version >= 6 {
			t.Topic, t.TopicID = "", info.ID
		}
		req.Topics = append(req.Topics, t)
	}
	s.coordinator.TxnOffsetCommit(req, func(r *kmsg.TxnOffsetCommitResponse) {
		var out []string
		for _, t := range r.Topics {
			if info, ok := s.topics.TopicByID(t.TopicID); ok {
				t.Topic = info.Name
			}
			for _, p := range t.Partitions {
				out = append(out, fmt.Sprintf("%s-%d %v", t.Topic, p.Partition, protocol.ErrorCode(p.ErrorCode)))
			}
		}
		s.printf("%s: %s", a.name(), strings.Join(out, ", "))
	})
}
