package cluster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"strconv"

	"kserver/cluster/api/front"
	"kserver/cluster/api/handlers"
	"kserver/cluster/configs"
	"kserver/cluster/control/membership"
	"kserver/cluster/link/sockets"
	"kserver/cluster/metrics"
	"kserver/cluster/peer"
	"kserver/cluster/replica/fetcher"
	"kserver/cluster/transport"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/lifetime"
	"kserver/internal/machine"
	"kserver/pagecache"
	"kserver/protocol"
)

// Broker is a node with its sockets. New, Start, Stop and Close are called once each, in this
// order, by one goroutine.
type Broker struct {
	*Node
	scope     *lifetime.Scope
	log       *slog.Logger // also before there is a Node
	warm      *pagecache.Warmer
	security  *transport.Security
	front     *front.Front
	endpoint  *metrics.Endpoint // nil without metrics.listeners
	lag       *metrics.GroupLag // nil until the node has joined the cluster
	sources   *metrics.Sources  // nil until the node has joined the cluster
	history   metrics.History
	readiness readiness
	unwatch   context.CancelFunc // ends the log of readiness
}

// New opens the log directories, binds the listeners and joins the cluster. Client connections are
// accepted only after Start. On error, New closes everything that it opened.
func New(cfg Config) (*Broker, error) {
	for {
		if b, err := newOnce(cfg); !errors.Is(err, ErrRestart) {
			return b, err
		}
	}
}

// newOnce is one attempt of New.
func newOnce(cfg Config) (_ *Broker, err error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	b := &Broker{scope: lifetime.New(), log: cfg.Logger}
	b.scope.Run(func() { err = b.open(cfg) })
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// open creates the parts of the broker, and joins the cluster.
func (b *Broker) open(cfg Config) (err error) {
	watching, unwatch := context.WithCancel(context.Background())
	b.unwatch = unwatch
	b.scope.Go(func() { (&readinessLog{logger: cfg.Logger}).watch(watching, b.readiness.inSyncConditions) })
	if !cfg.DisableWarm {
		b.warm = pagecache.NewWarmer(pagecache.Config{DisablePacing: !cfg.Broker.Storage.PaceColdReads})
	}
	n := &cfg.Broker.Network
	if b.security, err = transport.OpenSecurity(cfg.Broker, b.scope, cfg.Logger); err != nil {
		return err
	}
	descriptors := DivideDescriptors(cfg.Broker, cmp.Or(cfg.OpenFiles, machine.OpenFiles()))
	if wanted := cmp.Or(cfg.Broker.Storage.MaxOpenFiles, baseSegments); descriptors.IdleSegments < wanted {
		cfg.Logger.Warn("the limit of open files is too low for log.max.open.files", "setting", wanted, "used", descriptors.IdleSegments)
	}
	b.front, err = front.New(front.Config{
		Network: n, TLS: b.security.Server, CheckRevoked: b.security.CheckRevoked, KeepProcs: cfg.KeepProcs,
		Descriptors: descriptors.Front, Disks: b.diskLoad, IsolatesDisks: cfg.Broker.Storage.IsolatesDirs(), Logger: cfg.Logger,
		LoginTimeout: cfg.LoginTimeout, Scope: b.scope,
	})
	if err != nil {
		return err
	}
	b.security.Start(b.front.CloseRevoked)
	endpoints, controller, err := listen(b.front, n)
	if err != nil {
		return err
	}
	if err := b.openMetrics(&cfg); err != nil {
		return err
	}
	var loops []fetcher.Loop
	for _, loop := range b.front.Loops() {
		loops = append(loops, loop)
	}
	b.Node, err = NewNode(cfg, Environment{
		Endpoints: endpoints, Controller: controller, Do: b.front.Do, Loops: loops, Connections: b.front.ClientConnections(),
		Configure: b.configureNetwork, CheckSecurity: b.security.Check, ReportSecurity: b.security.Report, CloseRemoved: b.front.CloseRemoved,
		NodePrincipals: b.security.NodePrincipals, Warm: b.warm, History: b.History, TopicHistory: b.history.ReadTopic, Load: b.history.Load,
		ListenerFull: func() bool { return b.front.Stats().ListenersFull > 0 },
		Warnings:     func() []string { return append(b.front.Unserved(), b.endpoint.Warnings()...) },
		ShortOfCPU:   b.front.ShortOfCPU,
		Peers:        func(hooks transport.Hooks) peer.Pool { return transport.NewPeers(cfg.Broker, b.security, hooks) },
		Descriptors:  descriptors, Sources: sockets.Connector(cfg.Broker, b.scope),
	}.in(b.scope))
	if err != nil {
		return err
	}
	if log, ok := b.logs.Log(engine.TopicPartition{Topic: protocol.ClusterMetadataTopic}); ok {
		b.security.SaveRevocations(log.Dir(), func(dir, path string, data []byte) error {
			return vfs.ReplaceFileDurably(cfg.fs(), dir, path, data)
		})
	}
	if cfg.Broker.Roles.Broker {
		key, err := b.sealingKey()
		if err != nil {
			return err
		}
		b.live.UseKey(key)
	}
	b.resumeSecurity()
	b.readiness.node.Store(b.Node)
	until := cfg.Until
	if until == nil {
		until = context.Background()
	}
	b.logins.AwaitKeys(until)
	if err := b.front.Serve(b.requests); err != nil {
		return err
	}
	if err := b.Join(until); err != nil {
		return err
	}
	b.composeMetrics()
	return nil
}

// listen binds the listeners. It returns the addresses advertised to clients, by listener name, and
// the address for other controllers.
func listen(f *front.Front, n *configs.Network) (clients map[string]handlers.Endpoint, controllers handlers.Endpoint, err error) {
	ports, err := f.Listen()
	if err != nil {
		return nil, controllers, err
	}
	endpoint := func(a configs.Listener) handlers.Endpoint {
		if a.Port == 0 {
			a.Port = ports[a.Name]
		}
		return handlers.Endpoint{Host: a.Host, Port: int32(a.Port)}
	}
	clients = make(map[string]handlers.Endpoint, len(n.Advertised))
	for _, a := range n.Advertised {
		clients[a.Name] = endpoint(a)
	}
	return clients, endpoint(n.ControllerAddress), nil
}

// Start begins to accept connections.
func (b *Broker) Start() (err error) {
	b.scope.Run(func() { err = b.start() })
	return err
}

func (b *Broker) start() error {
	b.endpoint.Serve(b.sources)
	if b.cfg.Broker.Roles.Broker {
		b.history.Start(b.sources.NodeID, b.sources.Counters)
	}
	if err := b.front.Start(); err != nil {
		return err
	}
	for _, loop := range b.front.Loops() {
		b.control.Stalls.Watch(loop.Post)
	}
	b.control.Stalls.Watch(func(probe func()) { b.front.Do(0, probe) })
	b.readiness.phase.Store(accepting)
	b.control.CheckAddresses()
	return nil
}

// HasTopics reports whether the cluster has any topic of an application.
func (b *Broker) HasTopics() bool {
	for t := range b.control.Image().Topics() {
		if !t.Internal && t.Name != protocol.SchemasTopic {
			return true
		}
	}
	return false
}

// HasTopic reports whether a topic exists.
func (b *Broker) HasTopic(name string) bool {
	_, ok := b.control.Image().Topic(name)
	return ok
}

// DeclareTopic sets the parameters with which this broker creates a topic, also for a client. A count of -1 means the default.
func (b *Broker) DeclareTopic(name string, partitions int32, replicas int16, settings map[string]string) {
	b.control.DeclareTopic(membership.Topic{Name: name, Partitions: partitions, ReplicationFactor: replicas, Configs: settings})
}

// EnsureTopic creates a topic on the broker's own authority, unless it exists.
func (b *Broker) EnsureTopic(ctx context.Context, name string) error {
	done := make(chan error, 1)
	b.control.EnsureTopic(name, func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Listening lists the bound listeners as NAME://host:port.
func (b *Broker) Listening() []string { return b.front.Listening() }

// Advertised lists the addresses that clients are told to connect to, as
// NAME://host:port.
func (b *Broker) Advertised() (out []string) {
	for _, a := range b.cfg.Broker.Network.Advertised {
		e := b.env.Endpoints[a.Name]
		out = append(out, a.Name+"://"+net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))))
	}
	return out
}

