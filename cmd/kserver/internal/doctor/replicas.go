package doctor

import (
	"context"
	"fmt"

	"kserver/cluster/configs"
	"kserver/cmd/kserver/internal/probe"
)

// replicas warns if a cluster of several brokers has partitions with a single replica, or would create
// them by default.
func replicas(ctx context.Context, b *configs.Broker) (findings []Finding) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	single, err := probe.SingleReplicas(ctx, b)
	if err == nil && single > 0 {
		findings = append(findings, Finding{
			Warning, "replicas", fmt.Sprintf("partitions with a single replica: %d; they are offline while their broker is down", single),
			"kserver topic alter --all --replicas 3, or 2 with two brokers",
		})
	}
	// The controller's default applies to new topics.
	inCluster := single > 0 || len(b.Quorum.Voters) > 1 || len(b.Quorum.Others) > 0
	if inCluster && b.Roles.Controller && b.Topics.ReplicationFactor == 1 {
		findings = append(findings, Finding{
			Warning, "new topics", "they get a single replica by default", "remove default.replication.factor=1 from every node",
		})
	}
	return findings
}
