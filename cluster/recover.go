package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"kserver/cluster/api/handlers"
	"kserver/cluster/api/quota"
	"kserver/cluster/configs"
	"kserver/cluster/control"
	"kserver/cluster/control/recovery"
	"kserver/cluster/peer"
	"kserver/cluster/transport"
	"kserver/internal/lifetime"
	"kserver/protocol"
)

// ErrRestart is delivered by Failed when the quorum has been recovered on another node. The owner must
// stop this node, and create it again with the same configuration. NewNode returns it when it has set a
// corrupt metadata log aside.
var ErrRestart = control.ErrRestart

// PlanRecovery plans a recovery from a lost quorum. It is called instead of Start, and calls done once.
func (n *Node) PlanRecovery(done func(*recovery.Plan, error)) { n.control.PlanRecovery(done) }

// Recover executes a plan without refusals. The node must then be closed.
func (n *Node) Recover(plan *recovery.Plan) error { return n.control.Recover(plan) }

// Survivor is a stopped controller that is opened for a recovery. It accepts no connections.
type Survivor struct {
	*Node
	security *transport.Security
}

// surveyConnectTimeout is the shortest connection timeout of a Survivor. A node that misses it counts as
// lost, so it is far longer than a running node would wait.
const surveyConnectTimeout = 10 * time.Second

// OpenSurvivor opens and locks the log directories, and repairs them after a crash, as every start does. It
// calls beforeDisks when it has read the certificates and has not yet written anything.
func OpenSurvivor(cfg Config, beforeDisks func() error) (_ *Survivor, err error) {
	b := *cfg.Broker
	if !b.Roles.Controller {
		return nil, errors.New("this node is not a controller: run the recovery on a surviving controller")
	}
	hasLog := func(dir string) bool {
		_, err := cfg.fs().Stat(filepath.Join(dir, protocol.ClusterMetadataTopic+"-0"))
		return err == nil
	}
	if !slices.ContainsFunc(b.Storage.AllDirs(), hasLog) {
		return nil, fmt.Errorf("cannot find a metadata log in %v: run the recovery on a controller whose disk has survived, "+
			"with that node's settings and permissions", b.Storage.AllDirs())
	}
	network := &b.Network
	network.ConnectTimeout = max(network.ConnectTimeout, surveyConnectTimeout)
	network.Security = maps.Clone(network.Security)
	network.Security[control.PlaintextListener] = configs.Security{Protocol: configs.Plaintext}
	cfg.Broker = &b
	s, scope := &Survivor{}, lifetime.New()
	if s.security, err = transport.OpenSecurity(&b, scope, slog.New(slog.DiscardHandler)); err != nil {
		return nil, err
	}
	if err = beforeDisks(); err == nil {
		s.Node, err = NewNode(cfg, Environment{
			Controller: handlers.Endpoint{Host: network.ControllerAddress.Host, Port: int32(network.ControllerAddress.Port)},
			Do:         func(_ int64, run func()) { scope.Go(run) },
			Peers: func(hooks transport.Hooks) peer.Pool {
				return transport.NewPeers(&b, s.security, transport.Hooks{ClusterID: hooks.ClusterID})
			},
			Connections: quota.NewConnections(), Configure: func(*configs.Network) {}, Offline: true,
		}.in(scope))
	}
	if err != nil {
		s.security.Close()
		return nil, errors.Join(err, scope.Close())
	}
	return s, nil
}

// Plan is the blocking form of PlanRecovery.
func (s *Survivor) Plan(ctx context.Context) (*recovery.Plan, error) {
	done := make(chan error, 1)
	var planned *recovery.Plan
	s.PlanRecovery(func(p *recovery.Plan, err error) {
		planned = p
		done <- err
	})
	select {
	case err := <-done:
		return planned, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// Close closes the logs and the connections.
func (s *Survivor) Close() error {
	defer s.security.Close()
	return s.Node.Close()
}
