package tier

import (
	"errors"

	"kserver/cluster/replica/fetcher"
	"kserver/cluster/tier/manifest"
)

// ReadState implements fetcher.RemoteStates, from a fresh manifest and the index of its last segment.
func (m *Manager) ReadState(topicID [16]byte, index int32, done func(*fetcher.RemoteState, error)) {
	id := manifest.Partition{TopicID: topicID, Index: index}
	m.Refresh(id, func(read *manifest.Manifest, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(m.stateAtEnd(read))
	})
}

func (m *Manager) stateAtEnd(read *manifest.Manifest) (*fetcher.RemoteState, error) {
	last, ok := read.Last()
	if !ok {
		return nil, errors.New("the manifest has no segment")
	}
	x, err := manifest.LoadIndex(m.ctx, m.cfg.Store, read.Partition, last)
	if err != nil {
		return nil, err
	}
	return &fetcher.RemoteState{Start: read.Start, End: last.End, LastEpoch: last.LastEpoch, Epochs: x.Epochs, Producers: x.Producers}, nil
}
