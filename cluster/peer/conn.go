package peer

import (
	"context"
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
	if tcp, ok := bare.(*net.TCPConn); ok && l.loop != nil {
		bare, err = newLoopSocket(tcp, l.loop)
	}
	if err != nil {
		return nil, nil, nil, err
	}
	stop := l.p.closeAfter(ctx, bare)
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
		if protocol.IsOldRelease(protocol.ReleaseIn(resp)) {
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
