package peer

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// The kinds of nodes, by how they can be identified.
const (
	introduces = "kserver"
	expects    = "KIP-1242"
	describes  = "Kafka 4.3"
)

// resident is the node that a host name resolves to. It responds to heartbeats with code.
type resident struct {
	kind    string
	id      int32
	cluster string
	code    protocol.ErrorCode
	beats   atomic.Int32
	// release is the release that it states, if any.
	release string
}

func (n *resident) answer(req kmsg.Request) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.ApiVersionsRequest:
		if code := protocol.CheckApiVersions(req, n.cluster, n.id); code != protocol.None {
			return protocol.ApiVersionsError(req.Version, code)
		}
		newest := map[string]int16{introduces: 5, expects: 5, describes: 4}[n.kind]
		resp := protocol.ApiVersionsResponse(req.Version, []protocol.VersionRange{
			{Key: protocol.KeyApiVersions, Max: newest}, {Key: int16(kmsg.Heartbeat), Max: 4},
			{Key: int16(kmsg.DescribeCluster), Max: 2}, {Key: int16(kmsg.DescribeConfigs), Max: 4},
		}, protocol.Features{})
		if n.kind == introduces {
			protocol.NodeIdentity{NodeID: n.id, ClusterID: n.cluster}.AddTo(&resp.UnknownTags)
		}
		if n.release != "" {
			resp.UnknownTags.Set(protocol.TagRelease, []byte(n.release))
		}
		return resp
	case *kmsg.DescribeClusterRequest:
		return &kmsg.DescribeClusterResponse{Version: req.Version, ClusterID: n.cluster}
	case *kmsg.DescribeConfigsRequest:
		resp := &kmsg.DescribeConfigsResponse{Version: req.Version, Resources: make([]kmsg.DescribeConfigsResponseResource, 1)}
		if req.Resources[0].ResourceName != strconv.Itoa(int(n.id)) {
			resp.Resources[0].ErrorCode = int16(protocol.InvalidRequest)
		}
		return resp
	}
	n.beats.Add(1)
	return &kmsg.HeartbeatResponse{Version: req.GetVersion(), ErrorCode: int16(n.code)}
}

func (n *resident) serve(conn net.Conn) {
	defer conn.Close()
	for {
		frame, err := readFrame(conn, 1<<20)
		if err != nil {
			return
		}
		h, body, _ := protocol.ParseRequestHeader(frame)
		req := protocol.NewRequest(h.Key, h.Version)
		if protocol.Decode(req, body) != nil {
			return
		}
		out := n.answer(req).AppendTo(protocol.AppendResponseHeader(make([]byte, 4), h.Key, h.Version, h.CorrelationID))
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		if _, err := conn.Write(out); err != nil {
			return
		}
	}
}

// caller calls node 1 by a host name that resolves to the node at, or to a closed port.
type caller struct {
	Client
	at      atomic.Pointer[resident]
	cluster atomic.Value
	failed  atomic.Pointer[error]
}

func newCaller(t *testing.T, cluster string, at *resident) *caller {
	c := &caller{}
	c.at.Store(at)
	c.cluster.Store(cluster)
	c.Client = New(Config{
		ClusterID:    func() string { return c.cluster.Load().(string) },
		Disconnected: func(Node, string) { t.Error("dropping a connection is reported as a node that has gone") },
		Failed:       func(_ Node, err error) bool { c.failed.Store(&err); return true },
		Dial: func(context.Context, string, string) (net.Conn, error) {
			n := c.at.Load()
			if n == nil {
				return nil, syscall.ECONNREFUSED
			}
			ours, theirs := net.Pipe()
			go n.serve(theirs)
			return ours, nil
		},
	})
	t.Cleanup(c.Close)
	return c
}

func (c *caller) call() error {
	done := make(chan error, 1)
	c.Send(Node{ID: 1, Host: "one"}, "class", beat(0), time.Minute, func(_ kmsg.Response, err error) { done <- err })
	return <-done
}

