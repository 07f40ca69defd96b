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

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/health"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// Usage is the load that clients put on a cluster.
type Usage struct {
	operations.Usage
	// NotReported lists the brokers whose load is missing.
	NotReported []Unreported `json:"not_reported"`
}

// Unreported is a broker that did not report its load.
type Unreported struct {
	Broker int32  `json:"broker"`
	Reason string `json:"reason"`
}

// DescribeUsage asks brokers for a view of their load. It fails only if none of them reports it.
func DescribeUsage(ctx context.Context, cl *kgo.Client, brokers []int32, what operations.DescribeUsage) (Usage, error) {
	to := make(map[int32]kmsg.Requestor)
	for _, id := range brokers {
		to[id] = Only{cl.Broker(int(id))}
	}
	return CollectUsage(ctx, to, what)
}

// CollectUsage is DescribeUsage over any connections. Even with an error, the result lists the brokers that are not reported.
func CollectUsage(ctx context.Context, to map[int32]kmsg.Requestor, what operations.DescribeUsage) (Usage, error) {
	brokers := slices.Sorted(maps.Keys(to))
	found, errs := make([]operations.Usage, len(brokers)), make([]error, len(brokers))
	var requests sync.WaitGroup
	for i, id := range brokers {
		requests.Go(func() { found[i], errs[i] = usageOf(ctx, to[id], id, what) })
	}
	requests.Wait()
	u := Usage{NotReported: []Unreported{}}
	for i, id := range brokers {
		switch err := errs[i]; {
		case err == nil && what.View == operations.ViewPartitions && (len(found[i].Brokers) == 0 || found[i].Brokers[0].Traffic == nil):
			u.NotReported = append(u.NotReported, Unreported{id, "it has just started"})
		case err == nil:
			u.add(id, found[i])
		case errors.Is(err, ErrUnsupported):
			u.NotReported = append(u.NotReported, Unreported{id, "it runs Apache Kafka"})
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

func usageOf(ctx context.Context, broker kmsg.Requestor, id int32, what operations.DescribeUsage) (operations.Usage, error) {
	subject := fmt.Sprint("the load of broker ", id)
	u, err := callJSON[operations.Usage](ctx, broker, subject, &protocol.DescribeUsageRequest{}, what)
	if errors.Is(err, kerr.InvalidRequest) { // it does not know the view
		err = Failf(ExitUnsupported, "%s: %w", subject, ErrUnsupported)
	}
	return u, err
}

// add includes the response of a broker.
func (u *Usage) add(broker int32, from operations.Usage) {
	id := json.Number(fmt.Sprint(broker))
	for _, r := range from.Rows {
		r.Broker = id
		u.Rows = append(u.Rows, r)
	}
	u.Brokers = append(u.Brokers, from.Brokers...)
	u.Partitions = append(u.Partitions, from.Partitions...)
	u.Past = append(u.Past, from.Past...)
	if from.PastSince.After(u.PastSince) {
		u.PastSince = from.PastSince
	}
}

// Slowness judges a Usage of operations.ViewBrokers.
func (u Usage) Slowness() []health.Slowness {
	return health.FindSlowness(u.Top([]string{"user", "client-id"}, "throttled"), u.Brokers, len(u.NotReported) == 0)
}

// Unchecked says what Slowness could not judge, with one clause for each reason.
func (u Usage) Unchecked() (clauses []string) {
	byReason := make(map[string][]string)
	for _, b := range u.NotReported {
		byReason[b.Reason] = append(byReason[b.Reason], fmt.Sprint(b.Broker))
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		clauses = append(clauses, fmt.Sprintf("slowness on broker %s: %s", strings.Join(byReason[reason], ", "), reason))
	}
	var unknownCPU []string
	for _, b := range u.Brokers {
		if b.CPU == nil {
			unknownCPU = append(unknownCPU, fmt.Sprint(b.Broker))
		}
	}
	if len(unknownCPU) > 0 {
		clauses = append(clauses, fmt.Sprintf("a lack of CPU on broker %s, which would look like a slow disk: "+
			"its kernel does not report that", strings.Join(unknownCPU, ", ")))
	}
	return clauses
}

// UsageNames are the names by which load can be grouped.
var UsageNames = []string{"user", "client-id", "address", "topic", "broker"}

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
			Broker: json.Number(keep("broker", r.Broker.String())),
		}
		sum := cmp.Or(sums[key], key)
		sum.BytesIn += r.BytesIn
		sum.BytesOut += r.BytesOut
		sum.BytesOutNoRack += r.BytesOutNoRack
		sum.Requests += r.Requests
		sum.Errors += r.Errors
		sum.Throttled += r.Throttled
		sum.Batches = sum.Batches.Plus(r.Batches)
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
		return cmp.Or(cmp.Compare(rate(b), rate(a)), cmp.Compare(a.Broker, b.Broker),
			cmp.Compare(a.User, b.User), cmp.Compare(a.Client, b.Client), cmp.Compare(a.Address, b.Address), cmp.Compare(a.Topic, b.Topic))
	})
	return rows
}

// TopBatches is like Top, for a Usage of operations.ViewBatches. Without "topic" in by, it adds up the topics.
func (u Usage) TopBatches(by []string, order string) []operations.UsageRow {
	if !slices.Contains(by, "topic") {
		u.Rows = slices.Clone(u.Rows)
		for i := range u.Rows {
			u.Rows[i].Topic = ""
		}
	}
	return u.Top(by, order)
}

// LingerAdvice names the producers that would gain most from a higher linger.ms, in a Usage of operations.ViewBatches.
func (u Usage) LingerAdvice() []string {
	return health.AdviseLinger(u.Top([]string{"user", "client-id", "topic"}, "in"))
}

// TopPartitions returns the partitions sorted by one of the UsageOrders that count bytes, the largest first.
func (u Usage) TopPartitions(order string) []operations.PartitionLoad {
	return slices.SortedStableFunc(slices.Values(u.Partitions), func(a, b operations.PartitionLoad) int {
		return cmp.Or(cmp.Compare(rateOf(&b.Traffic, order), rateOf(&a.Traffic, order)),
			cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}

// TopBrokers is like TopPartitions, for the brokers.
func (u Usage) TopBrokers(order string) []operations.BrokerLoad {
	return slices.SortedStableFunc(slices.Values(u.Brokers), func(a, b operations.BrokerLoad) int {
		return cmp.Compare(rateOf(b.Traffic, order), rateOf(a.Traffic, order))
	})
}

func rateOf(t *operations.Traffic, order string) float64 {
	if t == nil {
		return -1
	}
	return UsageOrders[order](operations.UsageRow{BytesIn: t.BytesIn, BytesOut: t.BytesOut})
}

// TopPast adds up the past load of each user and interval, and sorts the sums by bytes, the largest first.
func (u Usage) TopPast() []operations.PastLoad {
	sums := make(map[operations.PastLoad]operations.PastLoad)
	for _, p := range u.Past {
		key := operations.PastLoad{Start: p.Start.UTC(), User: p.User}
		p.UserTotals = p.Plus(sums[key].UserTotals)
		sums[key] = p
	}
	return slices.SortedFunc(maps.Values(sums), func(a, b operations.PastLoad) int {
		return cmp.Or(cmp.Compare(b.Bytes(), a.Bytes()), b.Start.Compare(a.Start), cmp.Compare(a.User, b.User))
	})
}
