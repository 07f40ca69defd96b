// Package loglimit limits how often a log line about one subject is repeated. It writes no lines
// itself and reads no clock: the caller does both.
package loglimit

import (
	"cmp"
	"maps"
	"sync"
	"time"
)

const (
	defaultInterval = time.Minute
	// maxSubjects limits the subjects in one interval, and therefore both memory use and the number of lines.
	maxSubjects = 256
)

// Limiter allows one line per interval for each subject. A line that has only one subject uses a
// Limiter[struct{}]. The zero value is ready to use, and any goroutine may use it.
type Limiter[Subject comparable] struct {
	// Interval is the minimum time between two lines about one subject. 0 means one minute.
	Interval time.Duration

	mu       sync.Mutex
	subjects map[Subject]lastLine
	swept    time.Time // when expired subjects were last removed
}

type lastLine struct {
	at         time.Time
	suppressed int // lines since at
}

// Allow reports whether a line about the subject may be logged now.
func (l *Limiter[Subject]) Allow(subject Subject, now time.Time) bool {
	_, ok := l.AllowCounted(subject, now)
	return ok
}

// AllowCounted is like Allow. If it allows the line, it also returns the number of lines about the
// subject that were suppressed since the previous line. With more than 256 subjects, that number
// may be too low.
func (l *Limiter[Subject]) AllowCounted(subject Subject, now time.Time) (suppressed int, ok bool) {
	interval := cmp.Or(l.Interval, defaultInterval)
	l.mu.Lock()
	defer l.mu.Unlock()
	last, known := l.subjects[subject]
	if known && now.Sub(last.at) < interval {
		last.suppressed++
		l.subjects[subject] = last
		return 0, false
	}
	if !known && !l.makeSpace(now, interval) {
		return 0, false
	}
	l.subjects[subject] = lastLine{at: now}
	return last.suppressed, true
}

// makeSpace reports whether another subject can be stored. It removes expired subjects only from a
// full map, because they still hold their counts, and at most once per interval.
func (l *Limiter[Subject]) makeSpace(now time.Time, interval time.Duration) bool {
	if l.subjects == nil {
		l.subjects = map[Subject]lastLine{}
	}
	if len(l.subjects) >= maxSubjects && now.Sub(l.swept) >= interval {
		maps.DeleteFunc(l.subjects, func(_ Subject, last lastLine) bool { return now.Sub(last.at) >= interval })
		l.swept = now
	}
	return len(l.subjects) < maxSubjects
}
