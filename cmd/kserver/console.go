package main

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"strings"

	"kserver/client/cli"
	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/security/sso"
	"kserver/web/console"
)

func serveConsole(ui *console.Console, b *configs.Broker, broker *cluster.Broker, logger *slog.Logger) {
	listener, login := b.Console.Via, b.Console.Mechanism
	access := newGate(b, broker, configs.ConsoleListener, configs.Logins{Listeners: []string{listener}, Anonymous: login == ""}, logger)
	cfg := console.Config{Hosts: ownNames(b), Commands: cli.Runner{}, Node: thisNode{broker}, Gate: access, Logger: logger}
	if store := broker.Certificates(configs.ConsoleListener); store != nil && b.Network.Security[configs.ConsoleListener].HTTPS {
		cfg.TLS, cfg.Revoked = store.Server(), store.CheckRevoked
	}
	if len(b.Registry.Listeners) > 0 {
		cfg.Schemas = broker.Schemas()
	}
	if s := b.Console.SignOn; s != nil {
		cfg.SignOn = &sso.Config{Issuer: s.Issuer, ClientID: s.ClientID, ClientSecret: s.ClientSecret, Scope: s.Scope, TLS: s.TLS}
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
