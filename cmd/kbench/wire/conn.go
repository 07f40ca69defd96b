package wire

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/version"
)

const (
	// maxFrameBytes bounds a response that is read as a whole. Fetch responses are read piece by piece instead.
	maxFrameBytes = 64 << 20
	// readBufferBytes is the size of a connection's read buffer.
	readBufferBytes = 256 << 10
	// correlationOffset is where a request frame holds its correlation id, after length, key and version.
	correlationOffset = 8
)

// ErrUnsupported is returned when the broker serves no version of a request that this client speaks.
var ErrUnsupported = errors.New("the broker serves no usable version of the request")

// Conn is one connection to a broker. Writes and reads are independent of each other: one goroutine may use
// WriteFrame, QueueFrame and Flush while another uses NextResponse. Do uses both and must not be mixed with them.
type Conn struct {
	c         net.Conn
	formatter *kmsg.RequestFormatter
	versions  map[int16][2]int16 // by API key: lowest and highest version served
	corr      int32
	out       []byte // not written yet
	r         reader
	tags      kbin.Reader // of skipTags, where a local one would be allocated for each response
	renewAt   time.Time   // shortly before its SASL session ends; zero if that lasts
}

// Dial is Via.Dial without encryption and login.
func Dial(ctx context.Context, addr, clientID string, timeout time.Duration) (*Conn, error) {
	return Via{}.Dial(ctx, addr, clientID, timeout)
}

func (c *Conn) apiVersions(deadline time.Time) error {
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 3, "kbench", version.Number
	resp, err := c.exchange(req, deadline)
	if err != nil {
		return err
	}
	api := resp.(*kmsg.ApiVersionsResponse)
	if err := kerr.ErrorForCode(api.ErrorCode); err != nil {
		return err
	}
	c.versions = make(map[int16][2]int16, len(api.ApiKeys))
	for _, k := range api.ApiKeys {
		c.versions[k.ApiKey] = [2]int16{k.MinVersion, k.MaxVersion}
	}
	return nil
}

// Version returns the highest version of an API that the broker serves and that lies in [lowest, highest], or an
// error that wraps ErrUnsupported.
func (c *Conn) Version(key, lowest, highest int16) (int16, error) {
	served, ok := c.versions[key]
	v := min(highest, served[1])
	if !ok || v < lowest || v < served[0] {
		return 0, fmt.Errorf("%s: the client needs versions %d-%d, the broker supports %v: %w",
			kmsg.NameForKey(key), lowest, highest, served, ErrUnsupported)
	}
	return v, nil
}

// Do sends one request at the highest version both sides know and waits for its response. Error codes inside the
// response are left to the caller.
func (c *Conn) Do(req kmsg.Request, timeout time.Duration) (kmsg.Response, error) {
	highest := req.MaxVersion()
	if req.Key() == int16(kmsg.Produce) || req.Key() == int16(kmsg.Fetch) {
		highest = 12 // from 13 on topics are named by id
	}
	v, err := c.Version(req.Key(), 0, highest)
	if err != nil {
		return nil, err
	}
	req.SetVersion(v)
	return c.exchange(req, time.Now().Add(timeout))
}

func (c *Conn) exchange(req kmsg.Request, deadline time.Time) (kmsg.Response, error) {
	if err := c.c.SetDeadline(deadline); err != nil {
		return nil, err
	}
	if err := c.write(req); err != nil {
		return nil, err
	}
	return c.read(req.ResponseKind(), c.corr)
}

func (c *Conn) write(req kmsg.Request) error {
	c.corr++
	c.out = c.formatter.AppendRequest(c.out[:0], req, c.corr)
	if err := c.Flush(); err != nil {
		return fmt.Errorf("send %s: %w", kmsg.NameForKey(req.Key()), err)
	}
	return nil
}

func (c *Conn) read(resp kmsg.Response, expected int32) (kmsg.Response, error) {
	corr, err := c.ReadResponse(resp)
	if err == nil && corr != expected {
		err = fmt.Errorf("correlation id %d, expected %d", corr, expected)
	}
	if err != nil {
		return nil, fmt.Errorf("read the response to %s: %w", kmsg.NameForKey(resp.Key()), err)
	}
	return resp, nil
}

