package console

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/internal/lag"
	"kserver/protocol/operations"
)

// Node provides the data of the broker that the console runs in. Every user of the console may see it.
// Its methods must be safe for concurrent use.
type Node interface {
	Stats() Stats
	History() operations.History
	// GroupLag computes the lag of the groups that this broker coordinates.
	GroupLag(ctx context.Context, f func(*lag.GroupLag)) error
}

// Stats has the conditions of a broker that the console warns about.
type Stats struct {
	Saturated          []string  // resources that clients wait for
	CertificatesExpire time.Time // earliest expiry of this node's certificates; zero if it has none
	OverdueExpiry      time.Time // the same for those whose renewal is overdue
}

// Certificates returns the earliest expiry date of the node's certificates, or "" if it has none.
func (s Stats) Certificates() string {
	if s.CertificatesExpire.IsZero() {
		return ""
	}
	return s.CertificatesExpire.UTC().Format(time.DateOnly)
}

// Limits describes the saturated resources.
func (s Stats) Limits() (words []string) {
	for _, resource := range s.Saturated {
		words = append(words, saturated(resource))
	}
	return words
}

// nodePage is the data of node.html.
type nodePage struct {
	ID                  int32
	Connections, Memory int64  // -1 before the first sample
	Own                 *Stats // nil for another broker
	Plots               []*plot
}

// showNode shows the broker whose id is in the URL, or else the console's own.
func showNode(v *visit) (any, error) {
	node, id := v.handler.node, v.form.Get("id")
	var (
		page    nodePage
		history operations.History
	)
	if node != nil {
		history = node.History()
	}
	switch n, err := strconv.ParseInt(id, 10, 32); {
	case node != nil && (id == "" || id == fmt.Sprint(history.Broker)):
		page.Own = new(node.Stats())
	case id == "":
		return nil, problem(http.StatusNotFound, "This console does not run inside a broker. Choose a broker in the list of brokers.")
	case err != nil || n < 0:
		return nil, problem(http.StatusBadRequest, "%q is not the id of a broker.", id)
	default:
		if history, err = v.historyOf(int32(n)); err != nil {
			return nil, err
		}
	}
	v.Title, v.Tabs = fmt.Sprint("Broker ", history.Broker), nodeTabs()
	page.ID, page.Plots = history.Broker, brokerPlots(history)
	page.Connections, page.Memory = newest(history.Connections), newest(history.Memory)
	return page, nil
}

// historyOf asks one broker for its history.
func (v *visit) historyOf(id int32) (h operations.History, _ error) {
	m, err := v.cluster.Metadata(v.ctx)
	if err != nil {
		return h, err
	}
	if !slices.ContainsFunc(m.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == id }) {
		return h, problem(http.StatusNotFound, "Broker %d is down, or is not part of the cluster.", id)
	}
	if h, err = client.DescribeHistory(v.ctx, v.cluster.Client, id, ""); err != nil {
		return h, problem(explain(err).status, "Broker %d did not return its metrics. %s", id, explainHistory(err))
	}
	return h, nil
}

func newest(s operations.Series) int64 {
	if len(s) == 0 {
		return -1
	}
	return int64(s[len(s)-1])
}

// clusterPlots is the data of the charts of the whole cluster.
type clusterPlots struct {
	Title string
	Plots []*plot
	// Note says which brokers the plots leave out, or is "".
	Note string
}

// clusterPlots combines the histories of all brokers. A user who may not read them gets those of the
// console's own broker.
func (v *visit) clusterPlots(m *metadata) clusterPlots {
	all, err := v.cluster.Histories(v.ctx, m)
	if err != nil {
		all.Reason = explain(err).message
	}
	switch {
	case len(all.Brokers) > 0 && len(all.Missing) > 0:
		return clusterPlots{"Cluster", brokerPlots(all.Brokers...), fmt.Sprintf("Brokers left out: %s. %s", ids(all.Missing), all.Reason)}
	case len(all.Brokers) > 0:
		return clusterPlots{"Cluster", brokerPlots(all.Brokers...), ""}
	case v.handler.node == nil:
		return clusterPlots{"Cluster", nil, "There are no metrics. " + all.Reason}
	}
	own := v.handler.node.History()
	return clusterPlots{fmt.Sprint("Broker ", own.Broker), brokerPlots(own), "Only this broker is shown. " + all.Reason}
}

func showMetrics(v *visit) (any, error) {
	v.Title, v.Tabs = "Metrics", nodeTabs()
	m, err := v.cluster.Metadata(v.ctx)
	if err != nil {
		return nil, err
	}
	return v.clusterPlots(m), nil
}
