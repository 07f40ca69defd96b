package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"kserver/internal/health"
	"kserver/protocol/operations"
)

// confirmTimeout is how long the console waits for the controller to hear from every node.
const confirmTimeout = 10 * time.Second

func healthTabs() []link { return []link{{"/health", "Health"}, {"/moves", "Moves and repairs"}} }

// healthPage is the data of health.html.
type healthPage struct {
	status
	Partitions list[unhealthyRow]
	Slowness   slowness
}

// RecoveryPoint describes the state to which a restore would return.
func (p healthPage) RecoveryPoint() string { return health.RecoveryPoint(p.Health.Backup) }

// BackupLags describes the age of each kind of backup.
func (p healthPage) BackupLags() string { return health.BackupLags(p.Health.Backup) }

// unhealthyRow is a partition with its worst condition.
type unhealthyRow struct {
	operations.Partition
	Condition string
	Critical  bool
}

var unhealthyColumns = []sorting[unhealthyRow]{
	{"partition", column{Name: "Partition"}, func(a, b unhealthyRow) int { return comparePartitions(a.Partition, b.Partition) }},
	{"", column{Name: "State"}, nil},
}

func comparePartitions(a, b operations.Partition) int {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
}

func showHealth(v *visit) (any, error) {
	v.Title, v.Tabs = "Health", healthTabs()
	m, s, err := v.status()
	if err != nil {
		return nil, err
	}
	var rows []unhealthyRow
	listed := make(map[operations.Partition]bool)
	add := func(partitions operations.List[operations.Partition], condition string, critical bool) {
		for _, p := range slices.SortedFunc(slices.Values(partitions.Items), comparePartitions) {
			if !listed[p] {
				listed[p], rows = true, append(rows, unhealthyRow{p, condition, critical})
			}
		}
	}
	add(s.Health.Offline, "offline", true)
	add(s.Health.UnderMinISR, "under min ISR", true)
	add(s.Health.UnderReplicated, "under-replicated", false)
	partitions := newList(v.URL, rows, func(r unhealthyRow) string { return r.Topic }, unhealthyColumns)
	return healthPage{s, partitions, v.cluster.Slowness(v.ctx, m, s)}, nil
}

// showStop answers whether a node may be stopped, as kserver cluster health --node does: with a fresh
// status, and only after the controller has heard from every node.
func showStop(v *visit) (any, error) {
	id, err := strconv.ParseInt(v.form.Get("node"), 10, 32)
	if err != nil {
		return nil, problem(http.StatusBadRequest, "The URL must have the id of a node.")
	}
	v.Title, v.Tabs = fmt.Sprintf("May node %d be stopped now?", id), healthTabs()
	ctx, cancel := context.WithTimeout(v.ctx, confirmTimeout)
	defer cancel()
	s, err := health.Confirm(ctx, v.cluster.describeStatus, func(s *operations.Status) bool {
		n := s.Node(int32(id))
		return n != nil && n.SafeToStop
	})
	if err != nil {
		return nil, problem(explain(err).status, "The console cannot tell whether node %d may be stopped. %s", id, explainStatus(err))
	}
	n := s.Node(int32(id))
	if n == nil && s.Controller == operations.NoController { // a broker does not know all controllers
		return nil, problem(http.StatusServiceUnavailable, "The state of node %d is unknown: no active controller has reported it.", id)
	}
	if n == nil {
		return nil, problem(http.StatusNotFound, "The cluster has no node %d.", id)
	}
	return struct {
		*operations.Node
		Unchecked []string
		At        time.Time
	}{n, s.Health.Unchecked, time.Now()}, nil
}
