package commitdelay

import "time"

const (
	// turnaround is the time in which a fast client answers a response with a request, beyond the network's round trip.
	turnaround = 200 * time.Microsecond
	// noise is the change of a time below which the client's own timing hides its cause.
	noise = 100 * time.Microsecond

	// The evidence is a score from 0 to maxScore, and requests may be delayed from minScore on. The range lets it outlast the
	// burst that follows a stall.
	minScore, maxScore = 8, 128
	pro, contra        = 2, -3
)

// Client tells from the times of a connection's Produce requests and responses whether the client keeps a steady pace, whatever the
// latency is. Random intervals never count as one: threads that work between synchronous sends look the same.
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
	// As far as is known, the client can send no more until it has a response. That always holds for one that waits for each.
	full := unanswered == c.window
	paceChange, responseChange := (a.afterRequest - c.last.afterRequest).Abs(), (a.afterResponse - c.last.afterResponse).Abs()
	steady := a.afterRequest >= turnaround && paceChange < a.afterRequest/2

	switch {
	case full || !steady:
		c.score += contra
	case unanswered > 1 && a.afterResponse >= turnaround: // it has sent again, with nothing to prompt it
		c.score += pro
	case max(paceChange, responseChange) < noise: // the latency was the same, which shows nothing
	case 2*paceChange < responseChange: // it has kept its distance to the last request, and not to the response
		c.score += pro
	default:
		c.score += contra
	}
	c.score = min(max(c.score, 0), maxScore)
	c.requested, c.last = now, a
	return c.score >= minScore && !full
}
