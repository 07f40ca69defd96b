package quorum

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/protocol/recordbatch"
)

const (
	// readBytes is how much of the log is read at a time.
	readBytes = 1 << 20
	// membershipBytes is the size of the largest batch that is checked for a membership change.
	membershipBytes = 16 << 10
)

// entry locates the batch of one Raft entry in the log. The entries of a batch of Kafka are all equal.
type entry struct {
	base  int64 // offset of its first record
	epoch int32
}

// storage is the log as raft sees it. It implements raft.Storage.
type storage struct {
	log Log
	// base is the index just before entries[0], and baseEpoch is the epoch at that index. They come from
	// a snapshot or from the last deleted entry. Both are 0 while no entry has been deleted.
	base      uint64
	baseEpoch int32
	entries   []entry
	// firstOwn is the index of the first entry that Kafka did not write: notTakenOver if Kafka wrote all
	// of them, and 0 if it wrote none. See takeover.go.
	firstOwn uint64
	appended int64 // bytes found at startup or appended since; never decreases
	hard     pb.HardState
	conf     *pb.ConfState
	snapshot func() (*pb.Snapshot, error) // for a controller that needs deleted entries
	buf      []byte                       // for Append
	applied  *uint64                      // Quorum.applied
	// damaged is the last applied entry that a follower needed in vain. An earlier snapshot would not get it past the damage.
	damaged uint64
	// unreadable is the damage of an entry that is not applied. Raft has got a false entry, so its output must not be used.
	unreadable error
}

// openStorage indexes the batches after the snapshot from, or all batches if from is nil.
func openStorage(log Log, from *snapshot) (*storage, error) {
	s := &storage{log: log}
	next := int64(0)
	if from != nil {
		s.base, s.baseEpoch, next = from.Index, from.id.Epoch, from.id.EndOffset
		if from.byKafka {
			s.firstOwn = notTakenOver
		}
	}
	for next < log.End() {
		b, err := log.Read(next, readBytes)
		if err != nil {
			return nil, err
		}
		for rest := b; len(rest) > 0; {
			var batch recordbatch.Batch
			if batch, rest, err = recordbatch.Next(rest); err != nil {
				return nil, fmt.Errorf("quorum: batch at offset %d: %w", next, err)
			}
			if batch.BaseOffset() != next {
				return nil, fmt.Errorf("%w: expected a batch at offset %d, but its base offset is %d", engine.ErrCorrupt, next, batch.BaseOffset())
			}
			if epoch := batch.PartitionLeaderEpoch(); epoch < s.lastEpoch() {
				return nil, fmt.Errorf("%w: the epoch falls from %d to %d at offset %d", engine.ErrCorrupt, s.lastEpoch(), epoch, next)
			}
			if err := s.index(batch); err != nil {
				return nil, err
			}
			s.appended += int64(len(batch))
			next = batch.NextOffset()
		}
	}
	return s, nil
}

// index adds the entries of the next batch of the log.
func (s *storage) index(b recordbatch.Batch) error {
	n, err := s.countEntries(b)
	for range n {
		s.entries = append(s.entries, entry{b.BaseOffset(), b.PartitionLeaderEpoch()})
	}
	return err
}

func (s *storage) last() uint64 { return s.base + uint64(len(s.entries)) }

// lastEpoch returns the epoch of the entry at the last index.
func (s *storage) lastEpoch() int32 {
	if len(s.entries) == 0 {
		return s.baseEpoch
	}
	return s.at(s.last()).epoch
}

// at returns the entry at index, which must be greater than base.
func (s *storage) at(index uint64) entry { return s.entries[index-s.base-1] }

// end returns the offset after the entry at index, or 0 if index is below base and the offset is unknown.
func (s *storage) end(index uint64) int64 {
	if index < s.base {
		return 0
	}
	if index < s.last() {
		return s.at(index + 1).base
	}
	return s.log.End()
}

