package netio

import (
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"time"

	"kserver/internal/lifetime"
	"kserver/sendfile"
)

// Backend names the kernel interface that a server uses for network I/O.
type Backend string

const (
	// BackendAuto uses io_uring if the kernel allows it, and epoll otherwise.
	BackendAuto Backend = "auto"
	// BackendUring is io_uring, with multishot receives and batched sends.
	BackendUring Backend = "io_uring"
	// BackendEpoll is edge-triggered epoll with direct system calls.
	BackendEpoll Backend = "epoll"
)

// Bounds of Config that are not configurable.
const (
	maxLoops         = 256
	maxBytes         = math.MaxInt32 // bounds frames (their length is an int32) and other sizes
	maxPendingBound  = 1 << 16
	minRingBuffers   = 2
	maxRingBuffers   = 1 << 15
	minRingBufBytes  = 64
	maxRingBufBytes  = 1 << 20
	defaultRingCount = 512
	defaultRingBytes = 4 << 10
)

// Defaults of the limits on descriptors that are not connections.
const (
	DefaultMaxHandshakes = 1024
	DefaultMaxLingering  = 256
)

// Config holds the settings of a Server. A zero field means its default, which EnsureDefaults fills
// in. Durations are added to the server's uptime, so they must not exceed a century.
type Config struct {
	// Backend is auto (default), io_uring or epoll. A forced back-end that is
	// not available makes New fail.
	Backend Backend
	// AttemptsFor, if not empty, says why the handler needs Request.Attempt. BackendAuto then means epoll.
	AttemptsFor string
	// KeepProcs lets a loop keep its P while it waits. Set it only if GOMAXPROCS has a spare one for each loop, and preemption is on.
	KeepProcs bool
	// Scope, if not nil, waits for the goroutines that Close leaves behind, because their disk may hang.
	Scope *lifetime.Scope

	// Loops is the number of event loops, each on its own thread. Default: one per usable CPU; at
	// most 256. The caller must ensure GOMAXPROCS >= 2: a loop that sleeps in the kernel holds its
	// P for up to a scheduler tick.
	Loops int

	// MaxFrameBytes is the largest length a frame may declare, excluding the 4-byte length prefix.
	// A larger or negative length closes the connection with ErrFrameTooLarge. Kafka:
	// socket.request.max.bytes. Default 104857600, at most 2147483647.
	MaxFrameBytes int

	// Admission decides which accepted sockets become connections. By default all are admitted, until
	// the process runs out of file descriptors.
	Admission Admission
	// Spared names the listeners whose connections are not closed for a socket that is admitted as EnteredOver.
	Spared []string

	// CrowdedIdleTimeout is how long a connection must have been idle before a Crowded listener closes
	// it. Default 5 seconds.
	CrowdedIdleTimeout time.Duration

	// MaxLingering limits the rejected sockets per listener that wait for a delayed close. Further
	// sockets are closed at once. Default 256.
	MaxLingering int

	// HandshakeTimeout is how long a TLS handshake may take. Default 10 seconds.
	HandshakeTimeout time.Duration

	// HandshakeAdvice returns the fix that the log suggests for a failed handshake, or "". cause is a
	// key of Server.HandshakeFailures. Optional.
	HandshakeAdvice func(cause string, err error) string

	// MaxHandshakes limits concurrent TLS handshakes. At the limit, TLS listeners stop accepting,
	// and handshakes that have waited a second for their client are aborted to free their slots.
	// Default 1024.
	MaxHandshakes int

	// IdleTimeout closes a connection that has received nothing for this long and has no pending
	// request or unsent output. Kafka: connections.max.idle.ms. Default 10 minutes; negative:
	// never.
	IdleTimeout time.Duration

	// OutputStallTimeout closes a connection whose socket has accepted none of its queued output
	// for this long. Default 5 minutes; negative: never.
	OutputStallTimeout time.Duration

	// InputStallTimeout is how long an incomplete frame may stall while the input budget is
	// exhausted. After that its connection is closed, so that stalled senders cannot hold memory
	// that others need. It also applies to stalled output; see Server.ReclaimFiles. Default 10 seconds.
	InputStallTimeout time.Duration

	// FrameTimeout and FrameBytesPerSecond set the minimum rate at which a frame must arrive. While
	// a frame is incomplete and its connection is being read, the average rate over each
	// FrameTimeout must reach FrameBytesPerSecond, or the connection is closed. Kafka has no such
	// limit. Defaults 30 seconds (negative: never) and 1024.
	FrameTimeout        time.Duration
	FrameBytesPerSecond int

	// InputBudgetBytes bounds, over all loops, the memory of incomplete frames, undelivered frames,
	// kept requests and unsent responses. Bytes are charged as they arrive: a declared length
	// reserves nothing. When the budget is exhausted, connections that need more memory stop
	// reading. Each loop lets one of them finish its frame, so input exceeds the budget by at most
	// Loops x MaxFrameBytes plus the data already in receive buffers. Kafka:
	// queued.max.request.bytes. Default 128 MiB.
	InputBudgetBytes int64

	// MaxPendingRequests limits the requests per connection whose response has not been sent. At
	// the limit no further frame is delivered, and reading stops soon after. Default 64.
	MaxPendingRequests int

	// MaxQueuedOutputBytes limits the queued output of one connection (memory and file ranges).
	// Above the limit, none of its frames are delivered. Default 8 MiB.
	MaxQueuedOutputBytes int

	// SendBufferBytes and ReceiveBufferBytes set SO_SNDBUF and SO_RCVBUF of
	// accepted sockets; 0 leaves the kernel's automatic sizing. Kafka:
	// socket.send.buffer.bytes, socket.receive.buffer.bytes.
	SendBufferBytes    int
	ReceiveBufferBytes int

	// SendBufferMaxRTT restricts SendBufferBytes to peers whose round-trip time during the TCP
	// handshake was at most this long. A fixed buffer limits a connection to twice its size per
	// round trip, so the others get automatic sizing. Default: no restriction.
	SendBufferMaxRTT time.Duration

	// ListenBacklog is the length of the accept queue of a listener. Kafka:
	// socket.listen.backlog.size. Default 1024.
	ListenBacklog int

	// CopyThreshold is the minimum length in bytes at which a file range is sent with sendfile, if
	// it is the only range of its response. MultiCopyThreshold applies to responses with several
	// ranges. The defaults come from package sendfile.
	CopyThreshold      int
	MultiCopyThreshold int

	// NoSendfile disables sendfile: large ranges are also read into memory, up to 256 KiB at a
	// time, and sent from there. It disables kernel TLS too, so this process does the encryption.
	NoSendfile bool

	// RingBuffers and RingBufferBytes are the number (a power of two) and size of the receive
	// buffers that each loop provides to io_uring. Connections that fill these buffers switch to a
	// second group, with 1/32 as many buffers of 16 times the size. The memory is touched only when
	// it is used. Defaults 512 and 4096.
	RingBuffers     int
	RingBufferBytes int

	// Logger receives lifecycle messages and throttled warnings. Default: none.
	Logger *slog.Logger
}

