package netio

import (
	"errors"
	"fmt"
)

var (
	// ErrFrameTooLarge closes a connection whose frame declares a length that is negative, or above
	// Config.MaxFrameBytes or the connection's own limit. It is wrapped in a FrameLengthError.
	ErrFrameTooLarge = errors.New("netio: frame length out of range")
	// ErrIdle closes a connection after Config.IdleTimeout.
	ErrIdle = errors.New("netio: connection idle for too long")
	// ErrOutputStalled closes a connection after Config.OutputStallTimeout.
	ErrOutputStalled = errors.New("netio: peer is not reading its responses")
	// ErrFrameTimeout closes a connection whose incomplete frame arrived more slowly than
	// Config.FrameBytesPerSecond, on average over Config.FrameTimeout.
	ErrFrameTimeout = errors.New("netio: request is arriving too slowly")
	// ErrInputStalled closes a connection after Config.InputStallTimeout.
	ErrInputStalled = errors.New("netio: incomplete request stalled while request memory is exhausted")
	// ErrHalfClosed closes a connection whose peer has closed its side and whose pending requests
	// did not finish within 30 seconds.
	ErrHalfClosed = errors.New("netio: half-closed connection timed out waiting for its responses")
	// ErrKeyLimit ends a TLS connection that has sent or received 256 GiB with the same keys.
	ErrKeyLimit = errors.New("netio: the TLS keys have reached their usage limit: the client must reconnect")
	// ErrKeyUpdate ends a TLS connection whose client requested new keys with kernel TLS, or too many
	// times in a row.
	ErrKeyUpdate = errors.New("netio: cannot serve the client's TLS key update: the client must reconnect")
	// ErrServerClosed is the close reason of connections closed by Server.Close. Listen and Start
	// return it on a closed server.
	ErrServerClosed = errors.New("netio: server closed")
	// ErrShutDown is the close reason of connections that Server.Shutdown closed after their last response.
	ErrShutDown = errors.New("netio: the server shuts down")
)

// FrameLengthError wraps ErrFrameTooLarge and holds the invalid length.
type FrameLengthError int32

func (e FrameLengthError) Error() string {
	return fmt.Sprintf("%v: %d bytes", ErrFrameTooLarge, int32(e))
}
func (e FrameLengthError) Unwrap() error { return ErrFrameTooLarge }

// Handler processes the requests of a server's connections. Every method is called on the
// connection's loop, a locked OS thread that serves many connections, so it must run to completion
// without blocking. A panic is not recovered.
type Handler interface {
	// Opened is called once, before any other call for c.
	Opened(c *Conn)

	// Request is called with each complete frame, in arrival order per connection. The response
	// slot is already reserved, so responses are sent in request order even if they complete out of
	// order. Every request must be answered exactly once, with Respond or NoResponse, now or later,
	// even after Closed.
	Request(r *Request)

	// ShedMemory is called repeatedly while the input budget is exhausted, for each connection that
	// a request blocks with Request.Hold. If that request is only waiting and uses more memory than
	// the budget allows (Request.Charge, Loop.HasMemory), the handler should respond now.
	ShedMemory(c *Conn)

	// Closed is called once, after all other calls for c. err is nil if the peer closed the
	// connection cleanly. Pending requests must still be answered: nothing is sent, but their
	// memory and file sources are released.
	Closed(c *Conn, err error)
}
