package peer

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// versions holds the version range that a node supports, by API key.
type versions map[int16]protocol.VersionRange

func versionsIn(resp *kmsg.ApiVersionsResponse) (versions, error) {
	if code := protocol.ErrorCode(resp.ErrorCode); code != protocol.None {
		return nil, fmt.Errorf("ApiVersions failed with %s", code)
	}
	known := versions{}
	for _, k := range resp.ApiKeys {
		known[k.ApiKey] = protocol.VersionRange{Key: k.ApiKey, Min: k.MinVersion, Max: k.MaxVersion}
	}
	return known, nil
}

// choose sets req to the newest version that both sides support.
func (v versions) choose(req kmsg.Request) error {
	if _, kafka := v[int16(kmsg.BeginQuorumEpoch)]; req.Key() == protocol.KeyRaftMessages && !kafka {
		return nil // this request has only one version, and ApiVersions does not list it
	}
	known, ok := v[req.Key()]
	version := min(known.Max, req.GetVersion())
	if !ok || version < known.Min {
		return fmt.Errorf("%w: %s version %d", ErrUnsupported, protocol.APIName(req.Key()), req.GetVersion())
	}
	req.SetVersion(version)
	return nil
}

// apiVersionsVersion is the version of the initial ApiVersions request. Every broker since Kafka 2.4
// supports it.
const apiVersionsVersion = 3

// connect opens a connection, performs the handshake, and returns the connection, the socket below its TLS, and
// the node's supported versions.
func (l *lane) connect(timeout time.Duration) (net.Conn, net.Conn, versions, error) {
	ctx, cancel := context.WithTimeout(l.p.closing, timeout)
	defer cancel()
	bare, err := l.p.cfg.Dial(ctx, "tcp", l.to.Addr())
	if err != nil {
		return nil, nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = bare.Close() })
	conn, err := l.p.cfg.Protect(ctx, bare, l.to)
	var known versions
	if err == nil {
		known, err = l.handshake(ctx, conn)
	}
	if !stop() && !errors.Is(err, ErrNoCredentials) {
		err = fmt.Errorf("no response to ApiVersions in %v: %w", timeout, ctx.Err())
	}
	if err != nil {
		_ = bare.Close()
		return nil, nil, nil, err
	}
	return conn, bare, known, nil
}

// handshake exchanges ApiVersions, verifies the node's identity, and authenticates.
func (l *lane) handshake(ctx context.Context, conn net.Conn) (versions, error) {
	ask := l.directRoundTripper(conn)
	l.client, l.renewal, l.verifyAgain = l.p.cfg.Login(l.to), time.Time{}, false
	if l.p.cfg.Foreign {
		return l.foreignHandshake(ctx, ask)
	}
	req := l.versionsRequest(apiVersionsVersion)
	protocol.NodeIdentity{NodeID: l.p.cfg.NodeID, ClusterID: l.p.cfg.ClusterID(), SASL: l.client != nil}.AddTo(&req.UnknownTags)
	answer, err := ask(req)
	if err != nil {
		return nil, withProtocolHint(err)
	}
	resp := answer.(*kmsg.ApiVersionsResponse)
	known, err := versionsIn(resp)
	if err != nil {
		return nil, err
	}
	other, introduced := protocol.NodeIdentityIn(&resp.UnknownTags)
	if introduced {
		if err := l.checkIdentity(other); err != nil {
			return nil, err
		}
		if known[int16(kmsg.DescribeConfigs)].Min > 0 { // a response names no release, but 0.8.0 is the first to serve version 0
			return nil, protocol.ErrOldNode
		}
		if other.SASL != (l.client != nil) {
			return nil, fmt.Errorf("only one of the two nodes uses SASL: %w", ErrSecurityProtocol)
		}
	}
	if l.client != nil {
		err = l.login(ctx, known, ask)
	}
	if err == nil && !introduced {
		err = withProtocolHint(l.verifyNode(known, ask))
	}
	return known, err
}

// withProtocolHint adds the likely cause to the error of a connection that closed during its first
// requests.
func withProtocolHint(err error) error {
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%w after the first request: %w", err, ErrSecurityProtocol)
	}
	return err
}

func (l *lane) versionsRequest(version int16) *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = version, protocol.PrivateSoftwareName, l.p.cfg.SoftwareVersion
	return req
}

// maxHandshakeBytes limits a response before the connection carries requests.
const maxHandshakeBytes = 1 << 20

