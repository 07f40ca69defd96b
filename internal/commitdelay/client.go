package commitdelay

import "time"

const (
	// turnaround is the time in which a fast client answers a response with a request, beyond the network's round trip.
	turnaround = 200 * time.Microsecond
	// idleTime is a pause so long that a delay would cost the client little, even if it did wait for its responses.
	idleTime = 4 * Interval
	// overlapMemory is the number of requests without an overlap after which a client counts as waiting for each response.
	overlapMemory = 256

	// The evidence is a score from 0 to maxScore, and requests may be delayed from minScore on.
	minScore, maxScore = 6, 24
	// overtakes is the score of a request that overlaps an earlier one and follows no response. It is high because there are few
	// of them as long as no round is delayed. A client that waits sends them only if it is interrupted in the middle of a burst.
	overtakes = 3
)

// Client tells from the times of a connection's Produce requests and responses whether the client waits for the responses.
// A client that waits shows one of two signs: its requests promptly follow responses, or they fill its window.
type Client struct {
	// RoundTrip is the round-trip time of the connection's network, if known.
	RoundTrip time.Duration

	responded time.Time // of the last response
	window    int       // the most requests that were ever unanswered at once
	overlaps  int       // counts down from the last request that arrived while another was unanswered
	score     int
}

// Responded notes a response.
func (c *Client) Responded(now time.Time) { c.responded = now }

// Request notes a request, and reports whether its commit may be delayed. unanswered includes this request.
func (c *Client) Request(now time.Time, unanswered int) (delayable bool) {
	c.window = max(c.window, unanswered)
	c.overlaps = max(c.overlaps-1, 0)
	if unanswered > 1 {
		c.overlaps = overlapMemory
	}
	quiet := now.Sub(c.responded) - c.RoundTrip
	wasIdle := unanswered == 1 && quiet >= idleTime
	// The client can send no more until this request's round has ended, or has not tried to for a long time.
	full := !wasIdle && (unanswered == c.window || c.overlaps == 0)

	switch {
	case full || quiet < turnaround:
		c.score = max(c.score-1, 0)
	case unanswered > 1:
		c.score = min(c.score+overtakes, maxScore)
	default:
		c.score = min(c.score+1, maxScore)
	}
	return c.score >= minScore && !full
}
