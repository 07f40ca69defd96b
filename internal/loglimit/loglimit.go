// Package loglimit limits how often a log line about one subject is repeated.
package loglimit

import (
	"maps"
	"sync"
	"time"
)

const (
	// Interval is the least time between two lines about one subject.
	Interval = time.Minute
	// MaxSubjects bounds the subjects in one Interval, and so both the memory and the lines.
	MaxSubjects = 256
)

// Limiter allows one line per Interval for each subject. The zero value is ready, and any goroutine may use it.
type Limiter[Subject comparable] struct {
	mu     sync.Mutex
	logged map[Subject]time.Time
	swept  time.Time // when expired subjects were last removed
}

// Allow reports whether a line about the subject may be logged now.
func (l *Limiter[Subject]) Allow(subject Subject, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.swept) >= Interval {
		maps.DeleteFunc(l.logged, func(_ Subject, at time.Time) bool { return now.Sub(at) >= Interval })
		l.swept = now
	}
	at, known := l.logged[subject]
	if known && now.Sub(at) < Interval || !known && len(l.logged) >= MaxSubjects {
		return false
	}
	if l.logged == nil {
		l.logged = map[Subject]time.Time{}
	}
	l.logged[subject] = now
	return true
}
