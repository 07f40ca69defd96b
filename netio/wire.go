package netio

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"time"
)

const (
	// recordHeadBytes is the size of a TLS record header, whose last two bytes are the body length.
	recordHeadBytes = 5
	// recordBytes is the maximum plaintext size of one TLS record.
	recordBytes = 16 << 10
	// noticeBytes is the amount of unsent control records (wire.notices) at which reading pauses.
	noticeBytes = 4 << 10
	// helloBytes is the size of each read from the socket during a handshake.
	helloBytes = 4 << 10
)

// errMoreInput is returned to crypto/tls when all received bytes are consumed. It is a temporary
// net.Error, because after any other error a tls.Conn never reads again.
var errMoreInput net.Error = moreInput{}

type moreInput struct{}

func (moreInput) Error() string   { return "netio: no more input yet" }
func (moreInput) Timeout() bool   { return true }
func (moreInput) Temporary() bool { return true }

// wire is the net.Conn that crypto/tls uses. During the handshake it wraps the socket, and its
// calls block. Afterwards the loop owns it, and it works on memory: Read returns bytes that the
// loop has received, and Write buffers records for the loop to send.
//
// Read never returns bytes past the end of the current record. crypto/tls therefore buffers at most
// one incomplete record, whose size is partial.
type wire struct {
	arrival
	sock *handshakeSocket // nil after the handshake

	in      []byte // received, not read yet
	head    [recordHeadBytes]byte
	partial int // bytes read of the current record, including its header

	block   []byte // destination for the records of responses while the loop encrypts
	used    int    // bytes used in block
	notices []byte // control records written by crypto/tls: alerts and replies to key updates
	use     keyUse

	// For the kernel's TLS.
	keys   bool   // the handshake must fill the fields secret and last
	secret []byte // traffic secret for sending
	last   []byte // latest record sent
	kernel bool   // the kernel encrypts, and crypto/tls no longer sends
}

func (w *wire) Read(p []byte) (int, error) {
	if len(w.in) == 0 || w.use.flooded() {
		if w.sock == nil {
			return 0, errMoreInput
		}
		b := make([]byte, helloBytes)
		n, err := w.sock.Read(b)
		if err != nil {
			return 0, err
		}
		w.in = b[:n]
	}
	left := recordHeadBytes - w.partial
	if left <= 0 {
		left += int(binary.BigEndian.Uint16(w.head[3:]))
	}
	n := copy(p, w.in[:min(len(w.in), left)])
	if w.partial < recordHeadBytes {
		copy(w.head[w.partial:], w.in[:n])
	}
	w.in = w.in[n:]
	w.partial += n
	if w.partial >= recordHeadBytes && w.partial == recordHeadBytes+int(binary.BigEndian.Uint16(w.head[3:])) {
		w.use.received += int64(w.partial)
		w.use.records++
		w.partial = 0
	}
	return n, nil
}

func (w *wire) Write(p []byte) (int, error) {
	switch {
	case w.sock != nil:
		if w.keys {
			w.last = lastRecord(p)
		}
		return w.sock.Write(p)
	case w.kernel:
		w.use.refused = true // other than a key update, only errors make crypto/tls write
		w.use.updates++
	case w.block != nil:
		n := copy(w.block[w.used:], p)
		w.used += n
		w.use.sent += int64(n)
		if n < len(p) {
			return n, io.ErrShortBuffer
		}
	default:
		w.notices = append(w.notices, p...)
		w.use.updated() // or an alert, after which nothing is sent
	}
	return len(p), nil
}

// lastRecord returns a copy of the last complete record in p.
func lastRecord(p []byte) []byte {
	for {
		n := recordHeadBytes + int(binary.BigEndian.Uint16(p[3:]))
		if n >= len(p) {
			return bytes.Clone(p)
		}
		p = p[n:]
	}
}

func (w *wire) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(w.local) }
func (w *wire) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(w.remote) }

// These methods do nothing: the loop closes the socket and enforces its own timeouts.
func (*wire) Close() error                     { return nil }
func (*wire) SetDeadline(time.Time) error      { return nil }
func (*wire) SetReadDeadline(time.Time) error  { return nil }
func (*wire) SetWriteDeadline(time.Time) error { return nil }