// ReadResponse reads the next response as a whole into resp, whose version must be set, and returns its correlation id.
func (c *Conn) ReadResponse(resp kmsg.Response) (corr int32, err error) {
	corr, body, err := c.readFrame(nil)
	if err != nil {
		return 0, err
	}
	if resp.IsFlexible() && resp.Key() != int16(kmsg.ApiVersions) {
		if body, err = c.skipTags(body); err != nil {
			return 0, err
		}
	}
	return corr, resp.ReadFrom(body)
}

// readFrame reads the next response as a whole, into buf if it fits, and returns what follows its correlation id.
func (c *Conn) readFrame(buf []byte) (corr int32, rest []byte, err error) {
	n, corr, err := c.frameHead()
	if err != nil {
		return 0, nil, err
	}
	if n > maxFrameBytes {
		return 0, nil, fmt.Errorf("response of %d bytes exceeds the limit of %d", n, maxFrameBytes)
	}
	if n > cap(buf) {
		buf = make([]byte, n)
	}
	return corr, buf[:n], c.r.full(buf[:n])
}

// frameHead reads length and correlation id of the next response and returns how many bytes follow them.
func (c *Conn) frameHead() (rest int, corr int32, err error) {
	c.r.limit, c.r.err = 8, nil
	head := c.r.take(8)
	if c.r.err != nil {
		return 0, 0, c.r.err
	}
	size := int32(binary.BigEndian.Uint32(head))
	corr = int32(binary.BigEndian.Uint32(head[4:]))
	if size < 4 || size == math.MaxInt32 {
		return 0, 0, fmt.Errorf("invalid response size of %d bytes", size)
	}
	c.r.limit = int(size) - 4
	return int(size) - 4, corr, nil
}

// skipTags drops a tag section from the front of b.
func (c *Conn) skipTags(b []byte) ([]byte, error) {
	c.tags = kbin.Reader{Src: b}
	kmsg.SkipTags(&c.tags)
	return c.tags.Src, c.tags.Complete()
}

// WriteFrame sends a whole request frame with its correlation id set to corr. The frame is patched in place and may
// be used again when WriteFrame returns.
func (c *Conn) WriteFrame(frame []byte, corr int32) error {
	binary.BigEndian.PutUint32(frame[correlationOffset:], uint32(corr))
	_, err := c.c.Write(frame)
	return err
}

// joinBytes is the maximum size of a write that combines several frames.
const joinBytes = 64 << 10

// QueueFrame is like WriteFrame, but buffers short frames and sends them in one write, at the latest
// on Flush. The frame may be reused when QueueFrame returns.
func (c *Conn) QueueFrame(frame []byte, corr int32) error {
	if len(c.out)+len(frame) > joinBytes {
		if err := c.Flush(); err != nil {
			return err
		}
	}
	if len(frame) > joinBytes/2 {
		return c.WriteFrame(frame, corr)
	}
	binary.BigEndian.PutUint32(frame[correlationOffset:], uint32(corr))
	c.out = append(c.out, frame...)
	return nil
}

// Flush writes the frames that QueueFrame has buffered.
func (c *Conn) Flush() error {
	if len(c.out) == 0 {
		return nil
	}
	_, err := c.c.Write(c.out)
	c.out = c.out[:0]
	return err
}

// SetDeadline sets the deadline of pending and future reads and writes; the zero time removes it.
func (c *Conn) SetDeadline(t time.Time) error { return c.c.SetDeadline(t) }

// SetReadBuffer changes the size of the read buffer. The buffer must be empty, as it is after Dial.
// No field of a response may be larger than the new size.
func (c *Conn) SetReadBuffer(bytes int) { c.r.init(c.c, bytes) }

// Close closes the connection; a pending read or write fails.
func (c *Conn) Close() error { return c.c.Close() }