// dropBefore removes the entries that start before offset.
func (s *storage) dropBefore(offset int64) {
	n := 0
	for n < len(s.entries) && s.entries[n].base < offset {
		s.baseEpoch = s.entries[n].epoch
		n++
	}
	s.base += uint64(n)
	s.entries = slices.Clone(s.entries[n:])
}

// InitialState implements raft.Storage.
func (s *storage) InitialState() (*pb.HardState, *pb.ConfState, error) { return &s.hard, s.conf, nil }

// FirstIndex implements raft.Storage.
func (s *storage) FirstIndex() (uint64, error) { return s.base + 1, nil }

// LastIndex implements raft.Storage.
func (s *storage) LastIndex() (uint64, error) { return s.last(), nil }

// Snapshot implements raft.Storage.
func (s *storage) Snapshot() (*pb.Snapshot, error) { return s.snapshot() }

// Term implements raft.Storage.
func (s *storage) Term(index uint64) (uint64, error) {
	switch {
	case index == s.base:
		return uint64(s.baseEpoch), nil
	case index < s.base:
		return 0, raft.ErrCompacted
	case index > s.last():
		return 0, raft.ErrUnavailable
	}
	return uint64(s.at(index).epoch), nil
}

// Entries implements raft.Storage.
func (s *storage) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	if lo <= s.base {
		return nil, raft.ErrCompacted
	}
	if hi > s.last()+1 {
		return nil, raft.ErrUnavailable
	}
	var out []*pb.Entry
	for size := uint64(0); lo < hi; {
		b, err := s.log.Read(s.at(lo).base, int(min(maxSize-min(size, maxSize), readBytes)))
		switch corrupt := errors.Is(err, engine.ErrCorrupt); {
		case corrupt && lo <= *s.applied: // Raft sends a snapshot instead; see DropDamaged
			s.damaged = max(s.damaged, lo)
			return nil, raft.ErrCompacted
		case corrupt: // Raft would panic on an error
			s.unreadable = err
			return append(out, &pb.Entry{Index: new(lo), Term: new(uint64(s.at(lo).epoch))}), nil
		case err != nil:
			return nil, err
		}
		for len(b) > 0 && lo < hi {
			batch, rest, err := recordbatch.Next(b)
			if err != nil {
				return nil, fmt.Errorf("quorum: entry %d: %w", lo, err)
			}
			if size += uint64(len(batch)); size > maxSize && len(out) > 0 {
				return out, nil
			}
			for ; s.isPlaceholder(lo); lo++ {
				out = append(out, &pb.Entry{Index: new(lo), Term: new(uint64(s.at(lo).epoch)), Data: placeholder})
				if lo+1 == hi {
					return out, nil
				}
			}
			e := &pb.Entry{Index: new(lo), Term: new(uint64(s.at(lo).epoch)), Data: batch}
			if change := membershipOf(batch); change != nil {
				e.Type, e.Data = pb.EntryConfChangeV2.Enum(), change
			}
			out, b, lo = append(out, e), rest, lo+1
		}
	}
	return out, nil
}

// membershipOf returns the membership change that a batch encodes, or nil for any other batch.
func membershipOf(b recordbatch.Batch) []byte { return quorumRecordOf(b).Membership }

// quorumRecordOf returns the only record of a batch if it is a QuorumRecord, and otherwise the zero value.
func quorumRecordOf(b recordbatch.Batch) (none metadata.QuorumRecord) {
	if b.Count() != 1 || len(b) > membershipBytes {
		return none
	}
	c, err := metadata.DecodeBatch(b)
	if err != nil || len(c.Records) != 1 {
		return none
	}
	if q, ok := c.Records[0].(*metadata.QuorumRecord); ok {
		return *q
	}
	return none
}

