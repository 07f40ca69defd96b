package link

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol"
)

const (
	// askTimeout limits a request to the source other than a fetch.
	askTimeout = 10 * time.Second
	// searchTimeout limits a search by time, for which Kafka's tiered storage takes up to 30 s by default.
	searchTimeout = time.Minute
	// maxThrottle limits the pause that a source can demand with one response.
	maxThrottle = 5 * time.Minute
	// maxSourceBrokers limits the connections that a source can cause.
	maxSourceBrokers = 256
)

// source sends requests to the source cluster, and obeys its quotas.
type source struct {
	m    *Manager
	open func() (*Connection, error)

	conn   *Connection // the last one that was opened, or nil
	tuning Tuning      // of conn
	err    error       // why conn cannot be used
	// After a failure that a change of the link's file could end, renew is set. The file is read again at renewAt.
	renew   bool
	renewAt time.Time
	renewal clock.Backoff

	brokers   map[int32]peer.Node
	rotation  int // rotates the broker that is asked for anything, because one may be cut off from its cluster
	throttled map[channel]time.Time
	silent    map[int32]*silence
}

// channel names a connection to a broker of the source.
type channel struct {
	broker int32
	class  string
}

func newSource(m *Manager, open func() (*Connection, error)) *source {
	return &source{
		m: m, open: open, renew: true, renewal: clock.Backoff{Min: time.Second, Max: 30 * time.Second}, throttled: map[channel]time.Time{},
		silent: map[int32]*silence{},
	}
}

// connect opens the connection, or reads its file again, if that is due. One refused login must not close the sockets that work:
// a source may admit only a few logins a second. Package peer retries each socket with its own backoff.
func (s *source) connect() error {
	if s.open == nil || !s.renew || s.m.now().Before(s.renewAt) {
		return s.err
	}
	s.renew, s.renewAt = false, s.m.now().Add(s.renewal.Next())
	if s.connected() && s.conn.Reload != nil && s.conn.Reload() {
		return nil
	}
	s.disconnect()
	conn, err := s.open()
	s.err, s.renew = err, err != nil
	if err != nil {
		return err
	}
	if s.conn != nil && !slices.Equal(s.conn.Bootstrap, conn.Bootstrap) {
		s.brokers = nil // the new credentials may be for another cluster
	}
	s.conn, s.tuning = conn, conn.Tuning
	return nil
}

func (s *source) connected() bool { return s.conn != nil && s.err == nil }

func (s *source) disconnect() {
	if s.connected() {
		s.m.cfg.Executor().Post(s.conn.Client.Close) // it waits for appends
	}
	s.err = peer.ErrClosed
}

func (s *source) close() {
	s.disconnect()
	s.open = nil
}

// ask sends a request to a broker, in the newest version that both sides have.
func ask[R kmsg.Response](t *serial.Task, s *source, on channel, req kmsg.Request) (R, error) {
	req.SetVersion(req.MaxVersion())
	resp, err := s.query(t, on, req)
	typed, _ := resp.(R)
	return typed, err
}

// askAny is ask for a request that any broker answers. It tries two known brokers, and then the bootstrap addresses.
func askAny[R kmsg.Response](t *serial.Task, s *source, class string, request func() kmsg.Request) (resp R, err error) {
	if err := s.connect(); err != nil {
		return resp, err
	}
	s.rotation++
	var candidates []int32
	for i, ids := 0, s.brokerIDs(); i < min(2, len(ids)); i++ {
		candidates = append(candidates, ids[(s.rotation+i)%len(ids)])
	}
	for i := range s.conn.Bootstrap {
		candidates = append(candidates, ^int32((s.rotation+i)%len(s.conn.Bootstrap)))
	}
	for _, id := range candidates {
		if resp, err = ask[R](t, s, channel{id, class}, request()); err == nil || errors.Is(err, peer.ErrUnsupported) {
			return resp, err
		}
	}
	s.renew = true
	return resp, err
}

func (s *source) brokerIDs() []int32 { return slices.Sorted(maps.Keys(s.brokers)) }

// node returns a broker, or for the id ^i the ith bootstrap address.
func (s *source) node(id int32) (peer.Node, error) {
	switch node, known := s.brokers[id]; {
	case s.err != nil || known:
		return node, s.err
	case id < 0 && int(^id) < len(s.conn.Bootstrap):
		return s.conn.Bootstrap[^id], nil
	}
	return peer.Node{}, fmt.Errorf("broker %d of the source is down", id)
}

// pause returns how long a quota of the source still forbids requests on a connection.
func (s *source) pause(on channel) time.Duration { return max(0, s.throttled[on].Sub(s.m.now())) }

// exchange sends a request and waits for the response. use, if not nil, gets it first, on the goroutine of the connection.
func (s *source) exchange(t *serial.Task, on channel, req kmsg.Request, timeout time.Duration, use func(kmsg.Response)) (
	resp kmsg.Response, _ error,
) {
	t.Sleep(s.pause(on))
	delete(s.throttled, on)
	node, err := s.node(on.broker)
	if err != nil {
		return nil, err
	}
	err = serial.Await(t, func(done func(error)) {
		s.conn.Client.Send(node, on.class, req, timeout, func(r kmsg.Response, err error) {
			if resp = r; err == nil && use != nil {
				use(r)
			}
			done(err)
		})
	})
	if err != nil {
		dial, _ := errors.AsType[*net.OpError](err)
		s.renew = s.renew || errors.Is(err, peer.ErrUnreachable) && (dial == nil || dial.Op != "dial")
		return nil, unreachable{err}
	}
	if r, ok := resp.(kmsg.ThrottleResponse); ok {
		if ms, _ := r.Throttle(); ms > 0 {
			s.throttled[on] = s.m.now().Add(min(time.Duration(ms)*time.Millisecond, maxThrottle))
		}
	}
	return resp, nil
}

// unreachable words an error of package peer for the operator of a link.
type unreachable struct{ error }

func (e unreachable) Error() string {
	return "cannot read from the source: " + strings.NewReplacer(
		peer.ErrUnreachable.Error()+": ", "", "node -1 at ", "",
		peer.ErrSecurityProtocol.Error(), "it probably needs another security.protocol, which only a file can set (--source-config)",
		"peer: ", "",
	).Replace(e.error.Error())
}

func (e unreachable) Unwrap() error { return e.error }

// refusal returns the error for an error code of the source, or nil. needs names the permission that the request needs.
func refusal(code int16, needs string) error {
	switch code := protocol.ErrorCode(code); code {
	case protocol.None:
		return nil
	case protocol.TopicAuthorizationFailed, protocol.GroupAuthorizationFailed, protocol.ClusterAuthorizationFailed:
		return stopf("the source denies the link's user %s", needs)
	default:
		return fmt.Errorf("the source responds with %s", code)
	}
}
