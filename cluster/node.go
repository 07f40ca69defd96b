package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"

	"kserver/cluster/agreement"
	"kserver/cluster/api/handlers"
	"kserver/cluster/api/login"
	"kserver/cluster/api/quota"
	"kserver/cluster/api/telemetry"
	"kserver/cluster/configs"
	"kserver/cluster/control"
	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/share"
	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/coordinator/txn"
	"kserver/cluster/coordinator/txnrouter"
	"kserver/cluster/link"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/publish"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/internal/clock"
	"kserver/internal/lifetime"
	"kserver/security/audit"
	"kserver/security/sasl/kerberos"
)

// Node is a broker, a controller or both, without sockets: requests arrive through Requests.
// NewNode, Join and Close are called once each, in this order, by one goroutine.
type Node struct {
	cfg    Config
	env    Environment
	logger *slog.Logger
	live   *configs.Live // cfg.Broker plus the dynamic settings
	// With the other nodes' settings and time, nothing expires because those of this node are wrong.
	minimum  atomic.Pointer[agreement.Minimum]
	majority clock.Majority

	logs      *engine.LogManager
	replicas  *replica.Manager
	peers     peer.Pool
	control   *control.Plane
	publisher *publish.Publisher
	links     *link.Manager
	tiering
	schemas

	wheel       *coordinator.Wheel
	groups      *group.Coordinator
	txns        *txn.Coordinator
	txnRouter   *txnrouter.Router
	shares      *share.Manager
	shareStates *state.Coordinator
	shareClient *state.Client

	quotas    *quota.Manager
	telemetry *telemetry.Manager
	logins    *login.Logins
	audit     *audit.Log       // nil if auditing is off
	auditFile *audit.File      // nil if there is no audit log file
	requests  *handlers.Broker // the handlers' view of the node

	composed atomic.Bool // NewNode has completed
	failed   chan error
}

// NewNode opens the log directories. The node is idle until Join. On error, NewNode closes
// everything that it opened, but not env.Scope.
func NewNode(cfg Config, env Environment) (_ *Node, err error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	n := &Node{
		cfg: cfg, env: env, logger: cfg.Logger, live: configs.NewLive(cfg.Broker),
		quotas: quota.NewManager(), wheel: coordinator.NewWheel(env.Clock),
	}
	n.telemetry = telemetry.NewManager(cfg.Broker.Metrics.TelemetryMaxBytes, env.Clock.Now)
	defer func() {
		if err != nil {
			err = errors.Join(err, n.closeComponents())
		}
	}()
	if err := n.openAudit(); err != nil {
		return nil, err
	}
	initialUsers := login.HashOnce(cfg.Broker.InitialUsers)
	replays := new(kerberos.Replays)
	n.logins, err = login.New(login.Config{
		Security: cfg.Broker.Network.Security, InitialUsers: initialUsers,
		Image:     func() *metadata.MetadataImage { return n.control.Access.Credentials() },
		Current:   func() bool { return n.control.Access.Current() },
		PreferOwn: func() bool { return n.control.Access.OwnPasswordIsNewer() },
		Kerberos: func(k *configs.Kerberos) (login.Acceptor, error) {
			return kerberos.NewAcceptor(kerberos.Service(*k), replays, env.Clock.Now, n.logger)
		},
		SuperUsers: cfg.Broker.SuperUsers, NodePrincipals: env.NodePrincipals,
		TokenSecret: cfg.Broker.Tokens.Secret, Logger: n.logger, Now: env.Clock.Now,
	})
	if err != nil {
		return nil, err
	}
	if err := n.openLogs(); err != nil {
		return nil, err
	}
	if err := n.compose(initialUsers); err != nil {
		return nil, err
	}
	n.requests = n.handlers()
	n.composed.Store(true)
	return n, nil
}

// Requests returns the request handlers. Controller requests may be passed to them before Join, all
// other requests only after it.
func (n *Node) Requests() *handlers.Broker { return n.requests }

// Logs returns the logs of the node.
func (n *Node) Logs() *engine.LogManager { return n.logs }

// Start begins to follow the metadata log and to join the cluster. It does not block.
func (n *Node) Start() { n.control.Start() }

// Serving returns a channel that is closed when this broker is ready for client requests.
func (n *Node) Serving() <-chan struct{} { return n.control.Serving() }

// Join calls Start and blocks until this broker is ready for client requests, or startup fails.
func (n *Node) Join(ctx context.Context) error {
	if err := n.control.Join(ctx, n.failed); err != nil {
		return err
	}
	n.startSchemas()
	return nil
}

// Leave hands leadership over to other nodes before Close; see control.Plane.Leave.
func (n *Node) Leave(done func()) { n.control.Leave(done) }

// Close stops the node and closes the logs cleanly. No request may be passed to the node afterwards.
func (n *Node) Close() error { return n.closeScope(n.env.Scope, n.logger, n.closeComponents()) }

// closeScope waits for the work that the components have canceled, and returns err, the result of closing them. It is the last step,
// so that a store or provider that hangs cannot keep the logs from closing cleanly. n and scope may be nil.
func (n *Node) closeScope(scope *lifetime.Scope, logger *slog.Logger, err error) error {
	if scope == nil {
		return err
	}
	if hung := n.awaitStop(scope.Close); hung != nil {
		logger.Warn("stopping without waiting for background work that hangs", "err", hung)
	}
	if err == nil { // otherwise a thread may be left behind with a hung disk
		scope.Check()
	}
	return err
}

// closeComponents is Close without closeScope.
func (n *Node) closeComponents() error {
	_ = n.awaitStop(func() error {
		stopped := make(chan struct{})
		n.stopThen(func() { close(stopped) })
		<-stopped
		return nil
	})
	return n.closeLogs()
}

// awaitStop is engine.LogManager.AwaitStop, also for a node that has failed to open its logs or is nil.
func (n *Node) awaitStop(stop func() error) error {
	if n == nil || n.logs == nil {
		return stop()
	}
	return n.logs.AwaitStop(stop)
}

// CloseThen is the asynchronous form of Close. It calls done when the node is closed.
func (n *Node) CloseThen(done func(error)) { n.stopThen(func() { done(n.closeLogs()) }) }

// stopThen stops the components that closeLogs must wait for.
func (n *Node) stopThen(done func()) {
	if n.links != nil {
		n.links.Close()
	}
	if n.schemaStore != nil {
		n.schemaStore.Close()
	}
	if n.groups != nil {
		n.groups.Close()
	}
	if n.txns != nil {
		n.txns.Close()
	}
	if n.shares != nil {
		n.shares.Close()
	}
	if n.shareStates != nil {
		n.shareStates.Close()
	}
	n.wheel.Close()
	if n.control == nil {
		done()
		return
	}
	n.control.Close(func() { n.closeTiering(done) })
}

// closeLogs closes the logs and the other components that the control plane depends on.
func (n *Node) closeLogs() error {
	if n.logins != nil {
		n.logins.Close()
	}
	if n.replicas != nil {
		n.replicas.Close()
	}
	if n.peers != nil {
		_ = n.awaitStop(func() error { n.peers.Close(); return nil }) // a connection's reader appends for its fetcher
	}
	err := n.awaitStop(n.closeAudit)
	if n.logs == nil {
		return err
	}
	return errors.Join(err, n.logs.Close())
}

// fail reports a fatal error on the Failed channel.
func (n *Node) fail(err error) {
	select {
	case n.failed <- err:
	default: // an error is already pending
	}
}

// Failed returns a channel that delivers a fatal error. The owner of the node must then stop it.
func (n *Node) Failed() <-chan error { return n.failed }
