package testkit

import (
	"slices"
	"strings"
	"sync"
)

// Log collects output, which a test can search while it is written. The zero value is empty.
type Log struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write appends to the log.
func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// String returns the output so far.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Has reports whether the output contains text.
func (l *Log) Has(text string) bool { return strings.Contains(l.String(), text) }

// Line returns the first line that contains all the texts, or "".
func (l *Log) Line(texts ...string) string {
	for line := range strings.Lines(l.String()) {
		if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
			return line
		}
	}
	return ""
}
