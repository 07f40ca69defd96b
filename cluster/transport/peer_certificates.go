package transport

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"kserver/cluster/peer"
)

// recheckInterval is the time between two checks of the other nodes' certificates.
const recheckInterval = 10 * time.Second

// peerCertificates finds the nodes to which this one is connected by TLS, but could not connect again, as after a
// skipped step in a change of the CA.
type peerCertificates struct {
	mu      sync.Mutex
	sockets map[peer.Node][]net.Conn // some may have closed
	refused []string
}

func (p *peerCertificates) add(to peer.Node, socket net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sockets == nil {
		p.sockets = make(map[peer.Node][]net.Conn)
	}
	p.sockets[to] = append(slices.DeleteFunc(p.sockets[to], isClosed), socket)
}

func isClosed(socket net.Conn) bool {
	tcp, ok := socket.(syscall.Conn)
	if !ok {
		return true
	}
	raw, err := tcp.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}

// connected returns the nodes to which a connection is open.
func (p *peerCertificates) connected() []peer.Node {
	p.mu.Lock()
	defer p.mu.Unlock()
	for to, sockets := range p.sockets {
		if p.sockets[to] = slices.DeleteFunc(sockets, isClosed); len(p.sockets[to]) == 0 {
			delete(p.sockets, to)
		}
	}
	return slices.Collect(maps.Keys(p.sockets))
}

func (p *peerCertificates) refusals() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.refused
}

// RecheckPeers makes a new TLS handshake with each connected node, for Report. Start does so periodically.
func (s *Security) RecheckPeers(ctx context.Context) {
	var refused []string
	for _, to := range s.peers.connected() {
		if err := s.shakeHands(ctx, to); peer.IsRejection(err) { // the failure detector reports other errors
			refused = append(refused, fmt.Sprintf("the TLS handshake with %s fails: %v", to.Addr(), err))
		}
	}
	slices.Sort(refused)
	s.peers.mu.Lock()
	defer s.peers.mu.Unlock()
	s.peers.refused = refused
}

// shakeHands connects to a node, and waits until that has closed the connection. With TLS 1.3, a refusal follows the handshake.
func (s *Security) shakeHands(ctx context.Context, to peer.Node) error {
	ctx, cancel := context.WithTimeout(ctx, recheckInterval/2)
	defer cancel()
	conn, err := (&tls.Dialer{Config: s.stores[to.Listener].Client(to.Host)}).DialContext(ctx, "tcp", to.Addr())
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	_ = conn.(*tls.Conn).CloseWrite() // Read has the better error
	_, err = conn.Read(make([]byte, 1))
	return err
}
