package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"kserver/client"
	"kserver/internal/timespan"
	"kserver/protocol/operations"
)

// usageRow is a row of top.html.
type usageRow = operations.UsageRow

// loadViews are the ways to group the load.
var loadViews = []link{
	{"/top?by=" + byClient, "Clients"}, {"/top?by=user", "Users"}, {"/top?by=client-id", "Client ids"}, {"/top?by=address", "Addresses"},
	{"/top?by=topic", "Topics"}, {"/top?by=" + byProducer, "Topics and clients"},
	{"/top/batches?by=topic", "Batches by topic"}, {"/top/batches?by=" + byProducer, "Batches by client"},
	{"/top/partitions", "Partitions"}, {"/top/brokers", "Brokers and latency"}, {"/top/past", "Last 24 hours"},
}

const byClient, byProducer = "user,client-id,address", "topic,user,client-id"

// loadPage is the data of the template "load".
type loadPage struct {
	Views       []link
	Current     string // the path of a view
	NotReported []client.Unreported
}

// load reads the data for one of the loadViews.
func (v *visit) load(path string, view operations.UsageView) (loadPage, client.Usage, error) {
	v.Title = "Load"
	m, err := v.cluster.Metadata(v.ctx)
	if err != nil {
		return loadPage{}, client.Usage{}, err
	}
	u, err := v.cluster.readUsage(v.ctx, m, operations.DescribeUsage{View: view})
	return loadPage{loadViews, path, u.NotReported}, u, err
}

// topPage is the data of top.html and top_batches.html.
type topPage struct {
	loadPage
	Has    map[string]bool // the names by which the load is grouped
	List   list[usageRow]
	Advice []string
}

// groupedLoad reads a view for one of the loadViews with a grouping. rows adds up the load, and columns follow those of the names.
func (v *visit) groupedLoad(
	view operations.UsageView, grouping string, rows func(client.Usage, []string, string) []usageRow, columns ...sorting[usageRow],
) (topPage, client.Usage, error) {
	path := v.URL.Path + "?by=" + grouping
	if !slices.ContainsFunc(loadViews, func(l link) bool { return l.Path == path }) {
		return topPage{}, client.Usage{}, problem(http.StatusBadRequest, "The load cannot be grouped by %q.", grouping)
	}
	head, u, err := v.load(path, view)
	page, by := topPage{loadPage: head, Has: make(map[string]bool)}, strings.Split(grouping, ",")
	for i, name := range by {
		page.Has[name] = true
		heading := map[string]string{"topic": "Topic", "user": "User", "client-id": "Client id", "address": "Address"}[name]
		columns = slices.Insert(columns, i, sorting[usageRow]{column: column{Name: heading}})
	}
	names := func(r usageRow) string {
		return strings.Join([]string{r.Topic, r.User, r.Client, r.Address, r.Software}, " ")
	}
	page.List = newList(v.URL, rows(u, by, "bytes"), names, columns)
	return page, u, err
}

func showTop(v *visit) (any, error) {
	rate := func(key, heading string) sorting[usageRow] {
		return numberColumn(key, heading, client.UsageOrders[key])
	}
	page, _, err := v.groupedLoad(operations.ViewClients, cmp.Or(v.form.Get("by"), byClient), client.Usage.Top,
		rate("in", "In"), rate("out", "Out"), rate("requests", "Requests"), rate("errors", "Errors"), rate("throttled", "Throttled"),
		sorting[usageRow]{column: column{Name: "Software"}})
	return page, err
}

func showTopBatches(v *visit) (any, error) {
	page, u, err := v.groupedLoad(operations.ViewBatches, cmp.Or(v.form.Get("by"), byProducer), client.Usage.TopBatches,
		numberColumn("in", "In", func(r usageRow) float64 { return r.Batches.Bytes }),
		numberColumn("batches", "Batches", func(r usageRow) float64 { return r.Batches.Count }),
		numberColumn("size", "Bytes per batch", func(r usageRow) int64 { return r.Batches.BytesEach() }),
		numberColumn("records", "Records per batch", func(r usageRow) float64 { return r.Batches.RecordsEach() }),
		sorting[usageRow]{column: column{Name: "Codec"}},
		numberColumn("recompressed", "Recompressed", func(r usageRow) float64 { return r.Batches.RecompressedPercent() }))
	page.Advice = u.LingerAdvice()
	return page, err
}

func showTopBrokers(v *visit) (any, error) {
	head, u, err := v.load(v.URL.Path, operations.ViewBrokers)
	return struct {
		loadPage
		Brokers  []operations.BrokerLoad
		Slowness slowness
	}{head, u.Brokers, newSlowness(u)}, err
}

func showTopPartitions(v *visit) (any, error) {
	type row = operations.PartitionLoad
	columns := []sorting[row]{
		{column: column{Name: "Partition"}},
		{"broker", column{Name: "Broker"}, func(a, b row) int { return cmp.Compare(a.Broker, b.Broker) }},
		numberColumn("in", "In", func(r row) float64 { return r.BytesIn }),
		numberColumn("out", "Out", func(r row) float64 { return r.BytesOut }),
	}
	head, u, err := v.load(v.URL.Path, operations.ViewPartitions)
	return struct {
		loadPage
		List list[row]
	}{head, newList(v.URL, u.TopPartitions("bytes"), func(r row) string { return r.Topic }, columns)}, err
}

func showTopPast(v *visit) (any, error) {
	type row = operations.PastLoad
	columns := []sorting[row]{
		{"time", column{Name: timespan.Format(operations.PastInterval.Milliseconds()) + " from"},
			func(a, b row) int { return a.Start.Compare(b.Start) }},
		{column: column{Name: "User"}},
		numberColumn("in", "In", func(r row) int64 { return r.BytesIn }),
		numberColumn("out", "Out", func(r row) int64 { return r.BytesOut }),
		numberColumn("throttled", "Throttled", func(r row) time.Duration { return r.Throttled }),
	}
	names := func(r row) string { return r.Start.UTC().Format("2006-01-02 15:04 ") + r.User }
	head, u, err := v.load(v.URL.Path, operations.ViewPast)
	return struct {
		loadPage
		List  list[row]
		Since time.Time
	}{head, newList(v.URL, u.TopPast(), names, columns), u.PastSince}, err
}
