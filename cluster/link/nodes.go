package link

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/txn"
	"kserver/cluster/metadata"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

const (
	// reportTimeout is how long a status waits for a broker, and nodeTimeout how long other work waits for a node.
	reportTimeout = 3 * time.Second
	nodeTimeout   = 15 * time.Second
	// MaxNodeBytes limits the JSON of a LinkNodes request. Senders fill one up to about chunkBytes.
	MaxNodeBytes = 16 << 20
	chunkBytes   = 512 << 10
)

// NodeRequest is a LinkNodes request from one broker to another. One field is set.
type NodeRequest struct {
	// Report names the link whose progress is wanted.
	Report string `json:"report,omitempty"`
	// Hold goes with Report. The mirrors with these ids forward nothing for HoldMs from now; 0 releases them.
	Hold   []metadata.UUID `json:"hold,omitzero"`
	HoldMs int64           `json:"hold_ms,omitempty"`
	// Probe is a link whose source the broker must be able to reach.
	Probe   *metadata.Link      `json:"probe,omitempty"`
	Offsets []*group.Copy       `json:"offsets,omitzero"`
	Commits []txn.ForeignCommit `json:"commits,omitzero"`
	// Copies asks for the groups that have copied offsets in these sorted topics.
	Copies []string `json:"copies,omitzero"`
	// Absences names copies that the source lacks.
	Absences []group.Absence `json:"absences,omitzero"`
	// Ends names partitions of ordinary topics that the broker leads.
	Ends []operations.Partition `json:"ends,omitzero"`
}

// NodeResponse is the response to a NodeRequest.
type NodeResponse struct {
	Progress []progress `json:"progress,omitzero"`
	// Traffic has this broker's counts for the mirrors that forward, by name.
	Traffic map[string]operations.MirrorTraffic `json:"traffic,omitzero"`
	// Returns is about the groups that this broker coordinates.
	Returns *returnReport `json:"returns,omitempty"`
	// Sync is set by the coordinator.
	Sync    *syncReport          `json:"sync,omitempty"`
	Offsets []group.Copied       `json:"offsets,omitzero"`
	Commits []protocol.ErrorCode `json:"commits,omitzero"`
	Copies  []group.Reading      `json:"copies,omitzero"`
	// Ends has operations.Unknown for a partition with an open transaction or an error.
	Ends []int64 `json:"ends,omitzero"`
}

// Serve answers another broker. done is called once, on any goroutine.
func (m *Manager) Serve(req *NodeRequest, done func(*NodeResponse, error)) {
	m.post(func() { m.requests.Go(func(t *serial.Task) { done(m.serve(t, req)) }) })
}

func (m *Manager) serve(t *serial.Task, req *NodeRequest) (*NodeResponse, error) {
	if req.Probe != nil {
		l := m.newLink(*req.Probe)
		defer l.stop()
		_, err := l.source.catalog(t, []string{}, false)
		return &NodeResponse{}, err
	}
	if len(req.Copies) > 0 {
		groups, err := m.readings(t, m.cfg.Groups.Copies, req.Copies)
		return &NodeResponse{Copies: groups}, err
	}
	m.storeAbsences(t, req.Absences)
	resp := &NodeResponse{Offsets: m.storeOffsets(t, req.Offsets), Commits: m.storeCommits(t, req.Commits), Ends: m.localEnds(t, req.Ends)}
	if l := m.find(req.Report); l != nil {
		l.holdMirrors(req.Hold, req.HoldMs)
		now, nowMs := m.now(), m.nowMs()
		for _, p := range l.led {
			l.inspect(p)
			own := p.progress(now, nowMs)
			own.OverQuota = p.of.forwards && l.outboxOf(p).quota.holdsBack(now)
			resp.Progress = append(resp.Progress, own)
		}
		resp.Traffic = m.traffic(l)
		resp.Returns = l.returns.report(now)
		if m.coordinates() {
			resp.Sync = l.sync.report(l.m.now(), l.State == operations.LinkPaused)
		}
	}
	return resp, nil
}

