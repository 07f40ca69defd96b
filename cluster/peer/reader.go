package peer

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"

	"kserver/protocol"
)

// reader is the receiving side of one connection. It keeps its place within a response, so that an event loop can call it in turns.
type reader struct {
	l        *lane
	in       *bufio.Reader
	answered bool // the expected node has sent a response

	// The response that is being read, if call is not nil.
	call   *call
	frame  []byte
	filled int
}

const (
	// readBufferBytes is the size of the read buffer. The rest of a large response is read directly into its frame.
	readBufferBytes = 16 << 10
	lengthBytes     = 4
)

// read passes responses to their calls until the connection is lost. It reports whether the expected node sent any response.
func (l *lane) read(conn, socket net.Conn) (answered bool, err error) {
	r := &reader{l: l, in: bufio.NewReaderSize(conn, readBufferBytes)}
	defer r.release()
	err = errWouldBlock
	if s, ok := socket.(*loopSocket); ok {
		err = s.lend(r.run)
	}
	if errors.Is(err, errWouldBlock) {
		err = r.run()
	}
	_, wrong := errors.AsType[*WrongNodeError](err)
	return r.answered && !wrong, err
}

// run reads responses until an error. It may be called again after errWouldBlock.
func (r *reader) run() error {
	for {
		if r.call == nil {
			if err := r.begin(); err != nil {
				return err
			}
		}
		n, err := io.ReadFull(r.in, r.frame[r.filled:])
		r.filled += n
		if err == nil {
			err = r.l.deliver(r.call, r.frame)
		}
		if err != nil {
			return err
		}
		r.answered = true
		r.release()
	}
}

// begin reads the length of the next response, and finds its call and its memory.
func (r *reader) begin() error {
	p := r.l.p
	prefix, err := r.in.Peek(lengthBytes)
	if err != nil {
		return err
	}
	n, err := frameLength(prefix, p.cfg.MaxResponseBytes)
	if err != nil {
		return err
	}
	c := r.l.next()
	if c == nil {
		return errors.New("received a response without a pending request")
	}
	if p.memory != nil {
		if err := p.memory.Acquire(p.closing, int64(n)); err != nil {
			return err
		}
	}
	if b, ok := c.req.(*BufferedRequest); ok {
		b.Connection = r.in
	}
	r.call, r.frame = c, frameFor(c.req, n)
	_, err = r.in.Discard(lengthBytes)
	return err
}

// release forgets the current response.
func (r *reader) release() {
	if memory := r.l.p.memory; memory != nil {
		memory.Release(int64(len(r.frame)))
	}
	r.call, r.frame, r.filled = nil, nil, 0
}

// deliver passes a response to its call.
func (l *lane) deliver(c *call, frame []byte) error {
	resp, err := l.decode(frame, c.req, c.correlation)
	if err != nil {
		return err
	}
	code := firstError(resp)
	if !c.own && (code == protocol.ClusterAuthorizationFailed || code == protocol.TopicAuthorizationFailed) {
		l.p.cfg.Failed(l.to, fmt.Errorf("%w: %s failed with %s", ErrNotAuthorized, protocol.APIName(c.req.Key()), code))
	}
	if code == protocol.InconsistentClusterID {
		l.setConn(nil) // closed by this side, so Disconnected must not report the expected node
		err = &WrongNodeError{NodeID: -1}
	}
	l.finish(c, resp, nil)
	return err
}

// next returns the oldest call in flight, or nil if there is none.
func (l *lane) next() *call {
	l.p.mu.Lock()
	defer l.p.mu.Unlock()
	if len(l.inFlight) == 0 {
		return nil
	}
	return l.inFlight[0]
}

// readFrame reads one response and returns it without the length prefix. The parameter most is the
// size limit in bytes. The caller owns the result.
func readFrame(r io.Reader, most int) ([]byte, error) {
	var prefix [lengthBytes]byte
	if _, err := io.ReadFull(r, prefix[:]); err != nil {
		return nil, err
	}
	n, err := frameLength(prefix[:], most)
	if err != nil {
		return nil, err
	}
	frame := make([]byte, n)
	_, err = io.ReadFull(r, frame)
	return frame, err
}

// tlsAlert and tlsMajor are the first bytes that a TLS listener sends to a plaintext client.
const tlsAlert, tlsMajor = 0x15, 0x03

// frameLength decodes the length prefix of a response, and checks it against the limit most.
func frameLength(prefix []byte, most int) (int, error) {
	if prefix[0] == tlsAlert && prefix[1] == tlsMajor {
		return 0, fmt.Errorf("the node responded with TLS: %w", ErrSecurityProtocol)
	}
	n := binary.BigEndian.Uint32(prefix)
	if int64(n) > int64(most) {
		return 0, fmt.Errorf("response of %d bytes exceeds the limit of %d: is this a Kafka listener?", n, most)
	}
	return int(n), nil
}
