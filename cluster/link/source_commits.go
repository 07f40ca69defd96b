package link

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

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
	// commitsTime limits both steps that ask the source: the list and the states. With quietPeriod, they
	// must leave a promotion enough of its time.
	commitsTime = 3 * time.Second
)

var (
	errOldSource   = stopf("the source cannot list them before Kafka 3.0")
	errSlowCommits = stopf("the source lists them too slowly")
)

// listedCommit is a transactional id whose last transaction a broker of the source lists as committed.
type listedCommit struct {
	txn.ForeignCommit
	broker int32
	// startMs is when the transaction began. It and all of ForeignCommit but the ID are zero until describeCommits.
	startMs int64
	// newer counts the newer commits of its series, up to two; see newestFirst.
	newer int
}

// askBefore is ask for this file. A broker that misses the deadline still counts as responding, so the promotion goes on.
func askBefore[R kmsg.Response](t *serial.Task, s *source, broker int32, req kmsg.Request, deadline time.Time) (typed R, _ error) {
	on := channel{broker, commitsClass}
	left := deadline.Sub(s.m.now()) - s.pause(on)
	if left <= 0 {
		return typed, errSlowCommits
	}
	req.SetVersion(req.MaxVersion())
	resp, err := s.exchange(t, on, req, left, nil)
	typed, _ = resp.(R)
	return typed, err
}

// eachBroker runs ask for all brokers at once, and returns the first error.
func eachBroker(t *serial.Task, brokers []int32, ask func(*serial.Task, int32) error) error {
	return serial.Each(t, len(brokers), brokers, ask)
}

// commits returns the completed commits of the source. It may return some together with an error, which says why others are missing.
func (s *source) commits(t *serial.Task, ids probes) (commits []txn.ForeignCommit, _ error) {
	listed, missing := s.listCommits(t, ids, s.m.now().Add(commitsTime))
	byBroker := map[int32][]string{}
	for _, c := range newestFirst(listed) { // the time may not suffice for all
		byBroker[c.broker] = append(byBroker[c.broker], c.ID)
	}
	var described []listedCommit
	deadline := s.m.now().Add(commitsTime)
	err := eachBroker(t, slices.Sorted(maps.Keys(byBroker)), func(t *serial.Task, broker int32) error {
		found, err := s.describeCommits(t, broker, byBroker[broker], deadline)
		described = append(described, found...)
		return err
	})
	bytes := 0
	for i, c := range newestFirst(described) {
		bytes += len(c.ID)
		if i == maxCommits || bytes > maxCommitBytes {
			dropped := fmt.Errorf("%d of %d exceed the limit; each Flink task's last two come first", len(described)-i, len(described))
			if other := cmp.Or(missing, err); other != nil {
				dropped = fmt.Errorf("%w; %w", dropped, other)
			}
			return commits, dropped
		}
		commits = append(commits, c.ForeignCommit)
	}
	return commits, cmp.Or(missing, err)
}

// listCommits asks every broker. It never asks for a coordinator, because that may create a topic.
func (s *source) listCommits(t *serial.Task, ids probes, deadline time.Time) (listed []listedCommit, _ error) {
	bytes, brokers := 0, s.brokerIDs()
	err := eachBroker(t, brokers, func(t *serial.Task, broker int32) error {
		req := kmsg.NewPtrListTransactionsRequest()
		req.StateFilters = []string{txn.CompleteCommit.String()}
		resp, err := askBefore[*kmsg.ListTransactionsResponse](t, s, broker, req, deadline)
		switch {
		case errors.Is(err, peer.ErrUnsupported):
			return errOldSource
		case err != nil:
			return err
		}
		for _, state := range resp.TransactionStates {
			if bytes += entryBytes + len(state.TransactionalID); bytes > maxGroupBytes {
				return errors.New("the source has too many transactional ids")
			}
			listed = append(listed, listedCommit{ForeignCommit: txn.ForeignCommit{ID: state.TransactionalID}, broker: broker})
		}
		if broker == brokers[0] {
			err = s.checkCommitsShown(t, broker, ids, deadline)
		}
		return cmp.Or(err, refusal(resp.ErrorCode, "Describe on the transactional ids"))
	})
	return listed, err
}