// askCoordinators passes requests to this broker's coordinators, and returns the results in order. It waits a moment for
// coordinators that are not ready, as those of a new topic are.
func askCoordinators[Q, R any](t *serial.Task, m *Manager, requests []Q, ask func(Q, func(R)), codeOf func(R) protocol.ErrorCode) []R {
	notReady := []protocol.ErrorCode{protocol.CoordinatorLoadInProgress, protocol.NotCoordinator, protocol.ConcurrentTransactions}
	results, deadline := make([]R, len(requests)), m.now().Add(reportTimeout)
	indexes := make([]int, len(requests))
	for i := range indexes {
		indexes[i] = i
	}
	_ = serial.Each(t, groupsAtOnce, indexes, func(t *serial.Task, i int) error {
		for ; ; t.Sleep(tick) {
			results[i] = serial.Await(t, func(done func(R)) { ask(requests[i], done) })
			if !slices.Contains(notReady, codeOf(results[i])) || m.now().After(deadline) {
				return nil
			}
		}
	})
	return results
}

// askBroker sends a request to a broker of this cluster, which may be this one.
func (m *Manager) askBroker(t *serial.Task, id int32, req *NodeRequest) (*NodeResponse, error) {
	if id == m.cfg.NodeID {
		return m.serve(t, req)
	}
	node, ok := m.cfg.Control.BrokerNode(id)
	if !ok {
		return nil, errors.New("a partition of this cluster has no leader")
	}
	class, timeout := "link", nodeTimeout
	if req.Report != "" {
		class, timeout = "link-report", reportTimeout
	}
	resp, err := call[NodeResponse](t, req, func(req kmsg.Request, done func(kmsg.Response, error)) {
		m.cfg.Peers.Send(node, class, req, timeout, done)
	})
	if err == nil && (len(resp.Offsets) != len(req.Offsets) || len(resp.Commits) != len(req.Commits) || len(resp.Ends) != len(req.Ends)) {
		err = fmt.Errorf("the response of broker %d is incomplete", id)
	}
	return resp, err
}

// change sends a change to the controller, and returns when this broker's links have it.
func (m *Manager) change(t *serial.Task, c *metadata.LinkChange) (refused []operations.Reason, _ error) {
	changed, err := call[metadata.LinkChanged](t, c, func(req kmsg.Request, done func(kmsg.Response, error)) {
		m.cfg.Control.Ask("link", req, nodeTimeout, done)
	})
	if err != nil {
		return nil, err
	}
	return changed.Refused, serial.Within[error](t, nodeTimeout, errTimeout, func(done func(error)) {
		m.cfg.Control.Await(changed.Offset, done)
	})
}

// call sends a LinkNodes request.
func call[R any](t *serial.Task, arguments any, send func(kmsg.Request, func(kmsg.Response, error))) (*R, error) {
	encoded, _ := json.Marshal(arguments) // plain values always encode
	var resp kmsg.Response
	err := serial.Await(t, func(done func(error)) {
		send(&protocol.LinkNodesRequest{Arguments: encoded}, func(r kmsg.Response, err error) {
			resp = r
			done(err)
		})
	})
	if err != nil {
		return nil, err
	}
	return resultOf[R](resp.(*protocol.LinkNodesResponse))
}

func resultOf[R any, A protocol.PrivateAPI](resp *protocol.PrivateResponse[A]) (*R, error) {
	if resp.ErrorCode != 0 {
		return nil, &protocol.Error{Code: protocol.ErrorCode(resp.ErrorCode), Message: *cmp.Or(resp.ErrorMessage, new(""))}
	}
	result := new(R)
	return result, json.Unmarshal(resp.Result, result)
}

// chunks divides items into runs whose weights add up to at most limit, or that have one item.
func chunks[T any](items []T, limit int, weight func(T) int) (runs [][]T) {
	sum := limit
	for _, item := range items {
		if sum += weight(item); sum > limit {
			runs, sum = append(runs, nil), weight(item)
		}
		runs[len(runs)-1] = append(runs[len(runs)-1], item)
	}
	return runs
}
