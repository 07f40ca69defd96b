package console

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol/operations"
)

// brokersPage is the data of brokers.html.
type brokersPage struct {
	status
	Slowness slowness
	Storage  *storage // nil if it could not be read
	NoDisks  string   // the reason, if Storage is nil
}

func showBrokers(v *visit) (any, error) {
	v.Title, v.Tabs = "Brokers and disks", nodeTabs()
	m, s, err := v.status()
	if err != nil {
		return nil, err
	}
	page := brokersPage{status: s, Slowness: v.cluster.Slowness(v.ctx, m, s)}
	if page.Storage, err = v.cluster.Storage(v.ctx); err != nil {
		page.NoDisks = explain(err).message
	}
	return page, nil
}

// brokers lists the registered brokers, including fenced brokers if the cluster reports them.
func (c *connection) brokers(ctx context.Context, m *metadata) (nodes []operations.Node, _ error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType, req.IncludeFencedBrokers = 1, true
	resp, err := req.RequestWith(ctx, c.Client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	add := func(id int32, host string, port int32, rack *string, fenced bool) {
		n := operations.Node{ID: id, Host: host, Port: port, AsBroker: operations.RoleUp}
		if rack != nil {
			n.Rack = *rack
		}
		if fenced {
			n.AsBroker = operations.RoleFenced
		}
		nodes = append(nodes, n)
	}
	switch {
	case errors.Is(err, kerr.UnsupportedVersion):
		for _, b := range m.Brokers {
			add(b.NodeID, b.Host, b.Port, b.Rack, false)
		}
	case err != nil:
		return nil, err
	default:
		for _, b := range resp.Brokers {
			add(b.NodeID, b.Host, b.Port, b.Rack, b.IsFenced)
		}
	}
	return nodes, nil
}
