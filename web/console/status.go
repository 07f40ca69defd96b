package console

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/internal/health"
	"kserver/protocol/operations"
	"kserver/web"
)

// maxMinISR limits the number of topics whose min.insync.replicas is looked up for an estimate.
const maxMinISR = 200

// status is the state of the cluster, as far as the user can learn it.
type status struct {
	*operations.Status
	// Limited says why the status is only an estimate from the user's metadata, or is "". An estimate
	// has no controllers, balancer, moves or repairs, and does not say which nodes may be stopped.
	Limited string
}

// Status returns the status of the cluster. The result is shared and must not be modified.
func (c *connection) Status(ctx context.Context, m *metadata) (status, error) {
	return c.status.Get(ctx, c.scaled(metadataAge), web.LoadTimeout, func(ctx context.Context) (status, error) {
		s, err := c.describeStatus(ctx)
		if err == nil {
			return status{Status: s}, nil
		}
		limited := explainStatus(err)
		s, err = c.estimateStatus(ctx, m)
		return status{s, limited}, err
	})
}

// describeStatus asks the console's own broker, because other brokers may run Kafka.
func (c *connection) describeStatus(ctx context.Context) (*operations.Status, error) {
	return client.DescribeStatus(ctx, client.Only{Broker: c.Client.SeedBrokers()[0]})
}

// explainStatus says why DescribeStatus has failed.
func explainStatus(err error) string {
	switch {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return "The status of the cluster requires the Describe permission on the cluster."
	case errors.Is(err, client.ErrUnsupported):
		return "Apache Kafka does not report the status of the cluster."
	}
	return explain(err).message
}

// estimateStatus applies the cluster's health rules to the brokers and topics that the user may see.
// Unlike client.Status, it uses the cached metadata and sends nothing for a healthy topic, because pages
// repeat it every few seconds.
func (c *connection) estimateStatus(ctx context.Context, m *metadata) (*operations.Status, error) {
	brokers, err := c.brokers(ctx, m)
	if err != nil {
		return nil, err
	}
	minISR := c.minISR(ctx, m)
	partitions := func(yield func(health.Partition) bool) {
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				id := operations.Partition{Topic: *t.Topic, Index: p.Partition}
				if !yield(health.Partition{Partition: id, Leader: p.Leader, Replicas: p.Replicas, ISR: p.ISR, MinISR: minISR[id.Topic]}) {
					return
				}
			}
		}
	}
	cluster := health.Cluster{Controller: operations.NoController, QuorumUnknown: true, Brokers: brokers, Partitions: partitions}
	return new(health.Evaluate(&cluster)), nil
}

// minISR returns the min.insync.replicas of under-replicated topics, as far as the user may read it.
func (c *connection) minISR(ctx context.Context, m *metadata) map[string]int {
	var topics []string
	for _, t := range m.Topics {
		if len(topics) < maxMinISR && newTopicRow(t, nil).UnderReplicated > 0 {
			topics = append(topics, *t.Topic)
		}
	}
	if len(topics) == 0 {
		return nil
	}
	configs, err := c.Admin.DescribeTopicConfigs(ctx, topics...)
	if err != nil {
		return nil // the user still sees the under-replicated count
	}
	found := make(map[string]int, len(configs))
	for _, topic := range configs {
		for _, entry := range topic.Configs {
			if entry.Key == "min.insync.replicas" {
				found[topic.Name], _ = strconv.Atoi(entry.MaybeValue())
			}
		}
	}
	return found
}

// status returns the metadata and the status of the cluster.
func (v *visit) status() (*metadata, status, error) {
	m, err := v.cluster.Metadata(v.ctx)
	if err != nil {
		return nil, status{}, err
	}
	s, err := v.cluster.Status(v.ctx, m)
	return m, s, err
}

// outage returns the problem of a cluster without an active controller, or "". Its metadata is then frozen and many requests fail,
// so all live pages and errors say it. It uses the bulk client, because such requests block the other.
func (v *visit) outage(maxWait time.Duration) string {
	c := v.cluster
	if c == nil || v.URL.Path == "/" || v.URL.Path == "/health" { // these list all problems
		return ""
	}
	problem, _ := c.outage.Get(v.Context(), c.scaled(lagAge), maxWait, func(ctx context.Context) (string, error) {
		s, err := client.DescribeStatus(ctx, client.Only{Broker: c.bulk.SeedBrokers()[0]})
		if err != nil || !(status{Status: s}).Leaderless() || s.Health.Healthy {
			return "", nil // the result is cached also for a user who may not ask
		}
		return sentence(s.Health.Problems[0]), nil
	})
	return problem
}

// Complete reports whether the status has the balancer, the moves and the repairs.
func (s status) Complete() bool { return s.Limited == "" && !s.Reduced }

// Leaderless reports whether the cluster has no active controller. Nothing then notices that a broker
// has stopped.
func (s status) Leaderless() bool { return s.Controller == operations.NoController && !s.QuorumUnknown }

// unavailable reports whether some partitions or the controller cannot be used.
func (s status) unavailable() bool {
	return s.Health.Offline.Total > 0 || s.Health.UnderMinISR.Total > 0 || s.Leaderless()
}

// Brokers returns the nodes that are brokers.
func (s status) Brokers() []operations.Node {
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(n operations.Node) bool { return !n.Broker })
}

// BrokersUp counts the brokers that serve clients.
func (s status) BrokersUp() (n int) {
	for _, node := range s.Nodes {
		if node.AsBroker == operations.RoleUp {
			n++
		}
	}
	return n
}
