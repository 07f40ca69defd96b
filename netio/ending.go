package netio

import (
	"time"

	"golang.org/x/sys/unix"
)

// A closed socket responds to further input with a reset, which discards the output that the peer
// has not acknowledged. A graceful end therefore keeps the socket open until that output has
// arrived. The kernel has no event for this, so the connection checks at growing intervals.
const (
	minAckCheck = time.Millisecond
	maxAckCheck = 100 * time.Millisecond
	// ackTimeout ends the wait for a peer that neither acknowledges nor sends, and ackRetransmits for one that
	// seems to be gone. The kernel still sends the rest after the close, unless the peer sends more.
	ackTimeout     = 5 * time.Second
	ackRetransmits = 2
)

// end closes a finishing connection that has nothing left to send, once the peer has received its
// output or has closed its side. The timer of Finish bounds the wait.
func (c *Conn) end() {
	if c.ackCheck != nil {
		return
	}
	// Kernel TLS may hold records that did not fit in the socket. close_notify pushes them out.
	if c.kernelEncrypts() && !c.closeNotify() {
		return
	}
	c.checkAcknowledged(minAckCheck, 0, c.loop.now)
}

// endOutput tells the peer that no more output follows. It may be called again.
func (c *Conn) endOutput() {
	if c.tls != nil {
		c.closeNotify()
	} else if err := unix.Shutdown(c.fd, unix.SHUT_WR); err != nil && err != unix.ENOTCONN { // the peer has closed too, and input may be left
		c.Close(err)
	}
}

// checkAcknowledged closes the connection if no output can be lost, and otherwise checks again after wait.
// The last check found unacked bytes, as it has since the given time. It discards the input, because a client
// may not read before it has sent its request.
func (c *Conn) checkAcknowledged(wait time.Duration, unacked int, since time.Time) {
	// A client that is idle, and may be gone, need not acknowledge close_notify.
	dispensable := 0
	if c.kernelEncrypts() {
		dispensable = kernelAlertBytes
	}
	gotInput, peerOpen := discardInput(c.fd)
	n, err := unix.IoctlGetInt(c.fd, unix.SIOCOUTQ)
	if n != unacked || gotInput {
		since = c.loop.now
	}
	if err != nil || n <= dispensable || !peerOpen || c.loop.now.Sub(since) >= ackTimeout || peerSeemsGone(c.fd) {
		c.Close(c.err)
		return
	}
	c.ackCheck = c.loop.After(wait, func() { c.checkAcknowledged(min(2*wait, maxAckCheck), n, since) })
}

// peerSeemsGone reports whether retransmissions, or probes of a closed window, get no answer. A live peer may
// ignore two probes, because Linux limits the rate of its answers.
func peerSeemsGone(fd int) bool {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	return err != nil || info.Retransmits >= ackRetransmits || info.Probes > ackRetransmits
}

// dropGonePeers keeps a shutdown from waiting for the full socket of a peer that is gone.
func (l *Loop) dropGonePeers() {
	for c := l.stalled.head; c != nil; c = c.links[listStalled].next {
		if peerSeemsGone(c.fd) {
			c.Close(ErrShutDown)
		}
	}
	if l.nconns > 0 {
		l.After(maxAckCheck, l.dropGonePeers)
	}
}
