package netio

import (
	"sync/atomic"
	"time"
)

// Stats holds a server's counters since its start. Fields marked "now" are gauges. Sent and
// received bytes are counted at the socket.
type Stats struct {
	Connections   int64 // now
	Accepted      int64
	AcceptRests   int64 // accepts after which Admission paused the listener
	AcceptsFull   int64 // times that a listener waited for a free connection slot
	ListenersFull int64 // now: listeners that wait for one
	RejectedPerIP int64 // TooMany
	RejectedRate  int64 // TooFast
	CrowdedOut    int64 // connections closed to admit a new connection
	AcceptErrors  int64 // failed accepts, each followed by a pause
	IdleClosed    int64
	StallClosed   int64 // connections closed because their input or output stalled
	OutputStalled int64 // the part of StallClosed caused by output
	FrameTimeouts int64 // closed: a frame arrived too slowly (ErrFrameTimeout)
	FrameLengths  int64 // closed: a frame's length was out of range (ErrFrameTooLarge)

	Handshakes     int64 // now: TLS handshakes in progress
	HandshakesDone int64 // successful handshakes; Server.HandshakeFailures counts the others
	HandshakesFull int64 // times that a listener waited for a free handshake slot
	TLSErrors      int64 // connections closed because of invalid TLS records

	Frames        int64 // delivered to the handler
	BytesReceived int64

	BytesMemory     int64 // sent from memory, including copied file bytes
	BytesEncrypted  int64 // plaintext that this process encrypted, to be sent from memory
	BytesKernelTLS  int64 // plaintext that the kernel encrypted, from memory and by sendfile
	BytesSendfile   int64 // file bytes that never entered this process
	BytesCopied     int64 // file bytes of small ranges, read into memory
	BytesUnsendable int64 // file bytes of large ranges, read into memory because sendfile was unusable or disabled
	SocketFull      int64 // sends that found the socket buffer full
	ColdWaits       int64 // times that a response waited for a file range to be loaded into the page cache
	SendStalls      int64 // file sends or reads that blocked the loop although the range was reported as cached
	SendStalled     time.Duration

	ReadPauses      int64 // connections that stopped being read, for any reason
	BudgetPauses    int64 // the part of ReadPauses caused by an exhausted input budget
	InputBytes      int64 // now: bytes of requests and responses charged to the budget
	ArenaBytes      int64 // now: loop memory in use, for input and output
	ArenaCached     int64 // now: bytes of free blocks that the loops keep resident for reuse
	BufferExhausted int64 // receives that found no provided buffer (io_uring)

	Turns       int64 // iterations of all loops
	Wakeups     int64 // eventfd writes by Post
	Enters      int64 // io_uring_enter or epoll_wait calls
	SocketCalls int64 // reads, sends and sendfile calls that were made directly, not through io_uring
	Submitted   int64 // SQEs
	Completed   int64 // CQEs, or events of epoll
	CQOverflow  int64 // system calls after which the completion queue had overflowed
}

// loopStats are one loop's counters: written by its thread (wakeups by any),
// read by Stats.
type loopStats struct {
	accepted, acceptPauses, acceptsFull, rejectedPerIP, rejectedRate, evicted, acceptErrors, idleClosed, stallClosed, outputStalled,
	frameTimeouts, frameLengths, handshakesFull, tlsErrors, bytesEncrypted, bytesKernelTLS,
	listenersFull, frames, bytesReceived,
	bytesMemory, bytesSendfile, bytesCopied, bytesUnsendable, socketFull, coldWaits, sendStalls, sendStalled,
	readPauses, budgetPauses, memory, cachedMemory, bufferExhausted,
	turns, wakeups, enters, socketCalls, submitted, completed, cqOverflow,
	busy atomic.Int64 // ns

	longestTurn peak // ns
}

// Busy returns, for each loop, the total time spent outside waits for the kernel, from the start to
// its latest wait. Any goroutine may call it.
func (s *Server) Busy() []time.Duration {
	out := make([]time.Duration, len(s.loops))
	for i, l := range s.loops {
		out[i] = time.Duration(l.stats.busy.Load())
	}
	return out
}

// LongestTurns returns, for each loop, the longest time between two polls of the kernel in the last
// one to two minutes. All connections of the loop were delayed by that long. Any goroutine may call
// it.
func (s *Server) LongestTurns() []time.Duration {
	out := make([]time.Duration, len(s.loops))
	for i, l := range s.loops {
		out[i] = time.Duration(l.stats.longestTurn.read(int64(time.Since(l.start))))
	}
	return out
}

// Stats returns the sum over all loops. Any goroutine may call it; the counters
// are read one after another, not at one instant.
func (s *Server) Stats() Stats {
	t := Stats{InputBytes: s.budget.used.Load(), Handshakes: s.handshakes.inProgress(), HandshakesDone: s.handshakes.done.Load()}
	for _, l := range s.loops {
		t.Connections += l.open.Load()
		c := &l.stats
		for _, f := range []struct {
			to   *int64
			from *atomic.Int64
		}{
			{&t.Accepted, &c.accepted},
			{&t.AcceptRests, &c.acceptPauses},
			{&t.AcceptsFull, &c.acceptsFull},
			{&t.ListenersFull, &c.listenersFull},
			{&t.RejectedPerIP, &c.rejectedPerIP},
			{&t.RejectedRate, &c.rejectedRate},
			{&t.CrowdedOut, &c.evicted},
			{&t.AcceptErrors, &c.acceptErrors},
			{&t.IdleClosed, &c.idleClosed},
			{&t.StallClosed, &c.stallClosed},
			{&t.OutputStalled, &c.outputStalled},
			{&t.FrameTimeouts, &c.frameTimeouts},
			{&t.FrameLengths, &c.frameLengths},
			{&t.HandshakesFull, &c.handshakesFull},
			{&t.TLSErrors, &c.tlsErrors},
			{&t.Frames, &c.frames},
			{&t.BytesReceived, &c.bytesReceived},
			{&t.BytesMemory, &c.bytesMemory},
			{&t.BytesEncrypted, &c.bytesEncrypted},
			{&t.BytesKernelTLS, &c.bytesKernelTLS},
			{&t.BytesSendfile, &c.bytesSendfile},
			{&t.BytesCopied, &c.bytesCopied},
			{&t.BytesUnsendable, &c.bytesUnsendable},
			{&t.SocketFull, &c.socketFull},
			{&t.ColdWaits, &c.coldWaits},
			{&t.SendStalls, &c.sendStalls},
			{(*int64)(&t.SendStalled), &c.sendStalled},
			{&t.ReadPauses, &c.readPauses},
			{&t.BudgetPauses, &c.budgetPauses},
			{&t.ArenaBytes, &c.memory},
			{&t.ArenaCached, &c.cachedMemory},
			{&t.BufferExhausted, &c.bufferExhausted},
			{&t.Turns, &c.turns},
			{&t.Wakeups, &c.wakeups},
			{&t.Enters, &c.enters},
			{&t.SocketCalls, &c.socketCalls},
			{&t.Submitted, &c.submitted},
			{&t.Completed, &c.completed},
			{&t.CQOverflow, &c.cqOverflow},
		} {
			*f.to += f.from.Load()
		}
	}
	return t
}
