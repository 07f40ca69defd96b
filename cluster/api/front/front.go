package front

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"time"

	"kserver/cluster/api/handlers"
	"kserver/cluster/api/quota"
	"kserver/cluster/configs"
	"kserver/internal/lifetime"
	"kserver/internal/machine"
	"kserver/netio"
	"kserver/protocol/operations"
)

// Config configures a Front.
type Config struct {
	// Network is the configuration of listeners, connections and workers. Required.
	Network *configs.Network
	// TLS returns a listener's TLS configuration, or nil if it has none. The default is no TLS.
	TLS func(listener string) *tls.Config
	// CheckRevoked returns an error if a client's certificate is revoked. state is nil without TLS. Required with TLS.
	CheckRevoked func(listener string, state *tls.ConnectionState) error
	// Descriptors limits the sockets. Required.
	Descriptors Descriptors
	// Disks samples the load of the log directories.
	Disks func() []DiskLoad
	// IsolatesDisks is set if a log directory may hang while the others stay in service.
	IsolatesDisks bool
	// KeepProcs and Scope are as in netio.Config.
	KeepProcs bool
	Scope     *lifetime.Scope
	// LoginTimeout is how long a client may take to log in. The default is defaultLoginTimeout.
	LoginTimeout time.Duration
	// Logger defaults to discarding all output.
	Logger *slog.Logger
}

// Front owns a node's sockets. Call New, Listen, Serve, Start, Shutdown and Close in this order. All
// other methods may be called from any goroutine.
type Front struct {
	cfg       Config
	workers   *workers
	admission *admission
	server    *netio.Server
	handler   *connHandler
	monitor   *saturationMonitor
	listening []string
}

// New returns a Front whose listeners are not bound yet.
func New(cfg Config) (*Front, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.TLS == nil {
		cfg.TLS = func(string) *tls.Config { return nil }
	}
	n, pending := cfg.Network, cfg.Descriptors.Pending
	f := &Front{cfg: cfg}
	// Heavy tasks may use half of the processors and half of the request memory.
	processors := min(runtime.NumCPU(), machine.Cores())
	f.workers = newWorkers(n.Workers, max(1, processors/2), n.RequestMemoryBytes/2)
	f.monitor = newSaturationMonitor(cfg.Logger, f.load, readCPU().known())
	f.admission = newAdmission(n, cfg.Descriptors.Connections)
	f.handler = newConnHandler(f.workers, f.monitor, cfg.Logger)
	f.handler.checkRevoked = cfg.CheckRevoked
	f.handler.loginTimeout = cmp.Or(cfg.LoginTimeout, defaultLoginTimeout)
	attemptsFor := ""
	if cfg.IsolatesDisks {
		attemptsFor = "several log directories"
	}
	var err error
	f.server, err = netio.New(netio.Config{
		Backend: netio.Backend(n.Backend), Loops: n.EventLoops, MaxFrameBytes: n.MaxRequestBytes, Admission: f.admission,
		Spared: nodeListeners(n), AttemptsFor: attemptsFor, KeepProcs: cfg.KeepProcs, Scope: cfg.Scope,
		IdleTimeout: n.IdleTimeout, OutputStallTimeout: n.OutputStallTimeout, InputStallTimeout: n.InputStallTimeout,
		InputBudgetBytes: n.RequestMemoryBytes, MaxPendingRequests: n.MaxPending, MaxQueuedOutputBytes: n.MaxQueuedOutput,
		FrameTimeout: n.RequestTimeout, FrameBytesPerSecond: n.RequestMinRate,
		SendBufferBytes: n.SendBufferBytes, SendBufferMaxRTT: n.SendBufferMaxRTT,
		ReceiveBufferBytes: n.ReceiveBufferBytes, ListenBacklog: n.ListenBacklog,
		MaxHandshakes: min(netio.DefaultMaxHandshakes, max(1, pending/2)),
		MaxLingering:  min(netio.DefaultMaxLingering, max(1, pending/2/(len(n.Listeners)+len(n.Controller)))),
		NoSendfile:    !n.Sendfile, HandshakeAdvice: handshakeAdvice, Logger: cfg.Logger,
	}, f.handler)
	return f, err
}

