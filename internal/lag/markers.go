package lag

import "context"

// tail is what is known of the end of a partition. After transactions, every group that has read all records still lags by their
// markers, so one lookup serves all groups.
type tail struct {
	end  int64 // of the partition, when this was true
	from int64 // only markers and aborted records lie between this offset and end
}

// note records that no record lies between from and end. They are equal if the last offset has one.
func (t *tail) note(from, end int64) {
	if t.end != end || from < t.from {
		*t = tail{end, from}
	}
}

// onlyMarkers reports whether the partition is known to have no record from an offset on. Tracker.mu is held.
func (p *partition) onlyMarkers(offset int64) bool {
	return p.growth.tail.end == p.End && offset >= p.growth.tail.from
}

// readTails looks up the last offset of the partitions in which a group lacks only that one, for at most Config.MaxTimes in a round.
func (r *round) readTails(ctx context.Context, batch []GroupLag) error {
	var positions []Position
	r.mu.Lock()
	for i := range batch {
		for j := range batch[i].Lags {
			l := &batch[i].Lags[j]
			offset, waits := l.next()
			if waits && offset == l.End-1 && !l.log.tailAsked && l.log.growth.tail.end != l.End && r.tails < r.cfg.MaxTimes {
				positions, l.log.tailAsked, r.tails = append(positions, Position{l.TopicPartition, offset}), true, r.tails+1
			}
		}
	}
	r.mu.Unlock()
	if len(positions) == 0 {
		return nil
	}
	stamps, err := r.source.Times(ctx, positions)
	r.mu.Lock()
	defer r.mu.Unlock()
	for p, at := range stamps {
		if log := r.partitions[p.Topic][p.Partition]; at.Time.IsZero() && !at.Partial {
			log.growth.tail.note(p.Offset, log.End)
		} else {
			log.growth.tail.note(log.End, log.End)
		}
	}
	return err
}
