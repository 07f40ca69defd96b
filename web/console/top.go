package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"kserver/client"
	"kserver/protocol/operations"
)

// usageRow is a row of top.html.
type usageRow = operations.UsageRow

// topView is a way to group the load.
type topView struct{ By, Name string }

var topViews = []topView{
	{"user,client-id,address", "Clients"}, {"user", "Users"}, {"client-id", "Client ids"}, {"address", "Addresses"},
	{"topic", "Topics"}, {"topic,user,client-id", "Topics and clients"},
}

// topPage is the data of top.html.
type topPage struct {
	Views       []topView
	By          string
	Has         map[string]bool // the names in By
	List        list[usageRow]
	NotReported []client.Unreported
}

func showTop(v *visit) (any, error) {
	v.Title = "Load"
	page := topPage{Views: topViews, By: cmp.Or(v.form.Get("by"), topViews[0].By), Has: make(map[string]bool)}
	if !slices.ContainsFunc(topViews, func(t topView) bool { return t.By == page.By }) {
		return nil, problem(http.StatusBadRequest, "The load cannot be grouped by %q.", page.By)
	}
	m, err := v.cluster.Metadata(v.ctx)
	if err != nil {
		return nil, err
	}
	var brokers []int32
	for _, b := range m.Brokers {
		brokers = append(brokers, b.NodeID)
	}
	ctx, cancel := context.WithTimeout(v.ctx, smallClusterWait)
	defer cancel()
	u, err := client.DescribeUsage(ctx, v.cluster.Client, brokers)
	if err != nil {
		return nil, err
	}
	by := strings.Split(page.By, ",")
	var columns []sorting[usageRow]
	for _, name := range by {
		page.Has[name] = true
		heading := map[string]string{"topic": "Topic", "user": "User", "client-id": "Client id", "address": "Address"}[name]
		columns = append(columns, sorting[usageRow]{column: column{Name: heading}})
	}
	rate := func(key, heading string) sorting[usageRow] {
		of := client.UsageOrders[key]
		return sorting[usageRow]{key, column{Name: heading, Number: true}, func(a, b usageRow) int { return cmp.Compare(of(a), of(b)) }}
	}
	columns = append(columns, rate("in", "In"), rate("out", "Out"), rate("requests", "Requests"), rate("errors", "Errors"),
		rate("throttled", "Throttled"), sorting[usageRow]{column: column{Name: "Software"}})
	names := func(r usageRow) string {
		return strings.Join([]string{r.Topic, r.User, r.Client, r.Address, r.Software}, " ")
	}
	page.List, page.NotReported = newList(v.URL, u.Top(by, "bytes"), names, columns), u.NotReported
	return page, nil
}
