package link

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/txn"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/internal/serial"
	"kserver/protocol"
)

const (
	commitsClass = "commits"
	// maxCommits limits the commits that a promotion carries, and maxCommitBytes their ids.
	maxCommits     = 10_000
	maxCommitBytes = 4 << 20
)

var (
	errHiddenCommits = stopf("the source hides transactional ids from the link's user, which needs Describe on all")
	errOldSource     = stopf("the source cannot list them before Kafka 3.0")
)

// listedCommit is a transactional id whose last transaction a broker of the source lists as committed.
type listedCommit struct {
	id         string
	producerID int64
	broker     int32
	// newer counts the ids of its series that have a higher producer id; see newestFirst.
	newer int
}

// commits returns the completed commits of the source. It may return some together with an error, which says why others are missing.
func (s *source) commits(t *serial.Task) ([]txn.ForeignCommit, error) {
	listed, missing := s.listCommits(t)
	byBroker, bytes := map[int32][]string{}, 0
	for i, c := range newestFirst(listed) {
		if bytes += len(c.id); i == maxCommits || bytes > maxCommitBytes {
			if c.newer < 2 { // otherwise every series has its latest commits, which are all that a restore repeats
				missing = cmp.Or(missing, fmt.Errorf("the source has more than the %d that are copied", i))
			}
			break
		}
		byBroker[c.broker] = append(byBroker[c.broker], c.id)
	}
	var commits []txn.ForeignCommit
	for _, broker := range slices.Sorted(maps.Keys(byBroker)) {
		described, err := s.describeCommits(t, broker, byBroker[broker])
		commits, missing = append(commits, described...), cmp.Or(missing, err)
	}
	return commits, missing
}

// listCommits asks every broker. It never asks for a coordinator, because that may create a topic.
func (s *source) listCommits(t *serial.Task) (listed []listedCommit, missing error) {
	bytes := 0
	for i, broker := range s.brokerIDs() {
		on := channel{broker, commitsClass}
		req := kmsg.NewPtrListTransactionsRequest()
		req.StateFilters = []string{txn.CompleteCommit.String()}
		resp, err := ask[*kmsg.ListTransactionsResponse](t, s, on, req)
		switch {
		case errors.Is(err, peer.ErrUnsupported):
			return nil, errOldSource
		case err != nil:
			return listed, err // the next broker might take as long, and the promotion has a deadline
		case i == 0:
			missing = s.checkCommitsShown(t, on)
		}
		missing = cmp.Or(missing, refusal(resp.ErrorCode, "Describe on the transactional ids"))
		for _, state := range resp.TransactionStates {
			if bytes += entryBytes + len(state.TransactionalID); bytes > maxGroupBytes {
				return listed, errors.New("the source has too many transactional ids")
			}
			listed = append(listed, listedCommit{id: state.TransactionalID, producerID: state.ProducerID, broker: broker})
		}
	}
	return listed, missing
}

// checkCommitsShown fails unless the link's user may describe any transactional id. A list silently leaves out the others.
func (s *source) checkCommitsShown(t *serial.Task, on channel) error {
	req := &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"kserver.link.any.id"}}
	resp, err := ask[*kmsg.DescribeTransactionsResponse](t, s, on, req)
	switch {
	case err != nil || len(resp.TransactionStates) != 1:
		return cmp.Or(err, errOmitted)
	case protocol.ErrorCode(resp.TransactionStates[0].ErrorCode) == protocol.TransactionalIDAuthorizationFailed:
		return errHiddenCommits
	}
	return nil
}

// newestFirst sorts commits so that a limit drops the least useful. Flink leaves a series of ids for each task, one for each
// checkpoint, which differ in their last number. The newest of every series come first.
func newestFirst(listed []listedCommit) []listedCommit {
	slices.SortFunc(listed, func(a, b listedCommit) int {
		return cmp.Or(cmp.Compare(b.producerID, a.producerID), cmp.Compare(a.id, b.id))
	})
	seen := map[string]int{}
	for i := range listed {
		series := strings.TrimRight(listed[i].id, "0123456789")
		listed[i].newer = seen[series]
		seen[series]++
	}
	slices.SortStableFunc(listed, func(a, b listedCommit) int { return cmp.Compare(a.newer, b.newer) })
	return listed
}

