package console

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// brokersPage is the data of brokers.html.
type brokersPage struct {
	Brokers []brokerRow
	Storage *storage // nil if it could not be read
	NoDisks string   // the reason, if Storage is nil
}

// brokerRow is a broker of the cluster.
type brokerRow struct {
	ID         int32
	Host       string
	Port       int32
	Rack       string
	Controller bool
	Fenced     bool
	Leads      int // partitions that it leads
	Replicas   int
}

func showBrokers(v *visit) (any, error) {
	v.Title, v.Tabs = "Brokers and disks", nodeTabs()
	m, err := v.cluster.Metadata(v.ctx)
	if err != nil {
		return nil, err
	}
	page := brokersPage{}
	if page.Brokers, err = v.cluster.brokers(v.ctx, m); err != nil {
		return nil, err
	}
	if page.Storage, err = v.cluster.Storage(v.ctx); err != nil {
		page.NoDisks = explain(err).message
	}
	return page, nil
}

// brokers lists the registered brokers, including fenced brokers if the cluster reports them.
func (c *connection) brokers(ctx context.Context, m *metadata) ([]brokerRow, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType, req.IncludeFencedBrokers = 1, true
	resp, err := req.RequestWith(ctx, c.Client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	var rows []brokerRow
	switch {
	case errors.Is(err, kerr.UnsupportedVersion):
		for _, b := range m.Brokers {
			row := brokerRow{ID: b.NodeID, Host: b.Host, Port: b.Port, Controller: b.NodeID == m.Controller}
			if b.Rack != nil {
				row.Rack = *b.Rack
			}
			rows = append(rows, row)
		}
	case err != nil:
		return nil, err
	default:
		for _, b := range resp.Brokers {
			row := brokerRow{ID: b.NodeID, Host: b.Host, Port: b.Port, Controller: b.NodeID == resp.ControllerID, Fenced: b.IsFenced}
			if b.Rack != nil {
				row.Rack = *b.Rack
			}
			rows = append(rows, row)
		}
	}
	slices.SortFunc(rows, func(a, b brokerRow) int { return int(a.ID) - int(b.ID) })
	at := make(map[int32]*brokerRow, len(rows))
	for i := range rows {
		at[rows[i].ID] = &rows[i]
	}
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			if b := at[p.Leader]; b != nil {
				b.Leads++
			}
			for _, id := range p.Replicas {
				if b := at[id]; b != nil {
					b.Replicas++
				}
			}
		}
	}
	return rows, nil
}
