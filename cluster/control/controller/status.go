package controller

import (
	"encoding/json"
	"slices"

	"kserver/cluster/agreement"
	"kserver/cluster/control/balancer"
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/internal/health"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// addActivity adds what the controller is doing to a status. It runs on the executor, and must not leave
// references to mutable state in s. Work that needs only the image belongs in describeStatus, in the background.
func (c *Controller) addActivity(s *operations.Status) {
	s.Balancer = c.balancer.Describe()
	s.Repairs = c.repairStatus()
	s.MoveRates = c.draft.HasMoveRates()
}

// describeStatus handles DescribeStatus. The work that visits every partition runs in the background,
// so that frequent requests do not delay heartbeats and elections.
func (c *Controller) describeStatus(done func(*protocol.DescribeStatusResponse)) {
	if c.term == nil {
		done(&protocol.DescribeStatusResponse{ErrorCode: int16(protocol.NotController)})
		return
	}
	var s operations.Status
	c.addActivity(&s)
	cluster := c.observe(c.draft)
	cluster.Damaged = s.Repairs.Total
	image, known, stores := c.draft, c.evidence.Clone(), c.storeReports(c.draft)
	plan := elect.NewPlan(image, &known.View, c.settings, c.awake.Now())
	cluster.Why = func(p operations.Partition) (string, []int32) {
		t, _ := image.Topic(p.Topic)
		wait := plan.Why(t, p.Index)
		return wait.Reason, wait.Brokers
	}
	c.cfg.Background.Post(func() {
		s.Moves, s.MovesProgress = balancer.DescribeMoves(image, known.Usage())
		cluster.Backup = describeBackup(image, stores)
		judged := health.Evaluate(cluster)
		s.Controller, s.Nodes, s.Health = judged.Controller, judged.Nodes, judged.Health
		judgeLeaderRacks(image, &s.Health)
		result, err := json.Marshal(s)
		if err != nil {
			panic(err)
		}
		done(&protocol.DescribeStatusResponse{Result: result})
	})
}

// observe describes the cluster as the active controller sees it: the image, the sessions and the quorum.
func (c *Controller) observe(image *metadata.MetadataImage) *health.Cluster {
	cluster := c.Cluster(image)
	cluster.Controller, cluster.Controllers = c.cfg.NodeID, c.cfg.Members()
	cluster.Differences = append(cluster.Differences, c.cfg.Clocks.Differences()...)
	for i := range cluster.Brokers {
		n := &cluster.Brokers[i]
		b, _ := image.Broker(n.ID)
		state := c.evidence.Broker(b.ID)
		silent, heard := c.evidence.Silence(b)
		switch {
		case b.ID == c.localBroker():
			if silent = 0; b.Fenced || !c.cfg.Serving() { // after a restart, the image still has the old registration
				n.AsBroker = operations.RoleFenced
			}
		case !heard && !b.Fenced:
			n.SilentMs = operations.NeverHeard
			continue
		case !heard:
			continue
		case b.Fenced:
			n.AsBroker = operations.RoleFenced
		}
		n.SilentMs, n.Logins = silent.Milliseconds(), state.Logins()
		n.OfflineLogDirs, n.FullLogDir, n.StalledLogDir = state.Dirs().Offline, state.Dirs().Full.Any(), state.Dirs().Stalled.Any()
		n.SlowCPU = slices.Contains(c.evidence.Slow(), metadata.SlowCPU(b.ID))
		for _, part := range c.evidence.Slow() {
			if part.Broker == b.ID && !n.SlowCPU {
				n.SlowLogDir, n.SlowLink = n.SlowLogDir || !part.IsLink(), n.SlowLink || part.IsLink()
			}
		}
		if b.ID == c.localBroker() && len(image.Brokers()) == 1 && c.cfg.LocalDirs != nil {
			observeOwnDirs(cluster, n, image, c.cfg.LocalDirs())
		}
	}
	if offline := c.ledButUnavailable(image); len(offline) > 0 {
		markOffline(cluster, func(p health.Partition) bool { return offline[p.Partition] })
	}
	return cluster
}

// ledButUnavailable returns the partitions whose leader serves nothing. The local broker may send no heartbeats, so it is asked.
func (c *Controller) ledButUnavailable(image *metadata.MetadataImage) map[operations.Partition]bool {
	found := make(map[operations.Partition]bool)
	for _, b := range image.Brokers() {
		ids := c.evidence.Broker(b.ID).Unavailable()
		if b.ID == c.localBroker() && c.cfg.LocalUnavailable != nil && c.cfg.Serving() {
			ids = c.cfg.LocalUnavailable()
		}
		for _, id := range ids {
			if t, p := image.Partition(id); p != nil && p.Leader == b.ID {
				found[operations.Partition{Topic: t.Name, Index: id.Index}] = true
			}
		}
	}
	return found
}

// observeOwnDirs adds the state of the log directories of a cluster's only broker, n. With no broker to
// fail over to, it may send no heartbeats, and the metadata still shows leaders on its failed directories.
func observeOwnDirs(cluster *health.Cluster, n *operations.Node, image *metadata.MetadataImage, dirs []engine.DirInfo) {
	b, _ := image.Broker(n.ID)
	offline, failed := slices.Clone(b.LogDirs), 0
	n.FullLogDir, n.StalledLogDir = false, false
	for _, d := range dirs {
		if d.Err != nil {
			failed++
			continue
		}
		offline = slices.DeleteFunc(offline, func(id metadata.UUID) bool { return id == d.ID })
		n.FullLogDir, n.StalledLogDir = n.FullLogDir || d.Full, n.StalledLogDir || d.Stalled
	}
	if n.OfflineLogDirs = max(failed, len(offline)); n.OfflineLogDirs == 0 {
		return
	}
	markOffline(cluster, func(p health.Partition) bool {
		t, _ := image.Topic(p.Topic)
		isOffline := func(id metadata.UUID) bool { return slices.Contains(offline, id) }
		return failed == len(dirs) || slices.ContainsFunc(t.Partitions[p.Index].Directories, isOffline)
	})
}

// markOffline takes the leader from partitions that have one only in the metadata.
func markOffline(cluster *health.Cluster, offline func(health.Partition) bool) {
	all := cluster.Partitions
	cluster.Partitions = func(yield func(health.Partition) bool) {
		for p := range all {
			if offline(p) {
				p.Leader = metadata.NoLeader
			}
			if !yield(p) {
				return
			}
		}
	}
}

// Cluster describes the cluster as far as an image shows it, without the quorum. Any goroutine may call it,
// also while the controller is inactive.
func (c *Controller) Cluster(image *metadata.MetadataImage) *health.Cluster {
	cluster := &health.Cluster{Controller: operations.NoController, States: map[int32]operations.NodeState{}}
	for _, b := range image.Brokers() {
		n := operations.Node{ID: b.ID, AsBroker: operations.RoleUp}
		switch {
		case b.Fenced:
			n.AsBroker = operations.RoleDown
		case b.InControlledShutdown:
			n.AsBroker = operations.RoleStopping
		}
		if b.Rack != nil {
			n.Rack = *b.Rack
		}
		if b.RunsKafka() {
			cluster.Uncompared = append(cluster.Uncompared, b.ID)
		}
		cluster.Brokers = append(cluster.Brokers, n)
	}
	cluster.Differences = agreement.Differences(image)
	for _, id := range image.NodesOutOfService() {
		cluster.States[id] = operations.NodeState(image.NodeState(id))
	}
	cluster.Partitions = func(yield func(health.Partition) bool) {
		defaultMinISR := c.settings.StrictestMinISR(image, &metadata.Topic{})
		for t := range image.Topics() {
			minISR := defaultMinISR
			if _, own := t.Configs[minISRKey]; own {
				minISR = c.settings.StrictestMinISR(image, t)
			}
			for i, p := range t.Partitions {
				if !yield(health.Partition{
					Partition: operations.Partition{Topic: t.Name, Index: int32(i)}, Leader: p.Leader, Replicas: p.Replicas, ISR: p.ISR,
					Adding: len(p.Adding), Removing: len(p.Removing), MinISR: p.MinISR(minISR),
				}) {
					return
				}
			}
		}
	}
	return cluster
}

// stopRisks returns the reasons why a node must not be stopped now. It runs on the executor.
func (c *Controller) stopRisks(image *metadata.MetadataImage, id int32) []string {
	s := health.Evaluate(c.observe(image))
	if n := s.Node(id); n != nil {
		return n.StopRisks
	}
	return nil
}
