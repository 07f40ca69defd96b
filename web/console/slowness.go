package console

import (
	"context"

	"kserver/client"
	"kserver/internal/health"
	"kserver/protocol/operations"
	"kserver/web"
)

// readUsage asks each broker for a view of its load. The result is valid even with an error, and then lists all as not reported.
func (c *connection) readUsage(ctx context.Context, m *metadata, what operations.DescribeUsage) (client.Usage, error) {
	var brokers []int32
	for _, b := range m.Brokers {
		brokers = append(brokers, b.NodeID)
	}
	ctx, cancel := context.WithTimeout(ctx, smallClusterWait)
	defer cancel()
	return client.DescribeUsage(ctx, c.Client, brokers, what)
}

// slowness is what the load of the brokers says about a cluster, which may be healthy nevertheless.
type slowness struct {
	Issues    []issue
	Skewed    bool
	Unchecked []string
	Traffic   map[int32]*operations.Traffic // by broker; nil if unknown
}

// slownessLinks has the page with the details of each cause.
var slownessLinks = map[health.Cause]link{
	health.Throttled:  {"/top?sort=-throttled", "Throttled clients"},
	health.SlowBroker: {"/top/brokers", "Latency by broker"},
	health.Skewed:     {"/top/partitions", "Busiest partitions"},
	health.ShortOfCPU: {"/top/brokers", "Latency by broker"},
}

func newSlowness(u client.Usage) slowness {
	s := slowness{Unchecked: u.Unchecked(), Traffic: make(map[int32]*operations.Traffic)}
	for _, found := range u.Slowness() {
		details := slownessLinks[found.Cause]
		s.Issues = append(s.Issues, issue{Text: sentence(found.Text), Path: details.Path, Link: details.Name})
		s.Skewed = s.Skewed || found.Cause == health.Skewed
	}
	for _, b := range u.Brokers {
		s.Traffic[b.Broker] = b.Traffic
	}
	return s
}

// Slowness judges the load of the brokers. The result is shared and must not be modified.
func (c *connection) Slowness(ctx context.Context, m *metadata, st status) slowness {
	if st.Limited != "" { // the load needs the same permission, and the pages say that it is missing
		return slowness{}
	}
	s, err := c.slowness.Get(ctx, c.scaled(metadataAge), web.LoadTimeout, func(ctx context.Context) (slowness, error) {
		u, _ := c.readUsage(ctx, m, operations.DescribeUsage{View: operations.ViewBrokers})
		return newSlowness(u), nil
	})
	if err != nil {
		return slowness{Unchecked: []string{"slowness: the brokers did not respond in time"}}
	}
	return s
}
