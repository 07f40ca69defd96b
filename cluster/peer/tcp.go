package peer

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// TCP doubles the time between retransmissions, so after an outage a connection can stay stalled for as long again. Such a
// connection is replaced instead. The evidence is the silence of the remote kernel, which acknowledges data and keep-alive
// probes even if its process is overloaded or paused.

const (
	// keepAlive is the interval of keep-alive probes, and the least that Linux supports.
	keepAlive = time.Second
	// maxKeepAlives is the number of unanswered probes after which the kernel ends an idle connection.
	maxKeepAlives = 120
	// maxSilence is how long a host may send nothing, in addition to its round-trip time. One probe may be lost.
	maxSilence = 2*keepAlive + 250*time.Millisecond
	// redialInterval is the time between SYNs to a host that does not respond.
	redialInterval = 500 * time.Millisecond
)

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

var dialer = net.Dialer{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: keepAlive, Interval: keepAlive, Count: maxKeepAlives}}

// redialing adds a short attempt every redialInterval while the first attempt waits. That one keeps all its time, which a
// slow link or name server needs, and only its failure counts.
func redialing(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithCancel(ctx)
		later := make(chan net.Conn, 1)
		go func() {
			defer close(later)
			defer cancel()
			for tick := time.Tick(redialInterval); ; {
				select {
				case <-ctx.Done():
					return
				case <-tick:
				}
				short, stop := context.WithTimeout(ctx, redialInterval)
				conn, err := dial(short, network, addr)
				if stop(); err == nil {
					later <- conn
					return
				}
			}
		}()
		first, err := dial(ctx, network, addr)
		cancel()
		conn, ok := <-later
		if !ok {
			return first, err
		}
		if err == nil {
			_ = first.Close()
		}
		return conn, nil
	}
}

// silenceLeft returns how much longer the remote host may be silent.
func silenceLeft(info *unix.TCPInfo) time.Duration {
	if info.Notsent_bytes > 0 && info.Unacked == 0 && info.Probes < 3 {
		return keepAlive // the receiver's window is closed, so the kernel sends only window probes, ever less often
	}
	silence := time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
	roundTrip := (time.Duration(info.Rtt) + 4*time.Duration(info.Rttvar)) * time.Microsecond
	return maxSilence + 2*roundTrip - silence
}

// tcpSocket is a *net.TCPConn or a *loopSocket.
type tcpSocket interface {
	net.Conn
	syscall.Conn
}

// control calls f with the descriptor of a socket, which stays open meanwhile.
func control(socket syscall.Conn, f func(fd int) error) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { err = f(int(fd)) })
	return cmp.Or(closed, err)
}

// watch closes the lane's socket if requests wait for a silent host. It ends when the socket is closed.
func (l *lane) watch(socket tcpSocket) {
	var info *unix.TCPInfo
	err := control(socket, func(fd int) (err error) {
		info, err = unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		return err
	})
	if err != nil {
		return // the requests still have their timeouts
	}
	left := silenceLeft(info)
	l.p.mu.Lock()
	defer l.p.mu.Unlock()
	if left <= 0 && l.conn == socket && len(l.inFlight) > 0 {
		// Without a reset, the kernel would deliver the failed requests when the link returns.
		_ = control(socket, func(fd int) error {
			return unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
		})
		l.disconnect(fmt.Errorf("the host has been silent for more than %v", maxSilence))
		return
	}
	time.AfterFunc(max(left, keepAlive/10), func() { l.watch(socket) })
}