// checkCommitsShown fails unless the link's user may describe any transactional id.
func (s *source) checkCommitsShown(t *serial.Task, broker int32, ids probes, deadline time.Time) error {
	req := &kmsg.DescribeTransactionsRequest{TransactionalIDs: ids.names()}
	resp, err := askBefore[*kmsg.DescribeTransactionsResponse](t, s, broker, req, deadline)
	if err != nil || len(resp.TransactionStates) != len(ids) {
		return cmp.Or(err, errOmitted)
	}
	denied := map[string]bool{}
	for _, state := range resp.TransactionStates {
		denied[state.TransactionalID] = protocol.ErrorCode(state.ErrorCode) == protocol.TransactionalIDAuthorizationFailed
	}
	return ids.check("hides transactional ids", func(id string) bool { return denied[id] })
}

// seriesOf returns a transactional id without its last number. Flink leaves such a series for each task, with an id for each checkpoint.
func seriesOf(id string) string { return strings.TrimRight(id, "0123456789") }

// newestFirst sorts commits so that a limit drops the least useful. The last two of every series come first, which are all that a restore
// repeats, and then the newest: by their time, or else by their number. Producer ids have no order, because each broker takes them from
// its own block.
func newestFirst(listed []listedCommit) []listedCommit {
	slices.SortFunc(listed, func(a, b listedCommit) int {
		return cmp.Or(cmp.Compare(b.startMs, a.startMs), cmp.Compare(len(b.ID), len(a.ID)), cmp.Compare(b.ID, a.ID))
	})
	seen := map[string]int{}
	for i := range listed {
		series := seriesOf(listed[i].ID)
		listed[i].newer = min(seen[series], 2)
		seen[series]++
	}
	slices.SortStableFunc(listed, func(a, b listedCommit) int { return cmp.Compare(a.newer, b.newer) })
	return listed
}

// describeCommits returns those of a broker's transactional ids whose state is still a completed commit.
func (s *source) describeCommits(t *serial.Task, broker int32, ids []string, deadline time.Time) (commits []listedCommit, missing error) {
	mayBump, err := s.bumpsEpochs(t, broker, deadline)
	if err != nil {
		return nil, err
	}
	for run := range slices.Chunk(ids, maxCommits) {
		req := &kmsg.DescribeTransactionsRequest{TransactionalIDs: run}
		resp, err := askBefore[*kmsg.DescribeTransactionsResponse](t, s, broker, req, deadline)
		if err != nil || len(resp.TransactionStates) != len(run) {
			return commits, cmp.Or(err, errOmitted)
		}
		for _, state := range resp.TransactionStates {
			switch code := protocol.ErrorCode(state.ErrorCode); {
			case code == protocol.None && state.State == txn.CompleteCommit.String():
				commit := txn.ForeignCommit{
					ID: state.TransactionalID, ProducerID: state.ProducerID, Epoch: state.ProducerEpoch, MayBump: mayBump,
					TimeoutMs: state.TimeoutMillis,
				}
				commits = append(commits, listedCommit{ForeignCommit: commit, startMs: state.StartTimestamp})
			case code != protocol.TransactionalIDNotFound: // it has just expired
				missing = cmp.Or(missing, refusal(state.ErrorCode, "Describe on the transactional ids"))
			}
		}
	}
	return commits, missing
}

// bumpsEpochs reports whether the source has transaction version 2.
func (s *source) bumpsEpochs(t *serial.Task, broker int32, deadline time.Time) (bool, error) {
	req := &kmsg.ApiVersionsRequest{ClientSoftwareName: "kserver", ClientSoftwareVersion: "link"}
	resp, err := askBefore[*kmsg.ApiVersionsResponse](t, s, broker, req, deadline)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(resp.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == metadata.TransactionFeature && f.MaxVersionLevel >= 2
	}), refusal(resp.ErrorCode, "")
}
