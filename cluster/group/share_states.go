package group

import (
	"sync"

	"kserver/cluster/coordinator"
	"kserver/cluster/group/assign"
	"kserver/protocol"
)

// ShareStates is where the state of a share group's records is stored. Methods call done once, on any goroutine.
type ShareStates interface {
	// Initialize begins a state at an offset, -1 for where the settings of the group say. A larger epoch replaces a state
	// that is there.
	Initialize(group string, p assign.Partition, epoch int32, start int64, done func(*protocol.Error))
	// Delete ends a state. One that is not there is no error.
	Delete(group string, p assign.Partition, done func(*protocol.Error))
	// Read tells how far the group has come.
	Read(group string, p assign.Partition, done func(ShareProgress, *protocol.Error))
}

// ShareProgress is how far a share group has come in a partition.
type ShareProgress struct {
	Start       int64 // the first record that may still be delivered; -1 if nobody has read from the partition yet
	Done        int32 // records from there on that are never delivered again, -1 unknown
	LeaderEpoch int32
	End         int64 // of the partition, -1 unknown
}

// statesToBegin are the partitions that members subscribe to and that have no state yet. If there are any,
// the caller must see that endInitializing is called.
func (s *shard) statesToBegin(ev *coordinator.Event, g *shareGroup) (assign.Partitions, error) {
	if g.initializing {
		return nil, nil
	}
	missing := without(g.subscribed(s.cfg.Topics), g.states.begun)
	if len(missing) == 0 {
		return nil, nil
	}
	next := g.states
	next.beginning = union(next.beginning, missing) // those of earlier attempts may have begun
	if err := ev.Write(g.statesRecord(s.cfg.Topics, next)); err != nil {
		return nil, err
	}
	g.initializing = true
	return missing, nil
}

// beginStates begins the states of partitions, of a group whose epoch is given.
func (c *Coordinator) beginStates(id string, epoch int32, missing assign.Partitions) {
	if len(missing) == 0 {
		return
	}
	var mu sync.Mutex
	var begun []assign.Partition
	all := newGather(len(missing), func() { c.endInitializing(id, assign.SetOf(begun)) })
	for _, p := range missing {
		c.cfg.ShareStates.Initialize(id, p, epoch, -1, func(err *protocol.Error) {
			if err != nil {
				c.cfg.Logger.Warn("the state of a share group does not begin, the next heartbeat tries again", "group", id, "partition", p.Index, "err", err)
			} else {
				mu.Lock()
				begun = append(begun, p)
				mu.Unlock()
			}
			all.done()
		})
	}
}

// endInitializing ends the attempt that statesToBegin started. The next heartbeat tries again for states that have not begun.
func (c *Coordinator) endInitializing(id string, begun assign.Partitions) {
	c.resume(c.PartitionFor(id), func(ev *coordinator.Event, s *shard) {
		if err := s.statesBegun(ev, id, begun); err != nil {
			s.log.Warn("partitions of a share group not noted, the next heartbeat tries again", "group", id, "err", err)
		}
	}, func(protocol.ErrorCode) {}) // the next coordinator makes its own attempt
}

// statesBegun ends an attempt to begin states, and lets the group's members have the partitions whose states have begun.
func (s *shard) statesBegun(ev *coordinator.Event, id string, begun assign.Partitions) error {
	g, ok := s.groups[id].(*shareGroup)
	if !ok {
		return nil
	}
	g.initializing = false
	if len(begun) == 0 {
		return nil
	}
	next := g.states
	next.beginning, next.begun = without(next.beginning, begun), union(next.begun, begun)
	return ev.Write(g.statesRecord(s.cfg.Topics, next), g.epochRecord(g.epoch+1, g.topicsHash))
}
