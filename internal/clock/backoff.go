package clock

import "time"

// Backoff yields the delays between attempts: first Min, then twice the last delay, up to Max. A copy continues on its own.
type Backoff struct {
	Min, Max time.Duration

	last  time.Duration
	begun bool
}

// Next returns the delay before the next attempt.
func (b *Backoff) Next() time.Duration {
	b.last, b.begun = b.Peek(), true
	return b.last
}

// Peek returns what Next will return.
func (b *Backoff) Peek() time.Duration {
	if !b.begun {
		return b.Min
	}
	return min(2*b.last, b.Max)
}

// AtMax reports whether the last delay was Max.
func (b *Backoff) AtMax() bool { return b.begun && b.last == b.Max }

// Reset starts again at Min.
func (b *Backoff) Reset() { b.begun = false }
