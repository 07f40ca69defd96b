package takeover

import (
	"fmt"
	"slices"

	"kserver/cluster/control/quorum"
	"kserver/cluster/control/snapshots"
	"kserver/cluster/metadata"
	"kserver/protocol/recordbatch"
)

// Log is the part of quorum.Log that a standby reads.
type Log interface {
	Read(offset int64, maxBytes int) ([]byte, error)
	Start() int64
	End() int64
}

// Stored is what the directory of a Kafka voter holds. Its last records may never be committed.
type Stored struct {
	Image *metadata.MetadataImage
	// Epoch is that of the last record. SnapshotEpoch is that of the newest snapshot, or 0 if there is none.
	Epoch, SnapshotEpoch int32
	// Voters is the latest voter list, which applies in Kafka as soon as it is in the log. It is nil in a static quorum.
	Voters []metadata.Voter
}

// readBytes is how much of the log is read at a time.
const readBytes = 1 << 20

// ReadStored reads the newest snapshot and the log after it. Any damage is an error, because a voter that has lost
// records must not vote.
func ReadStored(dir snapshots.Dir, log Log) (s Stored, err error) {
	next, err := s.readSnapshot(dir)
	if err != nil {
		return s, err
	}
	if log.Start() > next {
		return s, fmt.Errorf("the log in %s begins at offset %d, but no snapshot covers offset %d", dir.Path, log.Start(), next)
	}
	delta := metadata.NewDelta(s.Image)
	for next < log.End() {
		b, err := log.Read(next, readBytes)
		if err == nil {
			err = s.eachBatch(b, func(batch recordbatch.Batch) error {
				c, err := metadata.DecodeBatch(batch)
				if err == nil {
					_, err = delta.Replay(c)
				}
				next, s.Epoch = batch.NextOffset(), batch.PartitionLeaderEpoch()
				return err
			})
		}
		if err != nil {
			return s, fmt.Errorf("the log in %s, near offset %d: %w", dir.Path, next, err)
		}
	}
	s.Image = delta.Image()
	return s, nil
}

// readSnapshot reads the newest snapshot, and returns the offset at which the log continues.
func (s *Stored) readSnapshot(dir snapshots.Dir) (next int64, err error) {
	s.Image = metadata.NewImage("")
	ids, err := dir.List()
	if err != nil || len(ids) == 0 {
		return 0, err
	}
	id := ids[len(ids)-1]
	file, err := dir.Read(id)
	if err != nil {
		return 0, err
	}
	if id.EndOffset > 0 { // the snapshot with which Kafka formats a directory counts only for its voters
		snapshot, err := snapshots.Decode(id, file)
		if err != nil {
			return 0, err
		}
		s.Image, s.Epoch, s.SnapshotEpoch = snapshot.Image, id.Epoch, id.Epoch
	}
	return id.EndOffset, s.eachBatch(file, func(recordbatch.Batch) error { return nil })
}

// eachBatch verifies the batches in b, notes their voter lists, and passes them to fn.
func (s *Stored) eachBatch(b []byte, fn func(recordbatch.Batch) error) error {
	for len(b) > 0 {
		batch, rest, err := recordbatch.Next(b)
		if err != nil {
			return err
		}
		if err := batch.CheckCRC(); err != nil {
			return err
		}
		voters, err := metadata.DecodeVoters(batch)
		if err != nil {
			return err
		}
		if voters != nil {
			s.Voters = voters
		}
		if err := fn(batch); err != nil {
			return err
		}
		b = rest
	}
	return nil
}

// Members returns the voters, sorted by id: those of the log with their addresses on listener, or else the configured ones.
func (s *Stored) Members(configured []quorum.Member, listener string) (out []quorum.Member) {
	if s.Voters == nil {
		out = slices.Clone(configured)
	}
	for _, v := range s.Voters {
		m := quorum.Member{ID: v.ID, Directory: v.Directory}
		for i, e := range v.Endpoints {
			if i == 0 || e.Name == listener {
				m.Host, m.Port = e.Host, int32(e.Port)
			}
		}
		out = append(out, m)
	}
	for i := range out {
		out[i].Votes = true
	}
	slices.SortFunc(out, func(a, b quorum.Member) int { return int(a.ID) - int(b.ID) })
	return out
}
