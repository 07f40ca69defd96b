package group

import (
	"slices"
	"sync"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// ShareStates stores the delivery state of share partitions. Each method calls done once, on any goroutine.
type ShareStates interface {
	// Initialize creates a partition's state with the given start offset. If start is -1, the
	// group's offset reset config decides. A higher epoch replaces an existing state.
	Initialize(group string, p assign.Partition, epoch int32, start int64, done func(*protocol.Error))
	// Delete deletes a partition's state. A missing state is not an error.
	Delete(group string, p assign.Partition, done func(*protocol.Error))
	// Read returns the group's progress in a partition.
	Read(group string, p assign.Partition, done func(ShareProgress, *protocol.Error))
}

// ShareProgress is a share group's position in a partition.
type ShareProgress struct {
	Start       int64 // first offset that may still be delivered; -1 if the group has not read the partition yet
	Done        int32 // number of records at or after Start whose delivery is complete; -1 if unknown
	LeaderEpoch int32
	End         int64 // end offset of the partition; -1 if unknown
}

// statesToInitialize marks the subscribed partitions without an initialized state as initializing, and
// returns them. If it returns any, the caller must ensure that endInitializing is called. held is Client.Held.
func (s *shard) statesToInitialize(ev *coordinator.Event, g *shareGroup, held bool) (assign.Partitions, error) {
	if g.initializing {
		return nil, nil
	}
	missing := without(g.subscribed(s.cfg.Topics), g.states.initialized)
	if held {
		missing = s.withoutUnreadMirrors(g, missing)
	}
	if len(missing) == 0 {
		return nil, nil
	}
	g.added = union(g.added, g.states.addedAmong(missing))
	next := g.states
	next.initializing = union(next.initializing, missing) // keep earlier attempts: they may have succeeded
	if err := ev.Write(g.statesRecord(s.cfg.Topics, next)); err != nil {
		return nil, err
	}
	g.initializing = true
	return missing, nil
}

// addedAmong returns those of the partitions that are new to the group, although their topic is not.
func (st shareStates) addedAmong(missing assign.Partitions) assign.Partitions {
	known := make(map[assign.TopicID]bool)
	for _, p := range slices.Concat(st.initialized, st.initializing) {
		known[p.Topic] = true
	}
	return slices.DeleteFunc(without(missing, st.initializing), func(p assign.Partition) bool { return !known[p.Topic] })
}

// initializeStates initializes the share states of the missing partitions at the given group epoch.
// Those in added start at offset 0, so that the records written before the group noticed the new
// partitions are delivered. For the others, the group's offset reset config decides. An offset from a cluster link overrides both.
func (c *Coordinator) initializeStates(id string, epoch int32, missing, added assign.Partitions) {
	if len(missing) == 0 {
		return
	}
	initialize := func(p assign.Partition, done func(*protocol.Error)) {
		end := func(err *protocol.Error) {
			if err != nil {
				c.cfg.Logger.Warn("cannot initialize share group state: will retry at the next heartbeat",
					"group", id, "partition", p.Index, "err", err)
			}
			done(err)
		}
		start := int64(-1)
		if added.Has(p) {
			start = 0
		}
		c.copiedStart(id, p, start, func(start int64, err *protocol.Error) {
			if err != nil {
				end(err)
				return
			}
			c.cfg.ShareStates.Initialize(id, p, epoch, start, end)
		})
	}
	eachShareState(missing, initialize, func(begun assign.Partitions) { c.endInitializing(id, begun) })
}

// eachShareState runs an operation for all partitions at once, and calls done with those for which it has succeeded.
func eachShareState(partitions assign.Partitions, run func(assign.Partition, func(*protocol.Error)), done func(assign.Partitions)) {
	var mu sync.Mutex
	var succeeded []assign.Partition
	all := newGather(len(partitions), func() { done(assign.SetOf(succeeded)) })
	for _, p := range partitions {
		run(p, func(err *protocol.Error) {
			if err == nil {
				mu.Lock()
				succeeded = append(succeeded, p)
				mu.Unlock()
			}
			all.done()
		})
	}
}

// endInitializing ends the attempt that statesToInitialize started. The next heartbeat retries the
// partitions that failed.
func (c *Coordinator) endInitializing(id string, begun assign.Partitions) {
	c.resume(c.PartitionFor(id), func(ev *coordinator.Event, s *shard) {
		if err := s.statesInitialized(ev, id, begun); err != nil {
			s.log.Warn("cannot record the initialized partitions of a share group: will retry at the next heartbeat", "group", id, "err", err)
		}
	}, func(protocol.ErrorCode) {}) // the next coordinator makes its own attempt
}

// statesInitialized ends an initialization attempt. It persists the partitions in begun as initialized
// and bumps the group epoch, so that they get assigned.
func (s *shard) statesInitialized(ev *coordinator.Event, id string, begun assign.Partitions) error {
	g, ok := s.groups[id].(*shareGroup)
	if !ok {
		return nil
	}
	g.initializing, g.added = false, without(g.added, begun)
	if len(begun) == 0 {
		return nil
	}
	next := g.states
	next.initializing, next.initialized = without(next.initializing, begun), union(next.initialized, begun)
	return ev.Write(g.statesRecord(s.cfg.Topics, next), g.epochRecord(g.epoch+1, g.topicsHash))
}