// Backend returns the I/O backend in use and the reason why it was chosen.
func (b *Broker) Backend() (name, reason string) {
	return b.front.Backend()
}

// Stop shuts down gracefully. It uploads records that were just deleted, hands leadership over to other nodes, stops accepting connections,
// completes requests in flight until ctx ends, and closes the logs cleanly. After ctx has ended, it does not wait for a hung disk.
func (b *Broker) Stop(ctx context.Context) error {
	defer context.AfterFunc(ctx, b.logs.AbandonHungDirs)()
	var errs []error
	b.unwatch()
	b.readiness.phase.Store(stopping)
	if b.tier != nil {
		b.tier.AwaitRescues(ctx)
	}
	b.leave(ctx)
	b.groups.Close()
	b.replicas.AbandonFollowers()
	errs = append(errs, b.front.Shutdown(ctx))
	return errors.Join(append(errs, b.Close())...)
}

// leave calls Leave and waits until it completes or ctx ends.
func (b *Broker) leave(ctx context.Context) {
	if ctx.Err() != nil {
		return
	}
	left := make(chan struct{})
	b.Leave(func() { close(left) })
	select {
	case <-left:
	case <-ctx.Done():
	}
}

// Close stops everything at once, from the listeners down to the logs, which
// are closed cleanly. When it returns, no goroutine of the node runs, unless one hangs in a call that cannot be canceled.
func (b *Broker) Close() error {
	var errs []error
	b.unwatch()
	errs = append(errs, b.endpoint.Close())
	b.history.Close()
	if b.lag != nil {
		b.lag.Close()
	}
	if b.front != nil {
		errs = append(errs, b.awaitStop(b.front.Close))
	}
	if b.Node != nil {
		errs = append(errs, b.closeComponents())
	}
	if b.warm != nil {
		_ = b.awaitStop(func() error { b.warm.Close(); return nil })
	}
	if b.security != nil {
		b.security.Close()
	}
	return b.closeScope(b.scope, b.log, errors.Join(errs...))
}
