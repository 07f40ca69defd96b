package commitdelay

import "time"

const (
	// turnaround is the time in which a fast client answers a response with a request, beyond the network's round trip.
	turnaround = 200 * time.Microsecond
	// idleTime is a pause so long that a delay would cost the client little, even if it did wait for its responses.
	idleTime = 4 * Interval
	// noise is the change of a latency below which the client's own timing hides how it reacts.
	noise = 100 * time.Microsecond

	// The evidence is a score from 0 to maxScore, and requests may be delayed from minScore on. A sign that is hard to mistake
	// counts as strong, and any other as 1.
	minScore, maxScore, strong = 8, 32, 3
)

// Client tells from the times of a connection's Produce requests and responses whether the client sends on its own schedule, or
// waits for the responses.
type Client struct {
	// RoundTrip is the round-trip time of the connection's network, if known.
	RoundTrip time.Duration

	requested, responded time.Time // of the last request, and the last response
	last                 arrival
	window               int // the most requests that were ever unanswered at once
	score                int
}

// arrival says when a request arrived.
type arrival struct{ afterRequest, afterResponse time.Duration }

// Responded notes a response.
func (c *Client) Responded(now time.Time) { c.responded = now }

// Request notes a request, and reports whether its commit may be delayed. unanswered includes this request.
func (c *Client) Request(now time.Time, unanswered int) (delayable bool) {
	a := arrival{afterRequest: now.Sub(c.requested), afterResponse: now.Sub(c.responded) - c.RoundTrip}
	c.window = max(c.window, unanswered)
	wasIdle := unanswered == 1 && a.afterResponse >= idleTime
	full := unanswered == c.window && !wasIdle // the client can send no more until it has a response

	var evidence int
	switch {
	case full:
		evidence = -strong
	case wasIdle:
		evidence = 1
	case unanswered == 1:
		evidence = a.keepsSchedule(c.last)
	case min(a.afterRequest, a.afterResponse) < turnaround: // part of a burst, or the answer to a response
		evidence = -1
	default: // it has sent again, with nothing to prompt it
		evidence = strong
	}
	c.score = min(max(c.score+evidence, 0), maxScore)
	c.requested, c.last = now, a
	return c.score >= minScore && !full
}

// keepsSchedule looks at how the client has reacted to a response that was faster or slower than the one before. It returns 1 if
// the client kept its distance to the last request, -1 if it kept its distance to the response, and 0 if the latency was the same.
func (a arrival) keepsSchedule(before arrival) int {
	fromRequest, fromResponse := a.afterRequest-before.afterRequest, a.afterResponse-before.afterResponse
	switch latencyChange := fromRequest - fromResponse; {
	case latencyChange.Abs() < noise:
		return 0
	case fromRequest.Abs() < fromResponse.Abs():
		return 1
	}
	return -1
}
