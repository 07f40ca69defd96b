//go:build e2e

package main

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/cli"
)

// exchange is a request to a broker of an imitation, with the real broker's response.
type exchange struct {
	follower bool
	clientID string
	req      kmsg.Request
	resp     kmsg.Response
}

// imitation makes a real broker look like another product, by editing its responses. It has a second address, which
// an edit can present as a follower.
type imitation struct {
	real             user
	behind           string
	leader, follower *net.TCPAddr
	open             atomic.Int32 // the number of connections

	mu    sync.Mutex
	edit  func(exchange) // several may run at once
	conns []net.Conn
}

func imitate(t *testing.T, edit func(exchange)) *imitation {
	address := startBroker(t)
	return imitateAt(t, address, address, edit)
}

// imitateAt imitates the listener behind of a running broker. The test's own commands use address.
func imitateAt(t *testing.T, address, behind string, edit func(exchange)) *imitation {
	m := &imitation{real: user{t, []string{cli.EnvBootstrap + "=" + address}}, behind: behind, edit: edit}
	m.leader, m.follower = m.listen(t, false), m.listen(t, true)
	t.Cleanup(m.disconnect)
	return m
}

func (m *imitation) listen(t *testing.T, follower bool) *net.TCPAddr {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go m.serve(conn, follower)
		}
	}()
	return listener.Addr().(*net.TCPAddr)
}

func (m *imitation) disconnect() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, conn := range m.conns {
		_ = conn.Close()
	}
	m.conns = nil
}

func readFrame(conn net.Conn) (frame []byte, ok bool) {
	var size int32
	if binary.Read(conn, binary.BigEndian, &size) != nil {
		return nil, false
	}
	frame = make([]byte, size)
	_, err := io.ReadFull(conn, frame)
	return frame, err == nil
}

func (m *imitation) serve(conn net.Conn, follower bool) {
	defer conn.Close()
	behind, err := net.Dial("tcp", m.behind)
	if err != nil {
		return
	}
	defer behind.Close()
	m.open.Add(1)
	defer m.open.Add(-1)
	m.mu.Lock()
	m.conns = append(m.conns, conn)
	m.mu.Unlock()
	for request, ok := readFrame(conn); ok; request, ok = readFrame(conn) {
		_, _ = behind.Write(kbin.AppendBytes(nil, request)) // after an error, the next read fails
		response, ok := readFrame(behind)
		if !ok {
			return
		}
		_, _ = conn.Write(kbin.AppendBytes(nil, m.rewrite(request, response, follower)))
	}
}

func (m *imitation) rewrite(request, response []byte, follower bool) []byte {
	b := kbin.Reader{Src: request}
	req, version, _, clientID := kmsg.RequestForKey(b.Int16()), b.Int16(), b.Int32(), b.NullableString()
	if req == nil || req.Key() == int16(kmsg.ApiVersions) {
		return response
	}
	headerBytes := 4
	if req.SetVersion(version); req.IsFlexible() {
		kmsg.SkipTags(&b)
		headerBytes++
	}
	resp := req.ResponseKind()
	if req.ReadFrom(b.Src) != nil || resp.ReadFrom(response[headerBytes:]) != nil {
		return nil
	}
	if metadata, ok := resp.(*kmsg.MetadataResponse); ok {
		metadata.Brokers[0].Port = int32(m.leader.Port)
	}
	m.edit(exchange{follower, *clientID, req, resp})
	return resp.AppendTo(response[:headerBytes:headerBytes])
}

// fetched calls edit for each partition in a Fetch response.
func (x exchange) fetched(edit func(p *kmsg.FetchResponseTopicPartition)) {
	if resp, ok := x.resp.(*kmsg.FetchResponse); ok {
		for _, topic := range resp.Topics {
			for i := range topic.Partitions {
				edit(&topic.Partitions[i])
			}
		}
	}
}

// describe makes a DescribeConfigs response show a value.
func (x exchange) describe(key, value string, source kmsg.ConfigSource) {
	resp, ok := x.resp.(*kmsg.DescribeConfigsResponse)
	for i := 0; ok && i < len(resp.Resources); i++ {
		shown := []kmsg.DescribeConfigsResponseResourceConfig{{Name: key, Value: &value, Source: source}}
		for _, c := range resp.Resources[i].Configs {
			if c.Name != key {
				shown = append(shown, c)
			}
		}
		resp.Resources[i].Configs = shown
	}
}