// describeCommits returns those of a broker's transactional ids whose state is still a completed commit.
func (s *source) describeCommits(t *serial.Task, broker int32, ids []string) (commits []txn.ForeignCommit, missing error) {
	on := channel{broker, commitsClass}
	mayBump, err := s.bumpsEpochs(t, on)
	if err != nil {
		return nil, err
	}
	resp, err := ask[*kmsg.DescribeTransactionsResponse](t, s, on, &kmsg.DescribeTransactionsRequest{TransactionalIDs: ids})
	if err != nil || len(resp.TransactionStates) != len(ids) {
		return nil, cmp.Or(err, errOmitted)
	}
	for _, state := range resp.TransactionStates {
		switch code := protocol.ErrorCode(state.ErrorCode); {
		case code == protocol.None && state.State == txn.CompleteCommit.String():
			commits = append(commits, txn.ForeignCommit{
				ID: state.TransactionalID, ProducerID: state.ProducerID, Epoch: state.ProducerEpoch, MayBump: mayBump,
				TimeoutMs: state.TimeoutMillis,
			})
		case code != protocol.TransactionalIDNotFound: // it has just expired
			missing = cmp.Or(missing, refusal(state.ErrorCode, "Describe on the transactional ids"))
		}
	}
	return commits, missing
}

// bumpsEpochs reports whether the source has transaction version 2.
func (s *source) bumpsEpochs(t *serial.Task, on channel) (bool, error) {
	req := &kmsg.ApiVersionsRequest{ClientSoftwareName: "kserver", ClientSoftwareVersion: "link"}
	resp, err := ask[*kmsg.ApiVersionsResponse](t, s, on, req)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(resp.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == metadata.TransactionFeature && f.MaxVersionLevel >= 2
	}), refusal(resp.ErrorCode, "")
}

// producersAmong returns the producer ids of the commits that the source shows in any of the partitions.
func (s *source) producersAmong(t *serial.Task, routes []route, commits []txn.ForeignCommit) (map[int64]bool, error) {
	const partitionsAtOnce = 16 // each may have thousands of producers
	shown, byBroker := map[int64]bool{}, map[int32][]route{}
	for _, c := range commits {
		shown[c.ProducerID] = false
	}
	for _, r := range routes {
		byBroker[r.broker] = append(byBroker[r.broker], r)
	}
	deadline := s.m.now().Add(askTimeout / 2)
	return shown, serial.Each(t, len(byBroker), slices.Sorted(maps.Keys(byBroker)), func(t *serial.Task, broker int32) error {
		for run := range slices.Chunk(byBroker[broker], partitionsAtOnce) {
			if s.m.now().After(deadline) {
				return errors.New("the source lists its producers too slowly")
			}
			if err := s.markProducers(t, broker, run, shown); err != nil {
				return err
			}
		}
		return nil
	})
}

// markProducers sets the entries of shown whose producers a broker has in the partitions.
func (s *source) markProducers(t *serial.Task, broker int32, routes []route, shown map[int64]bool) error {
	req := kmsg.NewPtrDescribeProducersRequest()
	for _, r := range routes {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != r.Topic {
			req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: r.Topic})
		}
		last := &req.Topics[len(req.Topics)-1]
		last.Partitions = append(last.Partitions, r.Index)
	}
	resp, err := ask[*kmsg.DescribeProducersResponse](t, s, channel{broker, commitsClass}, req)
	if err != nil {
		return err
	}
	answered := 0
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if err := refusal(p.ErrorCode, "Read on the topic"); err != nil {
				return err
			}
			answered++
			for _, producer := range p.ActiveProducers {
				if _, wanted := shown[producer.ProducerID]; wanted {
					shown[producer.ProducerID] = true
				}
			}
		}
	}
	if answered != len(routes) {
		return errOmitted
	}
	return nil
}
