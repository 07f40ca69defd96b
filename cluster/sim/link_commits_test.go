package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/txn"
	"kserver/protocol"
	"kserver/protocol/operations"
)

const jobID = "job"

func (w *world) jobCoordinator(id string) (node int32) {
	find := &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: id, CoordinatorType: 1}
	w.expect("the job has no coordinator", func() string {
		r, _ := w.call(2, clientPort, find).(*kmsg.FindCoordinatorResponse)
		if r != nil && r.ErrorCode == 0 {
			node = r.NodeID
		}
		return unless(node != 0) + w.unrecovered()
	})
	return node
}

// startJob commits a transaction at the source, and returns that request. The producer keeps its epoch.
func (s *secondSite) startJob(id string) *kmsg.EndTxnRequest {
	w := s.source
	init := kmsg.NewPtrInitProducerIDRequest()
	init.Version, init.TransactionalID, init.TransactionTimeoutMillis = 4, &id, 60_000
	var r *kmsg.InitProducerIDResponse
	w.expect("the job does not start", func() string {
		r, _ = w.call(w.jobCoordinator(id), clientPort, init).(*kmsg.InitProducerIDResponse)
		return unless(r != nil && r.ErrorCode == 0)
	})
	commit := &kmsg.EndTxnRequest{Version: 3, TransactionalID: id, ProducerID: r.ProducerID, ProducerEpoch: r.ProducerEpoch, Commit: true}
	s.transactOnce(*commit)
	return commit
}

func (s *secondSite) transactOnce(end kmsg.EndTxnRequest) {
	w := s.source
	w.call(w.jobCoordinator(end.TransactionalID), clientPort, &kmsg.AddPartitionsToTxnRequest{
		Version: 3, TransactionalID: end.TransactionalID, ProducerID: end.ProducerID, ProducerEpoch: end.ProducerEpoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topicName, Partitions: []int32{0}}},
	})
	w.expectEnd(&end, protocol.None)
	w.run(promptly, nil)
}

func (w *world) expectEnd(end *kmsg.EndTxnRequest, want protocol.ErrorCode) {
	node := w.jobCoordinator(end.TransactionalID)
	w.run(promptly, nil) // it may be new, and load
	if r, _ := w.call(node, clientPort, end).(*kmsg.EndTxnResponse); r == nil || protocol.ErrorCode(r.ErrorCode) != want {
		w.failf("EndTxn gets %+v, expected %s", r, want)
	}
}

// interruptPromotion restarts all brokers of the target at the moment when a promotion meets a condition.
func (s *secondSite) interruptPromotion(met func() bool) {
	w := s.target
	request := operations.AlterLink{Name: linkName, Action: operations.LinkPromote}
	askAboutLinks(w, &protocol.AlterLinkRequest{}, request, func(*operations.LinkAltered, string) {})
	if !w.run(recoveryTime, met) {
		w.failf("the promotion does not get that far")
	}
	for _, m := range w.withRole(brokerRole) {
		m.die(false)
	}
	for _, m := range w.withRole(brokerRole) {
		m.start()
	}
	w.run(recoveryTime, nil)
}

func (s *secondSite) mustAlter(action operations.LinkAction) {
	if accepted, outcome := s.alter(operations.AlterLink{Action: action}); !accepted {
		s.target.failf("%s is refused: %s", action, outcome)
	}
}

func TestInterruptedPromotionHasItsCommits(t *testing.T) {
	t.Parallel()
	var s secondSite
	s.run(t, func() {
		commit := s.startJob(jobID)
		s.interruptPromotion(func() bool { return s.stateOf(topicName) != operations.Mirroring })
		s.target.expect("the promotion does not complete", s.unpromoted)
		s.target.expectEnd(commit, protocol.None)
		s.mustAlter(operations.LinkDelete)
		s.target.expectEnd(commit, protocol.None)
	})
}

// The job goes on at the source, and aborts a transaction that has the same EndTxn request.
func TestCommitsOfAFailedPromotionNeverCount(t *testing.T) {
	t.Parallel()
	for _, action := range []operations.LinkAction{operations.LinkFailover, operations.LinkPromote} {
		var s secondSite
		s.run(t, func() {
			commit := s.startJob(jobID)
			s.target.jobCoordinator(jobID)
			stored := s.target.checks.logNamed(partition{txn.TopicName, protocol.CoordinatorPartition(jobID, partitions)})
			s.interruptPromotion(func() bool { return stored.end() > 0 })
			if s.stateOf(topicName) != operations.Mirroring {
				s.target.failf("the commit is stored only after the first step")
			}
			abort := *commit
			abort.Commit = false
			s.transactOnce(abort)
			s.startJob("other") // so that the next promotion has commits too
			s.mustAlter(action)
			s.target.expectEnd(commit, protocol.InvalidProducerIDMapping)
		})
	}
}

func TestPromotionWaitsForTheCoordinatorOfACommit(t *testing.T) {
	t.Parallel()
	s := secondSite{prepare: func(_, target *shape) { singleReplicas(target) }}
	s.run(t, func() {
		commit, down := s.startJob(jobID), s.target.machine(s.target.jobCoordinator(jobID))
		spare := 2 + (down.id-1)%3
		s.place(s.read, spare)
		s.place(s.unread, spare)
		down.die(false)
		s.target.run(recoveryTime, nil)
		s.target.expect("the promotion is refused for another reason", func() string {
			accepted, outcome := s.alter(operations.AlterLink{Action: operations.LinkPromote})
			if accepted {
				s.target.failf("the promotion does not wait: %s", outcome)
			}
			return unless(strings.Contains(outcome, "cannot store the source's commits"))
		})
		down.start()
		s.target.run(time.Minute, nil)
		s.mustAlter(operations.LinkPromote)
		s.target.expectEnd(commit, protocol.None)
	})
}

// Both end the link in the same way, so the controller could take the promotion's first step for a repetition.
func TestPromotionDoesNotSucceedThroughAFailover(t *testing.T) {
	t.Parallel()
	var s secondSite
	s.run(t, func() {
		w, commit, outcome := s.target, s.startJob(jobID), ""
		request := operations.AlterLink{Name: linkName, Action: operations.LinkPromote}
		askAboutLinks(w, &protocol.AlterLinkRequest{}, request, func(_ *operations.LinkAltered, text string) { outcome = text })
		w.run(recoveryTime, func() bool {
			_, storing := w.checks.newest.Topic(txn.TopicName)
			return storing
		})
		s.mustAlter(operations.LinkFailover)
		w.expectEnd(commit, protocol.InvalidProducerIDMapping)
		if !strings.Contains(outcome, "changed meanwhile") {
			w.failf("the promotion gets %s", outcome)
		}
	})
}
