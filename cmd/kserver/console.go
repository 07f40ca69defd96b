package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"kserver/client/cli"
	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/web"
	"kserver/web/console"
)

// openConsole binds the addresses of console.listeners, so that one that is taken is known before the broker starts.
func openConsole(b *configs.Broker) (*console.Console, error) {
	var addresses []string
	for _, l := range b.Console.Listeners {
		addresses = append(addresses, l.Addr())
	}
	if len(addresses) > 0 {
		if _, _, err := consoleListener(b); err != nil {
			return nil, usageError{err}
		}
	}
	return console.Open(addresses)
}

// consoleListener chooses the listener for clients by which the console reaches the cluster: the first one where people log in with a
// password, else the first one without a login. login is the mechanism, "" without.
func consoleListener(b *configs.Broker) (listener, login string, err error) {
	if !b.Roles.Broker {
		return "", "", errors.New("console.listeners: a dedicated controller has no console: set it on a broker")
	}
	for _, l := range b.Network.Listeners {
		security := b.Network.Security[l.Name]
		if security.TLS != nil && security.TLS.Certificates.ClientAuth == "required" {
			continue // people have no certificate here, and must not use that of the broker
		}
		if security.SASL == nil {
			if listener == "" {
				listener = l.Name
			}
			continue
		}
		for _, mechanism := range web.Mechanisms {
			if slices.ContainsFunc(security.SASL.Mechanisms, func(m configs.Mechanism) bool { return m.Name == mechanism }) {
				return l.Name, mechanism, nil
			}
		}
	}
	if listener == "" {
		err = errors.New("console.listeners: the console reaches no listener: add one without a login, or one of protocol SASL_PLAINTEXT or SASL_SSL with one of " +
			strings.Join(web.Mechanisms, ", ") + " in sasl.enabled.mechanisms and without ssl.client.auth=required")
	}
	return listener, "", err
}

// serveConsole has the console answer, if there is one.
func serveConsole(ui *console.Console, b *configs.Broker, n node, logger *slog.Logger) {
	broker, ok := n.(*cluster.Broker)
	if ui == nil || !ok { // tests have other nodes
		return
	}
	listener, login, _ := consoleListener(b) // openConsole has seen its error
	cfg := console.Config{Hosts: ownNames(b), Commands: cli.Runner{}, Node: thisNode{broker}, Logger: logger}
	cfg.Cluster.Mechanism = login
	cfg.Cluster.Dial = func(ctx context.Context, _, address string) (net.Conn, error) {
		return broker.Dial(ctx, listener, address)
	}
	for _, l := range broker.Advertised() {
		if address, ok := strings.CutPrefix(l, listener+"://"); ok {
			cfg.Cluster.Seeds = []string{address}
		}
	}
	ui.Serve(cfg)
}

// withConsole is a broker with a console, which ends first: it looks at the broker.
type withConsole struct {
	node
	ui *console.Console
}

// Stop implements node.
func (n withConsole) Stop(ctx context.Context) error {
	return errors.Join(n.ui.Close(), n.node.Stop(ctx))
}

// ownNames are the names by which browsers may call the console of this machine.
func ownNames(b *configs.Broker) []string {
	names := slices.Clone(b.Console.Hosts)
	if name, err := os.Hostname(); err == nil {
		names = append(names, name)
	}
	for _, l := range slices.Concat(b.Network.Advertised, b.Console.Listeners) {
		names = append(names, l.Host)
	}
	return names
}

// thisNode tells the console what only this process knows. It implements console.Node.
type thisNode struct{ *cluster.Broker }

// Stats implements console.Node.
func (w thisNode) Stats() console.Stats {
	f := w.Broker.Stats()
	return console.Stats{
		ID: f.ID, BytesIn: f.BytesIn, BytesOut: f.BytesOut, Records: f.Records, Requests: f.Requests, Processor: processorTime(), Produce: f.Produce, Commits: f.Commits,
		Connections: f.Connections, Memory: residentMemory(), Saturated: f.Saturated, UnderMinISR: f.UnderMinISR, CertificatesExpire: f.CertificatesExpire,
	}
}

// residentMemory is the memory that this process takes, in bytes; 0 if the system does not tell.
func residentMemory() int64 {
	text, err := os.ReadFile("/proc/self/statm")
	if fields := strings.Fields(string(text)); err == nil && len(fields) > 1 {
		if pages, err := strconv.ParseInt(fields[1], 10, 64); err == nil {
			return pages * int64(os.Getpagesize())
		}
	}
	return 0
}

// processorTime returns the user and system CPU time of the process so far.
func processorTime() time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		panic(err) // only a bad argument can fail
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
