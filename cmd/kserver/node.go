package main

import (
	"context"
	"log/slog"

	"kserver/cluster"
	"kserver/cluster/configs"
)

// composeCluster creates the broker. It gives up when the context is cancelled.
func composeCluster(asked context.Context, b *configs.Broker, logger *slog.Logger) (node, error) {
	n, err := cluster.New(cluster.Config{Broker: b, Until: asked, Logger: logger, LogLevel: levelOf(logger), KeepProcs: mayKeepProcs(b)})
	if err != nil {
		return nil, err
	}
	return n, nil
}
