package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"kserver/client/cli"
	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/web"
	"kserver/web/console"
)

// openConsole binds console.listeners, or returns nil if there are none.
func openConsole(b *configs.Broker, maxConnections int) (*console.Console, error) {
	if len(b.Console.Listeners) > 0 {
		if _, _, err := consoleListener(b); err != nil {
			return nil, usageError{err}
		}
	}
	return console.Open(addresses(b.Console.Listeners), maxConnections)
}

// consoleListener chooses the client listener through which the console connects: the first with
// password authentication, else the first without authentication, else the first that takes tokens.
// login is the SASL mechanism, or "".
func consoleListener(b *configs.Broker) (listener, login string, err error) {
	if !b.Roles.Broker {
		return "", "", errors.New("console.listeners: a dedicated controller has no console: set this key on a broker")
	}
	for _, wanted := range [][]string{web.Mechanisms, {""}, {web.TokenMechanism}} {
		for _, l := range b.Network.Listeners {
			security := b.Network.Security[l.Name]
			if security.ClientAuth() == "required" {
				continue // users have no client certificate here, and must not use the broker's
			}
			if i := slices.IndexFunc(wanted, func(mechanism string) bool { return offers(security, mechanism) }); i >= 0 {
				return l.Name, wanted[i], nil
			}
		}
	}
	return "", "", errors.New("console.listeners: the console cannot use any listener: add one without authentication, " +
		"or a SASL_PLAINTEXT or SASL_SSL listener with one of " + strings.Join(web.Mechanisms, ", ") + ", " + web.TokenMechanism +
		" in sasl.enabled.mechanisms and without ssl.client.auth=required")
}

// offers reports whether a listener has a SASL mechanism. A listener without SASL has only "".
func offers(s configs.Security, mechanism string) bool {
	if s.SASL == nil {
		return mechanism == ""
	}
	return slices.ContainsFunc(s.SASL.Mechanisms, func(m configs.Mechanism) bool { return m.Name == mechanism })
}

func serveConsole(ui *console.Console, b *configs.Broker, broker *cluster.Broker, logger *slog.Logger) {
	listener, login, _ := consoleListener(b) // openConsole has checked the error
	access := newGate(b, broker, configs.ConsoleListener, []string{listener}, login == "", logger)
	cfg := console.Config{Hosts: ownNames(b), Commands: cli.Runner{}, Node: thisNode{broker}, Gate: access, Logger: logger}
	if store := broker.Certificates(configs.ConsoleListener); store != nil && b.Network.Security[configs.ConsoleListener].HTTPS {
		cfg.TLS, cfg.Revoked = store.Server(), store.CheckRevoked
	}
	if len(b.Registry.Listeners) > 0 {
		cfg.Schemas = broker.Schemas()
	}
	cfg.Cluster.Mechanism, cfg.Cluster.TLSFlags = login, tlsFlags(b.Network.Security[listener].TLS)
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

// tlsFlags returns the flags with which a command on this machine trusts a listener. They cannot name other trust stores than PEM.
func tlsFlags(listener *configs.TLS) []string {
	if listener == nil {
		return nil
	}
	trust := listener.Certificates.Trust
	if file, err := filepath.Abs(trust.Location); err == nil && trust.Location != "" && strings.EqualFold(trust.Type, "PEM") {
		return []string{"--tls", "--tls-ca=" + file}
	}
	return []string{"--tls"}
}

// thisNode implements console.Node: it provides the data that only this process has.
type thisNode struct{ *cluster.Broker }

// Stats implements console.Node.
func (w thisNode) Stats() console.Stats { return console.Stats(w.Broker.Stats()) }
