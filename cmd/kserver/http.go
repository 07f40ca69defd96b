package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"sync"

	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/cmd/kserver/internal/gate"
	"kserver/internal/machine"
	"kserver/web"
	"kserver/web/console"
)

// httpServices are the console and the schema registry. Each is nil if it is disabled.
type httpServices struct {
	console  *console.Console
	registry *web.Server
	closing  sync.Once
}

// openHTTP binds the listeners, so that an address in use is detected before the broker starts.
func openHTTP(b *configs.Broker) (s *httpServices, err error) {
	s = &httpServices{}
	descriptors := cluster.DivideDescriptors(b, machine.OpenFiles())
	if s.console, err = console.Open(addresses(b.Console.Listeners), descriptors.Console); err != nil {
		return nil, err
	}
	if s.registry, err = openRegistry(b, descriptors.Registry); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// serve starts serving, and lets scrapers log in to the metrics. The node must have started.
func (s *httpServices) serve(b *configs.Broker, n node, logger *slog.Logger) {
	broker, ok := n.(*cluster.Broker)
	if !ok { // tests use fake nodes
		return
	}
	broker.GuardMetrics(newGate(b, broker, configs.MetricsListener, b.Metrics.Logins, logger))
	if s.console != nil {
		serveConsole(s.console, b, broker, logger)
	}
	if s.registry != nil {
		serveRegistry(s.registry, b, broker, logger)
	}
}

// close stops the services. Further calls do nothing.
func (s *httpServices) close() (err error) {
	s.closing.Do(func() {
		if err = s.console.Close(); s.registry != nil {
			err = errors.Join(err, s.registry.Close())
		}
	})
	return err
}

// withHTTP is a broker with its HTTP services. They stop first, because they use the broker.
type withHTTP struct {
	node
	services *httpServices
}

// Stop implements node.
func (n withHTTP) Stop(ctx context.Context) error {
	return errors.Join(n.services.close(), n.node.Stop(ctx))
}

// newGate returns the gate of the service with this name.
func newGate(b *configs.Broker, broker *cluster.Broker, name string, logins configs.Logins, logger *slog.Logger) *gate.Gate {
	security := broker.Requests().Security
	return gate.New(gate.Config{
		Name: name, Listeners: logins.Listeners, Anonymous: logins.Anonymous, Broker: b,
		Logins: security.Logins, Certificates: broker.Certificates, ACLs: security.ACLs, Audit: security.Audit, Logger: logger,
	})
}

// addresses returns the listeners as scheme://host:port.
func addresses(listeners []configs.Listener) (out []string) {
	for _, l := range listeners {
		out = append(out, l.String())
	}
	return out
}

// ownNames returns the host names that browsers may use for this machine's HTTP services.
func ownNames(b *configs.Broker) []string {
	names := slices.Clone(b.Console.Hosts)
	if name, err := os.Hostname(); err == nil {
		names = append(names, name)
	}
	for _, l := range slices.Concat(b.Network.Advertised, b.Console.Listeners, b.Registry.Listeners) {
		names = append(names, l.Host)
	}
	return names
}
