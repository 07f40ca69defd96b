package group

import (
	"maps"
	"slices"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// A cluster link copies the start offsets of a share group into its share states, and leaves those partitions initializing.
// So no member is assigned one, and a later copy may replace it. When the link admits a member, or an operator sets the offsets,
// the partitions become initialized, and are the group's own.

// shareCopies is what a link has copied since the group was loaded. It saves the writes of offsets that have not changed.
type shareCopies struct {
	starts shareStarts
	readMs int64 // Copy.ReadMs
}

type shareStarts map[assign.Partition]*shareStart

// shareStart is a copied start offset. first means that the state may have an earlier copy, from before the group was loaded.
type shareStart struct {
	CopiedOffset
	first bool
}

// ShareReport is what the source of a link has stored about a share partition. CopiedOffset.Offset is higher than Start if the link
// could prove that the records between them are done.
type ShareReport struct {
	Start int64 `json:"start"`
	// Done counts the records from Start on that need no delivery, at most.
	Done int64 `json:"done"`
}

// stillHolds reports whether a copy says as much as a later one. That may have a lower offset only because new records have
// arrived, which ends the link's proof. After a reset, no record is done.
func (o CopiedOffset) stillHolds(later CopiedOffset) bool {
	onlyProofEnded := later.Offset < o.Offset && later.Share.Start == o.Share.Start && later.Share.Start+later.Share.Done >= o.Offset
	return later.Offset == o.Offset || onlyProofEnded
}

// copyShareStarts is CopyOffsets for a share group.
func (c *Coordinator) copyShareStarts(from *Copy, done func(Copied)) {
	var result Copied
	var starts shareStarts
	var epoch int32
	c.onShare(from.Group, func(ev *coordinator.Event, s *shard) (err error) {
		g, err := s.shareGroupFor(from)
		if err != nil {
			return err
		}
		changed := s.changedStarts(g, from, &result)
		if len(changed) == 0 || from.ValidateOnly {
			return nil
		}
		epoch, err = s.beginShareCopy(ev, g, changed.partitions(), from.ReadMs)
		if err == nil {
			starts = changed
		}
		return err
	}, func(err error) {
		switch {
		case err != nil:
			if starts != nil { // a write timeout does not reload the group, so clear the flag
				c.endInitializing(from.Group, nil)
			}
			done(Copied{Code: coordinator.AppendError(err)})
		case starts == nil:
			done(result)
		default:
			c.storeShareStarts(from.Group, epoch, starts, func(code protocol.ErrorCode) {
				if code != protocol.None {
					result.Code = code
				}
				done(result)
			})
		}
	})
}

// shareGroupFor returns the group of a copy, which may be new.
func (s *shard) shareGroupFor(from *Copy) (*shareGroup, error) {
	switch g := s.groups[from.Group].(type) {
	case *shareGroup:
		return g, nil
	case nil:
		if !s.hasRoomForCopies() {
			return nil, &protocol.Error{Code: protocol.PolicyViolation}
		}
		return newShareGroup(from.Group), nil
	}
	return nil, &protocol.Error{Code: protocol.InconsistentGroupProtocol}
}

// changedStarts returns the offsets of a copy that are to be stored, and describes the others in result.
func (s *shard) changedStarts(g *shareGroup, from *Copy, result *Copied) shareStarts {
	changed := shareStarts{}
	for _, o := range from.Offsets {
		topic, _ := s.cfg.Topics.TopicByName(o.Topic)
		p := assign.Partition{Topic: topic.ID, Index: o.Partition}
		earlier, start := g.copies.starts[p], o.Offset
		switch {
		case !s.isMirror(o.Topic) || o.Partition >= topic.Partitions:
			result.Code = protocol.UnknownTopicOrPartition
			result.noteOutdated(o.Topic)
		case g.states.initialized.Has(p):
			result.Own = result.Own || !s.reads(g, topic)
			continue
		case earlier == nil || !earlier.stillHolds(o) || !g.states.initializing.Has(p):
			changed[p] = &shareStart{o, earlier == nil}
			result.noteOutdated(o.Topic)
		default:
			start = earlier.Offset
		}
		result.Repeats = result.Repeats || start < o.Share.Start+o.Share.Done
	}
	return changed
}

// beginShareCopy persists the partitions as initializing, and returns the epoch of their new states. Unless it fails, the caller
// must call storeShareStarts or endInitializing.
func (s *shard) beginShareCopy(ev *coordinator.Event, g *shareGroup, partitions assign.Partitions, readMs int64) (epoch int32, _ error) {
	latestMs := s.cfg.Majority.Agreed(ev.Now()).Add(maxAhead).UnixMilli()
	switch {
	case readMs > latestMs || (readMs < g.copies.readMs && g.copies.readMs <= latestMs):
		return 0, &protocol.Error{Code: protocol.UnstableOffsetCommit}
	case g.initializing:
		return 0, &protocol.Error{Code: protocol.CoordinatorLoadInProgress}
	}
	next := g.states
	next.initializing = union(next.initializing, partitions)
	epoch = g.epoch + 1
	if err := ev.Write(g.epochRecord(epoch, g.topicsHash), g.statesRecord(s.cfg.Topics, next)); err != nil {
		return 0, err
	}
	g = s.groups[g.id].(*shareGroup)
	g.initializing, g.copies.readMs = true, readMs
	for _, p := range partitions { // until the new start is known to be stored
		delete(g.copies.starts, p)
	}
	return epoch, nil
}

// storeShareStarts completes what beginShareCopy has begun.
func (c *Coordinator) storeShareStarts(id string, epoch int32, starts shareStarts, done func(protocol.ErrorCode)) {
	initialize := func(p assign.Partition, done func(*protocol.Error)) {
		start := starts[p]
		if !start.first {
			c.cfg.ShareStates.Initialize(id, p, epoch, start.Offset, done)
			return
		}
		c.copiedStart(id, p, start.Offset, func(stored int64, err *protocol.Error) {
			if err != nil {
				done(err)
				return
			}
			if (CopiedOffset{Offset: stored, Share: start.Share}).stillHolds(start.CopiedOffset) {
				start.Offset = stored
			}
			c.cfg.ShareStates.Initialize(id, p, epoch, start.Offset, done)
		})
	}
	eachShareState(starts.partitions(), initialize, func(stored assign.Partitions) {
		c.resume(c.PartitionFor(id), func(_ *coordinator.Event, s *shard) {
			if g, ok := s.groups[id].(*shareGroup); ok {
				g.initializing = false
				for _, p := range stored {
					g.copies.starts[p] = starts[p]
				}
			}
			if len(stored) < len(starts) {
				done(protocol.CoordinatorNotAvailable)
			} else {
				done(protocol.None)
			}
		}, done)
	})
}

func (starts shareStarts) partitions() assign.Partitions {
	return assign.SetOf(slices.Collect(maps.Keys(starts)))
}

// withoutUnreadMirrors removes the partitions that a member must not get while it waits for a link.
func (s *shard) withoutUnreadMirrors(g *shareGroup, partitions assign.Partitions) assign.Partitions {
	return slices.DeleteFunc(partitions, func(p assign.Partition) bool {
		topic, _ := s.cfg.Topics.TopicByID(p.Topic)
		return s.isUnreadMirror(g, topic.Name)
	})
}

// copiedStart calls done with the start offset that a link has copied into a share state, or else with otherwise.
func (c *Coordinator) copiedStart(id string, p assign.Partition, otherwise int64, done func(int64, *protocol.Error)) {
	topic, _ := c.cfg.Topics.TopicByID(p.Topic)
	mirroring := c.cfg.Mirroring(topic.Name)
	if mirroring.UntilMs == 0 {
		done(otherwise, nil)
		return
	}
	c.cfg.ShareStates.Read(id, p, func(copied ShareProgress, err *protocol.Error) {
		switch {
		case err != nil || copied.Start < 0:
			done(otherwise, err)
		case int(p.Index) < len(mirroring.Cuts): // see offset_cut.go
			done(min(copied.Start, mirroring.Cuts[p.Index].End), nil)
		default:
			done(copied.Start, nil)
		}
	})
}

// sharePresence is Presence for a share group. A topic that it has begun to read stays its own, with or without members.
func (s *shard) sharePresence(g *shareGroup) (found Presence) {
	for _, t := range s.describePartitions(g.states.initialized).TopicPartitions {
		found.Own = append(found.Own, t.Topic)
	}
	for _, t := range s.describePartitions(g.states.initializing).TopicPartitions {
		found.Copied = append(found.Copied, t.Topic)
	}
	slices.Sort(found.Own)
	slices.Sort(found.Copied)
	found.Read = found.Own
	return found
}
