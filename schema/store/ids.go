package store

import "maps"

// usedIDs holds the highest id of each context that is known to have been committed. It is immutable.
type usedIDs struct{ max map[string]int32 }

// noteIDs records ids that were committed. The next round reserves them if the log does not have them.
func (s *Store) noteIDs(maxIDs map[string]int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used.Store(&usedIDs{highest(s.used.Load().max, maxIDs)})
}

// MaxIDs returns the highest id of each context that this node knows of, even if the log has lost it. It does not start
// the store.
func (s *Store) MaxIDs() map[string]int32 {
	var read map[string]int32
	if now := s.current.Load(); now != nil {
		read = now.catalog.MaxIDs()
	}
	return highest(s.used.Load().max, read)
}

func highest(a, b map[string]int32) map[string]int32 {
	both := make(map[string]int32, len(a))
	maps.Copy(both, a)
	for context, id := range b {
		both[context] = max(both[context], id)
	}
	return both
}