func isWrong(err error) bool {
	_, ok := errors.AsType[*WrongNodeError](err)
	return ok
}

func TestWrongNodeIsDropped(t *testing.T) {
	for _, kind := range []string{introduces, expects, describes} {
		for name, wrong := range map[string]*resident{
			"node": {kind: kind, id: 2, cluster: "ours"}, "cluster": {kind: kind, id: 1, cluster: "theirs"},
		} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newCaller(t, "ours", wrong)
					if err := c.call(); !isWrong(err) || !errors.Is(err, ErrUnreachable) || wrong.beats.Load() > 0 {
						t.Errorf("the wrong node got %d requests: %v", wrong.beats.Load(), err)
					}
					c.at.Store(nil)
					if err := c.call(); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
						t.Errorf("the closed port of the wrong node counts for the right one: %v", err)
					}
					c.at.Store(&resident{kind: kind, id: 1, cluster: "ours"})
					if err := c.call(); err != nil {
						t.Errorf("after the name is right again: %v", err)
					}
				})
			})
		}
	}
}

// A node of 0.9.0 states no release.
func TestOldReleaseIsNotCalled(t *testing.T) {
	for release, want := range map[string]error{"0.8.0": protocol.ErrOldNode, "": nil, "0.10.0": nil, "1.0.0": nil} {
		synctest.Test(t, func(t *testing.T) {
			if err := newCaller(t, "ours", &resident{kind: introduces, id: 1, cluster: "ours", release: release}).call(); !errors.Is(err, want) {
				t.Errorf("%q: %v, want %v", release, err, want)
			}
		})
	}
}

func TestNodeWithoutClusterIDIsReached(t *testing.T) {
	for _, kind := range []string{introduces, expects, describes} {
		for _, ids := range [][2]string{{"ours", ""}, {"", "ours"}, {"", ""}} {
			synctest.Test(t, func(t *testing.T) {
				if err := newCaller(t, ids[0], &resident{kind: kind, id: 1, cluster: ids[1]}).call(); err != nil {
					t.Errorf("%s, cluster ids %q: %v", kind, ids, err)
				}
			})
		}
	}
}

func TestConnectionIsCheckedOnceTheClusterIsKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCaller(t, "", &resident{kind: expects, id: 2, cluster: "ours"})
		if err := c.call(); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		c.cluster.Store("ours")
		if err := c.call(); !isWrong(err) {
			t.Errorf("got %v", err)
		}
	})
}

func TestInconsistentClusterIDDropsTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCaller(t, "ours", &resident{kind: introduces, id: 1, code: protocol.InconsistentClusterID})
		right := &resident{kind: introduces, id: 1, cluster: "ours"}
		first := c.call()
		c.at.Store(right)
		if err := errors.Join(first, c.call()); err != nil || right.beats.Load() != 1 {
			t.Errorf("the right node got %d requests: %v", right.beats.Load(), err)
		}
	})
}

func TestRefusalIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCaller(t, "ours", &resident{kind: introduces, id: 1, code: protocol.ClusterAuthorizationFailed})
		if err := c.call(); err != nil || c.failed.Load() == nil || !errors.Is(*c.failed.Load(), ErrNotAuthorized) {
			t.Errorf("the refusal is not reported: %v", err)
		}
	})
	nested := &kmsg.WriteTxnMarkersResponse{Markers: []kmsg.WriteTxnMarkersResponseMarker{{Topics: []kmsg.WriteTxnMarkersResponseMarkerTopic{{
		Partitions: []kmsg.WriteTxnMarkersResponseMarkerTopicPartition{{ErrorCode: int16(protocol.ClusterAuthorizationFailed)}},
	}}}}}
	if code := firstError(nested); code != protocol.ClusterAuthorizationFailed {
		t.Errorf("the error of an entry is %s", code)
	}
}
