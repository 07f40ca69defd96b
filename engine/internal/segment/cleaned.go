package segment

import (
	"time"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// Suffixes lists the files that a segment may have. The log file comes last, because it
// must be renamed last.
var Suffixes = []string{".index", ".timeindex", ondisk.TxnIndexSuffix, ".log"}

// CreateCleaned creates the files of a compacted segment, with ondisk.CleanedSuffix. It is pinned, so that they stay open until
// they have their final names.
func (p *Pool) CreateCleaned(dir string, base int64) (*Segment, error) {
	s := p.New(dir, base, 0)
	s.pins, s.Txns.cleaned = 1, true
	for i, suffix := range segmentSuffix {
		f, err := p.fs.Create(s.Prefix() + suffix + ondisk.CleanedSuffix)
		if err != nil {
			s.DiscardCleaned()
			return nil, err
		}
		s.adopt(segmentFile(i), f)
	}
	return s, nil
}

// FinishCleaned seals a compacted segment and makes it durable under its temporary names. It gets the times of the newest
// segment that it replaces, because retention may depend on them.
func (s *Segment) FinishCleaned(aborted []index.AbortedTxn, firstWriteMs int64, lastWrite time.Time) error {
	fsys := s.pool.fs
	s.firstWriteMs.Store(firstWriteMs)
	s.setAppended(lastWrite.UnixMilli())
	s.sealed.Store(true)
	if err := s.finishIndexes(); err != nil {
		return err
	}
	if err := fsys.SetModTime(s.Path()+ondisk.CleanedSuffix, lastWrite); err != nil {
		return err
	}
	for i := range segmentFileCount {
		if planted.Is(planted.SwapNotSynced) {
			break
		}
		if err := s.openFile(i).Sync(); err != nil {
			return err
		}
	}
	if len(aborted) > 0 {
		if err := s.Txns.Replace(aborted); err != nil {
			return err
		}
		if err := vfs.SyncFile(fsys, s.Txns.Path()); err != nil {
			return err
		}
	}
	return fsys.SyncDir(s.dir)
}

// RenameCleaned calls rename, which publishes a compacted segment and gives its files their final names. Readers of the
// transaction index wait meanwhile: they would take a missing file for a damaged one.
func (s *Segment) RenameCleaned(rename func() error) error {
	s.Txns.mu.Lock()
	defer s.Txns.mu.Unlock()
	err := rename()
	s.Txns.cleaned = err != nil
	return err
}

// DiscardCleaned deletes a compacted segment that has replaced no other.
func (s *Segment) DiscardCleaned() {
	s.Release()
	s.Abandon()
	for _, suffix := range Suffixes {
		_ = s.pool.fs.Remove(s.Prefix() + suffix + ondisk.CleanedSuffix) // the next load removes any that remain
	}
}