// directRoundTripper returns a roundTripper for a connection whose reader goroutine has not started.
func (l *lane) directRoundTripper(conn net.Conn) roundTripper {
	correlation := int32(-1)
	return func(req kmsg.Request) (kmsg.Response, error) {
		correlation++
		if _, err := conn.Write(l.p.formatter.AppendRequest(nil, req, correlation)); err != nil {
			return nil, err
		}
		frame, err := readFrame(conn, min(l.p.cfg.MaxResponseBytes, maxHandshakeBytes))
		if err != nil {
			return nil, err
		}
		return l.decode(frame, req, correlation)
	}
}

// sharedRoundTripper returns a roundTripper for a connection that is in use. Only the writer goroutine
// may call it.
func (l *lane) sharedRoundTripper(conn net.Conn, correlation *int32, lost <-chan struct{}) roundTripper {
	return func(req kmsg.Request) (kmsg.Response, error) {
		type result struct {
			resp kmsg.Response
			err  error
		}
		answer := make(chan result, 1)
		c := &call{req: req, own: true, correlation: *correlation, done: func(resp kmsg.Response, err error) { answer <- result{resp, err} }}
		*correlation++
		l.p.mu.Lock()
		c.timer = time.AfterFunc(l.p.cfg.ConnectTimeoutMax, func() { l.expire(c) })
		l.inFlight = append(l.inFlight, c)
		l.p.mu.Unlock()
		if _, err := conn.Write(l.p.formatter.AppendRequest(nil, req, c.correlation)); err != nil {
			return nil, err
		}
		select {
		case r := <-answer:
			return r.resp, r.err
		case <-lost:
			return nil, ErrDisconnected
		}
	}
}

// readBufferBytes is the size of the read buffer. The rest of a large response is read directly into its frame.
const readBufferBytes = 16 << 10

// read passes responses to their calls until the connection is lost. It reports whether the expected
// node sent any response.
func (l *lane) read(conn net.Conn) (answered bool, err error) {
	r := bufio.NewReaderSize(conn, readBufferBytes)
	for ; ; answered = true {
		n, err := readLength(r, l.p.cfg.MaxResponseBytes)
		if err != nil {
			return answered, err
		}
		if err := l.receive(r, n); err != nil {
			_, wrong := errors.AsType[*WrongNodeError](err)
			return answered && !wrong, err
		}
	}
}

// receive passes the next response, of n bytes, to its call.
func (l *lane) receive(r io.Reader, n int) error {
	c := l.next()
	if c == nil {
		return errors.New("received a response without a pending request")
	}
	if memory := l.p.memory; memory != nil {
		if err := memory.Acquire(l.p.closing, int64(n)); err != nil {
			return err
		}
		defer memory.Release(int64(n))
	}
	if b, ok := c.req.(*BufferedRequest); ok {
		b.Connection = r
	}
	frame := frameFor(c.req, n)
	if _, err := io.ReadFull(r, frame); err != nil {
		return err
	}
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

// tlsAlert and tlsMajor are the first bytes that a TLS listener sends to a plaintext client.
const tlsAlert, tlsMajor = 0x15, 0x03

// readFrame reads one response and returns it without the length prefix. The parameter most is the
// size limit in bytes. The caller owns the result.
func readFrame(r io.Reader, most int) ([]byte, error) {
	n, err := readLength(r, most)
	if err != nil {
		return nil, err
	}
	frame := make([]byte, n)
	_, err = io.ReadFull(r, frame)
	return frame, err
}

// readLength reads the length prefix of a response, and checks it against the limit most.
func readLength(r io.Reader, most int) (int, error) {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return 0, err
	}
	if length[0] == tlsAlert && length[1] == tlsMajor {
		return 0, fmt.Errorf("the node responded with TLS: %w", ErrSecurityProtocol)
	}
	n := binary.BigEndian.Uint32(length[:])
	if int64(n) > int64(most) {
		return 0, fmt.Errorf("response of %d bytes exceeds the limit of %d: is this a Kafka listener?", n, most)
	}
	return int(n), nil
}

// parse decodes the response to req. The result may alias frame.
func parse(frame []byte, req kmsg.Request, correlation int32) (kmsg.Response, error) {
	b := kbin.Reader{Src: frame}
	if got := b.Int32(); b.Ok() && got != correlation {
		return nil, fmt.Errorf("response has correlation id %d, expected %d", got, correlation)
	}
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	if req.Key() != protocol.KeyApiVersions && req.IsFlexible() {
		kmsg.SkipTags(&b)
	}
	if err := b.Complete(); err != nil {
		return nil, fmt.Errorf("response header: %w", err)
	}
	if err := resp.ReadFrom(b.Src); err != nil {
		return nil, fmt.Errorf("response to %s version %d: %w", protocol.APIName(req.Key()), req.GetVersion(), err)
	}
	return resp, nil
}