// append durably writes entries. It first truncates any existing entries at or after the first new index.
func (s *storage) append(entries []*pb.Entry) error {
	first := entries[0].GetIndex()
	if first <= s.base || first > s.last()+1 {
		return fmt.Errorf("quorum: cannot append entry %d: the last entry in the log is %d", first, s.last())
	}
	if first <= s.last() {
		if err := s.log.Truncate(s.at(first).base); err != nil {
			return err
		}
		if s.entries = s.entries[:first-s.base-1]; first <= s.firstOwn {
			s.firstOwn = notTakenOver
		}
	}
	kept, firstOwn := len(s.entries), s.firstOwn
	err := s.encode(entries)
	if err == nil {
		err = s.log.Append(s.buf)
	}
	if err != nil {
		s.entries, s.firstOwn = s.entries[:kept], firstOwn
		return err
	}
	s.appended += int64(len(s.buf))
	if cap(s.buf) > readBytes {
		s.buf = nil
	}
	return nil
}

// encode puts the batches of the next entries into s.buf, and indexes them.
func (s *storage) encode(entries []*pb.Entry) error {
	next := s.log.End()
	s.buf = s.buf[:0]
	for i, e := range entries {
		if bytes.Equal(e.Data, placeholder) && i+1 < len(entries) {
			continue
		}
		data, err := s.batchOf(e)
		if err != nil {
			return err
		}
		at := len(s.buf)
		s.buf = append(s.buf, data...)
		b := recordbatch.Batch(s.buf[at:])
		b.SetBaseOffset(next)
		b.SetPartitionLeaderEpoch(int32(e.GetTerm()))
		if err := s.index(b); err != nil {
			return err
		}
		if s.last() != e.GetIndex() {
			return fmt.Errorf("quorum: the batch at offset %d is entry %d for the leader, but entry %d here", next, e.GetIndex(), s.last())
		}
		next = b.NextOffset()
	}
	return nil
}

// batchOf returns the batch that represents an entry in the log. The result is the same on every voter.
func (s *storage) batchOf(e *pb.Entry) ([]byte, error) {
	if e.GetType() != pb.EntryNormal {
		return metadata.EncodeBatch([]metadata.Record{&metadata.QuorumRecord{Membership: e.Data}}, 0)
	}
	if len(e.Data) == 0 && s.firstOwn == notTakenOver {
		return metadata.EncodeBatch([]metadata.Record{&metadata.QuorumRecord{Takeover: true}}, 0)
	}
	if len(e.Data) == 0 { // a new leader's first entry, or a rejected membership change
		return metadata.EncodeBatch([]metadata.Record{metadata.NoOpRecord{}}, 0)
	}
	b, rest, err := recordbatch.Next(e.Data)
	if err == nil && len(rest) > 0 {
		err = errors.New("the entry contains more than one batch")
	}
	if err == nil {
		err = b.CheckCRC()
	}
	if err != nil {
		return nil, fmt.Errorf("quorum: entry %d: %w", e.GetIndex(), err)
	}
	return e.Data, nil
}

// batches calls fn for the batch of each entry from index to last, inclusive.
func (s *storage) batches(index, last uint64, fn func(metadata.Committed)) error {
	skipPlaceholders := func() {
		for index <= last && s.isPlaceholder(index) {
			index++
		}
	}
	for skipPlaceholders(); index <= last; {
		maxBytes := readBytes
		if index == last {
			maxBytes = 1 // read one batch only: entries are applied one by one, and the rest of the log may be large
		}
		b, err := s.log.Read(s.at(index).base, maxBytes)
		if err != nil {
			return err
		}
		for len(b) > 0 && index <= last {
			batch, rest, err := recordbatch.Next(b)
			if err != nil {
				return fmt.Errorf("quorum: entry %d: %w", index, err)
			}
			c, err := metadata.DecodeBatch(batch)
			if err != nil {
				return err
			}
			fn(c)
			b, index = rest, index+1
			skipPlaceholders()
		}
	}
	return nil
}