// EnsureDefaults replaces zero fields by their defaults.
func (c *Config) EnsureDefaults() {
	if c.Backend == "" {
		c.Backend = BackendAuto
	}
	def(&c.Loops, min(runtime.NumCPU(), maxLoops))
	def(&c.MaxFrameBytes, 100<<20)
	def(&c.HandshakeTimeout, 10*time.Second)
	def(&c.MaxHandshakes, DefaultMaxHandshakes)
	def(&c.MaxLingering, DefaultMaxLingering)
	def(&c.CrowdedIdleTimeout, 5*time.Second)
	def(&c.IdleTimeout, 10*time.Minute)
	def(&c.OutputStallTimeout, 5*time.Minute)
	def(&c.InputStallTimeout, 10*time.Second)
	def(&c.FrameTimeout, 30*time.Second)
	def(&c.FrameBytesPerSecond, 1024)
	def(&c.InputBudgetBytes, 128<<20)
	def(&c.MaxPendingRequests, 64)
	def(&c.MaxQueuedOutputBytes, 8<<20)
	def(&c.SendBufferMaxRTT, math.MaxInt64)
	def(&c.ListenBacklog, 1024)
	def(&c.CopyThreshold, sendfile.CopyThreshold)
	def(&c.MultiCopyThreshold, sendfile.MultiCopyThreshold)
	def(&c.RingBuffers, defaultRingCount)
	def(&c.RingBufferBytes, defaultRingBytes)
	if c.Admission == nil {
		c.Admission = admitAll{}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
}

func def[T comparable](p *T, v T) {
	var zero T
	if *p == zero {
		*p = v
	}
}

// Validate reports the first field that is out of its range. Call it after
// EnsureDefaults.
func (c *Config) Validate() error {
	switch c.Backend {
	case BackendAuto, BackendUring, BackendEpoll:
	default:
		return fmt.Errorf("netio: backend %q: want auto, io_uring or epoll", c.Backend)
	}
	for _, r := range []struct {
		name         string
		v, low, high int64
	}{
		{"Loops", int64(c.Loops), 1, maxLoops},
		{"MaxFrameBytes", int64(c.MaxFrameBytes), 1, maxBytes},
		{"HandshakeTimeout", int64(c.HandshakeTimeout), int64(time.Millisecond), math.MaxInt64},
		{"MaxHandshakes", int64(c.MaxHandshakes), 1, math.MaxInt32},
		{"MaxLingering", int64(c.MaxLingering), 1, math.MaxInt32},
		{"CrowdedIdleTimeout", int64(c.CrowdedIdleTimeout), 1, math.MaxInt64},
		{"InputStallTimeout", int64(c.InputStallTimeout), int64(time.Millisecond), math.MaxInt64},
		{"FrameBytesPerSecond", int64(c.FrameBytesPerSecond), 1, maxBytes},
		{"InputBudgetBytes", c.InputBudgetBytes, 1, math.MaxInt64},
		{"MaxPendingRequests", int64(c.MaxPendingRequests), 1, maxPendingBound},
		{"MaxQueuedOutputBytes", int64(c.MaxQueuedOutputBytes), 1, maxBytes},
		{"SendBufferBytes", int64(c.SendBufferBytes), 0, maxBytes},
		{"ReceiveBufferBytes", int64(c.ReceiveBufferBytes), 0, maxBytes},
		{"ListenBacklog", int64(c.ListenBacklog), 1, math.MaxInt32},
		{"CopyThreshold", int64(c.CopyThreshold), 1, maxBytes},
		{"MultiCopyThreshold", int64(c.MultiCopyThreshold), 1, maxBytes},
		{"RingBuffers", int64(c.RingBuffers), minRingBuffers, maxRingBuffers},
		{"RingBufferBytes", int64(c.RingBufferBytes), minRingBufBytes, maxRingBufBytes},
	} {
		if r.v < r.low || r.v > r.high {
			return fmt.Errorf("netio: %s = %d: want %d to %d", r.name, r.v, r.low, r.high)
		}
	}
	if c.RingBuffers&(c.RingBuffers-1) != 0 {
		return fmt.Errorf("netio: RingBuffers = %d: want a power of two", c.RingBuffers)
	}
	return nil
}
