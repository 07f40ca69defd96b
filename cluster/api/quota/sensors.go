package quota

import "time"

// sensors keeps a bucket for each key, at most MaxSensors of them. Full buckets are dropped, since
// they equal new ones. The caller provides locking.
type sensors[K comparable] struct {
	byKey map[K]*bucket
	swept time.Time // time of the last sweep for idle buckets
}

// get finds or creates the bucket of key. ok is false if MaxSensors is reached.
func (s *sensors[K]) get(key K, now time.Time) (_ *bucket, ok bool) {
	if found := s.byKey[key]; found != nil {
		return found, true
	}
	if now.Sub(s.swept) >= Windows*WindowSize || len(s.byKey) >= MaxSensors && now.Sub(s.swept) >= WindowSize {
		s.sweep(now)
	}
	if len(s.byKey) >= MaxSensors {
		return nil, false
	}
	return s.add(key), true
}

// add makes the bucket of key.
func (s *sensors[K]) add(key K) *bucket {
	if s.byKey == nil {
		s.byKey = make(map[K]*bucket)
	}
	made := new(bucket)
	s.byKey[key] = made
	return made
}

func (s *sensors[K]) sweep(now time.Time) {
	s.swept = now
	for key, found := range s.byKey {
		if found.idle(now) {
			delete(s.byKey, key)
		}
	}
}
