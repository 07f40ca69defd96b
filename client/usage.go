package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/protocol"
	"kserver/protocol/operations"
)

// Usage is the load that clients put on a cluster.
type Usage struct {
	Rows []operations.UsageRow `json:"rows"`
	// NotReported lists the brokers whose load is missing from Rows.
	NotReported []Unreported `json:"not_reported"`
}

// Unreported is a broker that did not report its load.
type Unreported struct {
	Broker int32  `json:"broker"`
	Reason string `json:"reason"`
}

// DescribeUsage asks brokers for their load. It fails only if none of them reports it.
func DescribeUsage(ctx context.Context, cl *kgo.Client, brokers []int32) (Usage, error) {
	found, errs := make([]operations.Usage, len(brokers)), make([]error, len(brokers))
	var requests sync.WaitGroup
	for i, id := range brokers {
		requests.Go(func() {
			result, err := call(ctx, Only{cl.Broker(int(id))}, fmt.Sprint("the load of broker ", id), &protocol.DescribeUsageRequest{})
			if errs[i] = err; err == nil {
				errs[i] = json.Unmarshal(result, &found[i])
			}
		})
	}
	requests.Wait()
	u := Usage{NotReported: []Unreported{}}
	for i, id := range brokers {
		switch err := errs[i]; {
		case err == nil:
			u.Rows = append(u.Rows, found[i].Rows...)
		case errors.Is(err, ErrUnsupported):
			u.NotReported = append(u.NotReported, Unreported{id, "it runs Apache Kafka or an earlier release of kserver"})
		case errors.Is(err, context.DeadlineExceeded):
			u.NotReported = append(u.NotReported, Unreported{id, "it did not respond in time"})
		default:
			u.NotReported = append(u.NotReported, Unreported{id, err.Error()})
		}
	}
	if len(u.NotReported) == len(brokers) {
		return u, cmp.Or(errs...)
	}
	return u, nil
}

// UsageNames are the names by which load can be grouped.
var UsageNames = []string{"user", "client-id", "address", "topic"}

// UsageOrders are the rates by which load can be sorted.
var UsageOrders = map[string]func(operations.UsageRow) float64{
	"bytes":     func(r operations.UsageRow) float64 { return r.BytesIn + r.BytesOut },
	"in":        func(r operations.UsageRow) float64 { return r.BytesIn },
	"out":       func(r operations.UsageRow) float64 { return r.BytesOut },
	"requests":  func(r operations.UsageRow) float64 { return r.Requests },
	"errors":    func(r operations.UsageRow) float64 { return r.Errors },
	"throttled": func(r operations.UsageRow) float64 { return r.Throttled },
}

// maxSoftware is how many kinds of software a sum names.
const maxSoftware = 3

// Top adds up the rows that agree in the given UsageNames, and sorts the sums by one of the UsageOrders,
// the largest first.
func (u Usage) Top(by []string, order string) []operations.UsageRow {
	keep := func(name, value string) string {
		if slices.Contains(by, name) {
			return value
		}
		return ""
	}
	sums := make(map[operations.UsageRow]operations.UsageRow)
	software := make(map[operations.UsageRow][]string)
	for _, r := range u.Rows {
		if (r.Topic != "") != slices.Contains(by, "topic") {
			continue
		}
		key := operations.UsageRow{
			User: keep("user", r.User), Client: keep("client-id", r.Client), Address: keep("address", r.Address), Topic: r.Topic,
		}
		sum := cmp.Or(sums[key], key)
		sum.BytesIn += r.BytesIn
		sum.BytesOut += r.BytesOut
		sum.Requests += r.Requests
		sum.Errors += r.Errors
		sum.Throttled += r.Throttled
		if names := software[key]; r.Software != "" && len(names) <= maxSoftware && !slices.Contains(names, r.Software) {
			software[key] = append(names, r.Software)
			if names = slices.Sorted(slices.Values(software[key])); len(names) > maxSoftware {
				names[maxSoftware] = "…"
			}
			sum.Software = strings.Join(names, ", ")
		}
		sums[key] = sum
	}
	rows, rate := slices.AppendSeq([]operations.UsageRow{}, maps.Values(sums)), UsageOrders[order]
	slices.SortFunc(rows, func(a, b operations.UsageRow) int {
		return cmp.Or(cmp.Compare(rate(b), rate(a)),
			cmp.Compare(a.User, b.User), cmp.Compare(a.Client, b.Client), cmp.Compare(a.Address, b.Address), cmp.Compare(a.Topic, b.Topic))
	})
	return rows
}
