package tier

import (
	"errors"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
)

// ErrNotTiered means that this broker has no replica of the partition, or that its topic is not tiered.
var ErrNotTiered = errors.New("the partition is not tiered on this broker")

// Manifest returns the latest manifest of a partition that this broker has read or written, or nil. It
// does not block.
func (m *Manager) Manifest(id manifest.Partition) *manifest.Manifest {
	if p := m.find(id); p != nil {
		return p.known.Load()
	}
	return nil
}

// Refresh reads a partition's manifest, in a read that begins after the call, and calls done with the
// latest manifest. Calls that wait for the same partition share a read. done is never called inline,
// and may block on the store.
//
// Errors: objstore.ErrNotFound if no leader has written a manifest yet, ErrNotTiered, and those of
// manifest.Load.
func (m *Manager) Refresh(id manifest.Partition, done func(*manifest.Manifest, error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.byID[id]
	if p == nil {
		m.readers.post(func() { done(nil, ErrNotTiered) })
		return
	}
	if p.refreshes = append(p.refreshes, done); len(p.refreshes) == 1 {
		m.readers.post(func() { m.refresh(p) })
	}
}

func (m *Manager) refresh(p *partition) {
	m.mu.Lock()
	waiting := p.refreshes
	p.refreshes = nil
	m.mu.Unlock()
	read, _, err := manifest.Load(m.ctx, m.cfg.Store, p.id)
	if err == nil && m.cfg.Image().Rehearsal() {
		read, err = m.rehearsed(read)
	}
	if err == nil {
		read = p.learn(read)
	} else if manifest.Lost(err) {
		p.suspect.Store(true)
	}
	for _, done := range waiting {
		done(read, err)
	}
}

// rehearsed returns a manifest of the bucket's owner as it was at the restored point, for as long as the owner keeps that.
func (m *Manager) rehearsed(read *manifest.Manifest) (*manifest.Manifest, error) {
	mark := m.cfg.Image().Rewind(metadata.PartitionID(read.Partition)).Mark
	if mark.End == 0 || mark.Start >= read.Start && mark.End <= read.End() {
		return read, nil
	}
	then, err := read.At(m.ctx, m.cfg.Store, mark)
	if manifest.Lost(err) {
		return read, nil
	} else if err == nil {
		then.Sequence-- // so that read can replace it
	}
	return then, err
}

// learn records a manifest that was read, unless a later one is known. It returns the later of the two.
func (p *partition) learn(read *manifest.Manifest) *manifest.Manifest {
	for {
		known := p.known.Load()
		if known != nil && known.Compare(read) >= 0 {
			return known
		}
		if p.known.CompareAndSwap(known, read) {
			return read
		}
	}
}
