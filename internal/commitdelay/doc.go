// Package commitdelay decides when a commit round may wait for more requests.
//
// A round costs about as much CPU time as the request that it syncs, and on a fast disk almost every request gets its own. So:
//
//	Under load, rounds begin Interval apart, unless a request comes from a client that waits for its response.
//
// Such a client would send less if its responses came later, so its request begins a round at once. That is also the default: a
// request may be delayed only on evidence that its client keeps a steady pace, whatever the latency is.
//
// Client collects that evidence for one connection, and Rounds has the times of one log directory. Neither reads a clock or is safe
// for concurrent use. Their zero values are ready to use.
package commitdelay
