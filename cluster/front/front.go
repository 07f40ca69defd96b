package front

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/handlers"
	"kserver/cluster/quota"
	"kserver/netio"
)

// Config is what a Front is made from.
type Config struct {
	// Network is the configuration of listeners, connections and workers. Required.
	Network *configs.Network
	// TLS is how a listener encrypts, nil where it does not; default nowhere.
	TLS func(listener string) *tls.Config
	// MaxOpenFiles is how many files the logs keep open (log.max.open.files): connections get the
	// descriptors that are left.
	MaxOpenFiles int
	// Disks samples the load of the log directories.
	Disks func() []DiskLoad
	// Logger; default discards.
	Logger *slog.Logger
}

// Front has the sockets of a node. New, Listen, Serve, Start, Drain and Close are called in this
// order; all other methods may be called from any goroutine.
type Front struct {
	cfg         Config
	workers     *workers
	admission   *admission
	descriptors int // that connections may have
	server      *netio.Server
	handler     *connHandler
	watch       *watch
	listening   []string
}

// New makes a front without listeners.
func New(cfg Config) (*Front, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.TLS == nil {
		cfg.TLS = func(string) *tls.Config { return nil }
	}
	n := cfg.Network
	f := &Front{cfg: cfg, descriptors: descriptorsForConnections(cfg.MaxOpenFiles, cfg.Logger)}
	// Requests that take much memory get half of the processors and half of the memory for
	// requests.
	processors := min(runtime.NumCPU(), runtime.GOMAXPROCS(0)) // there may be more threads, for the event loops
	f.workers = newWorkers(n.Workers, max(1, processors/2), n.RequestMemoryBytes/2)
	f.watch = newWatch(cfg.Logger, f.load)
	f.admission = newAdmission(n, connectionLimits(n, f.descriptors))
	f.handler = newConnHandler(f.workers, f.watch, cfg.Logger)
	var err error
	f.server, err = netio.New(netio.Config{
		Backend: netio.Backend(n.Backend), Loops: n.EventLoops, MaxFrameBytes: n.MaxRequestBytes, Admission: f.admission,
		IdleTimeout: n.IdleTimeout, OutputStallTimeout: n.OutputStallTimeout, InputStallTimeout: n.InputStallTimeout,
		InputBudgetBytes: n.RequestMemoryBytes, MaxPendingRequests: n.MaxPending, MaxQueuedOutputBytes: n.MaxQueuedOutput,
		FrameTimeout: n.RequestTimeout, FrameBytesPerSecond: n.RequestMinRate,
		SendBufferBytes: n.SendBufferBytes, ReceiveBufferBytes: n.ReceiveBufferBytes, ListenBacklog: n.ListenBacklog,
		NoSendfile: !n.Sendfile, HandshakeAdvice: handshakeAdvice, Logger: cfg.Logger,
	}, f.handler)
	return f, err
}

// Listen binds the listeners and returns their ports by name. The kernel queues connections from
// here on.
func (f *Front) Listen() (ports map[string]int, err error) {
	ports = make(map[string]int)
	for _, l := range slices.Concat(f.cfg.Network.Listeners, f.cfg.Network.Controller) {
		config := f.cfg.TLS(l.Name)
		if protocol := f.cfg.Network.Security[l.Name].Protocol; protocol.TLS() != (config != nil) {
			panic(fmt.Sprintf("front: listener %s speaks %s, and its TLS configuration is %v", l, protocol, config))
		}
		addr, err := f.server.Listen("tcp", l.Addr(), l.Name, config)
		if err != nil {
			return nil, fmt.Errorf("listener %s: %w", l, err)
		}
		f.listening = append(f.listening, l.Name+"://"+addr.String())
		ports[l.Name] = addr.(*net.TCPAddr).Port
	}
	return ports, nil
}

// Listening lists the bound listeners as NAME://host:port, those for clients first.
func (f *Front) Listening() []string { return f.listening }

// Serve says who answers requests. It begins to accept on the controller's listeners: a node needs
// them to become part of its cluster, before it can serve clients.
func (f *Front) Serve(b *handlers.Broker) error {
	f.handler.broker = b
	for _, l := range f.cfg.Network.Controller {
		if err := f.server.Accept(l.Name); err != nil {
			return err
		}
	}
	return nil
}

// Start begins to accept clients.
func (f *Front) Start() error { return f.server.Start() }

// Do runs a function that may block, soon, on a worker. bytes is the memory it is expected to take.
// After Close it runs at once, on the caller.
func (f *Front) Do(bytes int64, run func()) { f.workers.Do(bytes, run) }

// Configure puts in force what can change while the node runs.
func (f *Front) Configure(n *configs.Network) {
	f.workers.Resize(n.Workers)
	f.admission.setLimits(connectionLimits(n, f.descriptors))
	f.server.Readmit()
}

// ClientConnections counts the connections of clients and says which may come in.
func (f *Front) ClientConnections() *quota.Connections { return f.admission.clients }

// Drain stops accepting and returns when every request that came is answered, or ctx ends. What
// waits is answered with what there is.
func (f *Front) Drain(ctx context.Context) error {
	f.handler.broker.Stopping.Store(true)
	f.handler.completeNow()
	err := f.server.Drain(ctx)
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return nil // Close ends the others
	}
	return err
}

// Close closes all sockets at once, then runs what the workers have left.
func (f *Front) Close() error {
	f.watch.close()
	var err error
	if f.server != nil {
		err = f.server.Close()
	}
	f.workers.Close()
	return err
}

// Backend is the I/O back-end in use and the reason for it.
func (f *Front) Backend() (name, reason string) {
	backend, reason := f.server.Backend()
	return string(backend), reason
}

// Stats are the event loops' counters.
func (f *Front) Stats() netio.Stats { return f.server.Stats() }

// Busy is how long each event loop was busy since the start.
func (f *Front) Busy() []time.Duration { return f.server.Busy() }

// LongestTurns is, for each event loop, the longest time of the last one to two minutes in which
// its connections had to wait for one of them.
func (f *Front) LongestTurns() []time.Duration { return f.server.LongestTurns() }

// HandshakeFailures counts the TLS handshakes that failed, by cause.
func (f *Front) HandshakeFailures() map[string]int64 { return f.server.HandshakeFailures() }

// Saturated says of each resource whether clients wait for it.
func (f *Front) Saturated() map[string]bool { return f.watch.saturated() }

// Throttled is how many connections have a request that waits for the end of a pause.
func (f *Front) Throttled() int64 { return f.handler.throttled.Load() }

// MostWaiting is how many functions at most have been waiting for a worker at the same time.
func (f *Front) MostWaiting() int { return f.workers.most() }
