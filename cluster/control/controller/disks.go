package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
)

// Every heartbeat names the broker's log directories that are full or hang. The controller decides for each
// partition what follows from that (reconcile), so the replicas on the broker's other disks are not affected.
//
// A full broker is never fenced: it serves consumers, and is the source of the moves that free its space.

// dirsState is what the last heartbeat said about a broker's log directories.
type dirsState struct {
	offline       int
	full, stalled metadata.DirSet
}

// impaired reports whether a directory that is online cannot take records.
func (d *dirsState) impaired() bool { return d.full.Any() || d.stalled.Any() }

// partlyStalled reports whether a disk hangs while the rest of the broker works.
func (d *dirsState) partlyStalled() bool { return d.stalled.Any() && !d.stalled.All }

// handleDirs takes the state of a broker's log directories from its heartbeat.
func (c *Controller) handleDirs(b *metadata.Broker, req *kmsg.BrokerHeartbeatRequest, report *metadata.BrokerReport) {
	state := c.sessions.of(b.ID)
	before := state.dirs
	state.dirs = dirsState{offline: len(req.OfflineLogDirs), full: report.Full, stalled: report.Stalled}
	if report.Stalled.Any() && !before.stalled.Any() {
		c.log.Warn("broker has a stalled disk: its replicas there leave every ISR that has another member", "broker", b.ID)
	}
	if report.Full.Any() && !before.full.Any() {
		c.log.Warn("broker has a full disk: other replicas lead its partitions there, where enough of them have space", "broker", b.ID)
	}
	if !b.Fenced && !(before.full.Equal(report.Full) && before.stalled.Equal(report.Stalled)) {
		c.sessions.leaders.version = 0 // other preferred replicas may be ready now
		c.reconcileAll()
	}
	if len(report.OutOfSpace) > 0 {
		c.dropFollowers(b.ID, report.OutOfSpace)
	}
}

// dropFollowers removes followers that cannot append from their ISRs, so that producers need not wait for
// replica.lag.time.max.ms. The followers of idle partitions stay in sync, however full their disk is.
func (c *Controller) dropFollowers(broker int32, followers []metadata.LogEnd) {
	c.start(&operation{
		plan: func(image *metadata.MetadataImage) (records []metadata.Record) {
			seen := map[metadata.PartitionID]bool{}
			for _, f := range followers {
				t, p, ok := findReplica(image, metadata.ReplicaID{PartitionID: f.PartitionID, Broker: broker})
				if !ok || seen[f.PartitionID] || p.LeaderEpoch != f.LeaderEpoch || p.Leader == broker || p.Leader == metadata.NoLeader {
					continue
				}
				seen[f.PartitionID] = true
				pc := c.change(image, t, f.Index)
				pc.keepInISR(func(id int32) bool { return id != broker })
				records = pc.appendTo(records)
			}
			return records
		},
		done: c.logFailure("remove followers on a full disk from their ISRs"),
	})
}

// keepsUnfenced reports whether a broker stays unfenced although it asks to be fenced because of its disks. Only a
// broker that hangs as a whole is fenced, and not if it is the last in an ISR: that would take the partition
// offline, or lose records in an unclean election.
func (c *Controller) keepsUnfenced(b *metadata.Broker) bool {
	dirs := &c.sessions.peek(b.ID).dirs
	if !dirs.stalled.All {
		return dirs.partlyStalled() || dirs.full.All // earlier releases ask when all their disks are full
	}
	for t := range c.draft.Topics() {
		if b.Active() && slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return slices.Contains(p.ISR, b.ID) }) {
			return true
		}
	}
	return false
}