// Listen binds the listeners and returns their ports by name. From then on, the kernel queues
// incoming connections.
func (f *Front) Listen() (ports map[string]int, err error) {
	ports = make(map[string]int)
	for _, l := range slices.Concat(f.cfg.Network.Listeners, f.cfg.Network.Controller) {
		config := f.cfg.TLS(l.Name)
		if protocol := f.cfg.Network.Security[l.Name].Protocol; protocol.TLS() != (config != nil) {
			panic(fmt.Sprintf("front: listener %s has the security protocol %s, but its TLS configuration is %v", l, protocol, config))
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

// Serve sets the broker that handles requests, and starts accepting on the controller listeners. A
// node needs those to join its cluster before it can serve clients.
func (f *Front) Serve(b *handlers.Broker) error {
	f.handler.broker, b.ReclaimFiles, b.Usage = b, f.server.ReclaimFiles, f.handler.usage
	for _, l := range f.cfg.Network.Controller {
		if err := f.server.Accept(l.Name); err != nil {
			return err
		}
	}
	return f.server.StartLoops() // the replica fetchers need them
}

// Start starts accepting client connections.
func (f *Front) Start() error { return f.server.Start() }

// Loops returns the event loops.
func (f *Front) Loops() []*netio.Loop { return f.server.Loops() }

// Do queues a function that may block on the worker pool. bytes is its estimated memory use. After
// Close, Do runs the function on the calling goroutine.
func (f *Front) Do(bytes int64, run func()) { f.workers.Do(bytes, run) }

// Configure applies the dynamic settings: the worker count and the connection limits.
func (f *Front) Configure(n *configs.Network) {
	f.workers.Resize(n.Workers)
	f.admission.setLimits(connectionLimits(n))
	f.server.Readmit()
}

// ClientConnections returns the connection quotas of the client listeners.
func (f *Front) ClientConnections() *quota.Connections { return f.admission.clients }

// Shutdown stops accepting connections, and returns when all received requests are complete or ctx ends.
// Waiting requests are completed early with the available data.
func (f *Front) Shutdown(ctx context.Context) error {
	f.handler.broker.Stopping.Store(true)
	f.handler.completeNow()
	err := f.server.Shutdown(ctx)
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return nil // Close ends the remaining requests
	}
	return err
}

// Close closes all sockets at once, then waits for the queued worker tasks.
func (f *Front) Close() error {
	f.monitor.close()
	var err error
	if f.server != nil {
		err = f.server.Close()
	}
	f.workers.Close()
	return err
}

// Backend returns the I/O backend in use and why it was chosen.
func (f *Front) Backend() (name, reason string) {
	backend, reason := f.server.Backend()
	return string(backend), reason
}

// Stats are the event loops' counters.
func (f *Front) Stats() netio.Stats { return f.server.Stats() }

// Busy returns each event loop's total busy time.
func (f *Front) Busy() []time.Duration { return f.server.Busy() }

// LongestTurns returns each event loop's longest turn in the last one to two minutes: the longest
// time that one connection delayed the others.
func (f *Front) LongestTurns() []time.Duration { return f.server.LongestTurns() }

// HandshakeFailures counts the TLS handshakes that failed, by cause.
func (f *Front) HandshakeFailures() map[string]int64 { return f.server.HandshakeFailures() }

// Saturated reports, by resource name, whether the resource is saturated.
func (f *Front) Saturated() map[string]bool { return f.monitor.saturated() }

// ShortOfCPU reports whether the CPU is saturated. It never blocks.
func (f *Front) ShortOfCPU() bool { return f.monitor.shortOfCPU.Load() }

// CPUShortage returns the total since the start, which must not be modified, or nil if it is unknown.
func (f *Front) CPUShortage() *operations.CPUShortage { return f.monitor.cpuShortage.Load() }

// Throttled returns the number of connections whose next request is being throttled.
func (f *Front) Throttled() int64 { return f.handler.throttled.Load() }

// PeakQueued returns the peak length of the worker queue.
func (f *Front) PeakQueued() int { return f.workers.peakQueued() }
