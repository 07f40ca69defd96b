package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"

	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/web"
	"kserver/web/registry"
)

// errRegistryListener means that an address in schema.registry.listeners cannot be bound.
var errRegistryListener = errors.New("schema.registry.listeners")

// openRegistry binds schema.registry.listeners, or returns nil if there are none.
func openRegistry(b *configs.Broker, maxConnections int) (*web.Server, error) {
	if len(b.Registry.Listeners) == 0 {
		return nil, nil
	}
	server, err := web.Listen(addresses(b.Registry.Listeners), maxConnections)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errRegistryListener, err)
	}
	return server, nil
}

func serveRegistry(server *web.Server, b *configs.Broker, broker *cluster.Broker, logger *slog.Logger) {
	access := newGate(b, broker, configs.RegistryListener, b.Registry.Logins, logger)
	server.Serve(web.Config{
		Hosts: ownNames(b), HostsKey: "console.hosts", Refuse: refuseAsJSON, TLS: access.TLS(), Logger: logger,
		Revoked: broker.Certificates(configs.RegistryListener).CheckRevoked,
		// Clients come through service names and load balancers that the broker cannot know. DNS
		// rebinding needs a browser, and gains nothing against a login or a certificate.
		CheckHost: func(r *http.Request) bool { return b.Registry.Logins.Anonymous && r.TLS == nil && web.FromBrowser(r) },
	}, registry.New(registry.Config{
		Store: broker.Schemas(), Access: access, Logger: logger, ClusterID: broker.Logs().ClusterID, Version: versionLine(),
	}))
}

// refuseAsJSON writes the registry's error object for a request that does not reach its routes.
func refuseAsJSON(w http.ResponseWriter, status int, message string) {
	w.Header().Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]any{"error_code": status, "message": message}) // fails only if the client has gone
}
