package console

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"kserver/client"
	"kserver/protocol/operations"
)

// historyWait is how long the console waits for the history of one broker. It is shorter than a
// page waits, so that a dead broker does not hide the others.
const historyWait = smallClusterWait * 3 / 4

// histories holds the last hour of the brokers' metrics.
type histories struct {
	Brokers []operations.History // sorted by broker
	// Missing lists the brokers that did not return a history, and Reason explains one of them.
	Missing []int32
	Reason  string
}

// Histories asks each broker for its history. The result is shared and must not be modified.
func (c *connection) Histories(ctx context.Context, m *metadata) (histories, error) {
	return c.histories.Get(ctx, c.scaled(operations.HistoryInterval), c.bulkWait(), func(ctx context.Context) (histories, error) {
		return c.readHistories(ctx, m, ""), nil
	})
}

// readHistories asks each broker for its history, or for that of a topic.
func (c *connection) readHistories(ctx context.Context, m *metadata, topic string) histories {
	ctx, cancel := context.WithTimeout(ctx, historyWait)
	defer cancel()
	found, errs := make([]operations.History, len(m.Brokers)), make([]error, len(m.Brokers))
	var requests sync.WaitGroup
	for i, b := range m.Brokers {
		requests.Go(func() { found[i], errs[i] = client.DescribeHistory(ctx, c.Client, b.NodeID, topic) })
	}
	requests.Wait()
	var all histories
	for i, b := range m.Brokers {
		if errs[i] == nil {
			all.Brokers = append(all.Brokers, found[i])
		} else {
			all.Missing, all.Reason = append(all.Missing, b.NodeID), explainHistory(errs[i])
		}
	}
	return all
}

// topicPlots returns the chart of a topic's throughput on all brokers.
func (v *visit) topicPlots(m *metadata, topic string) clusterPlots {
	all := v.cluster.readHistories(v.ctx, m, topic)
	if len(all.Brokers) == 0 {
		return clusterPlots{Note: "There is no chart. " + all.Reason}
	}
	plots := clusterPlots{Plots: brokerPlots(all.Brokers...)[:1]}
	if len(all.Missing) > 0 {
		plots.Note = fmt.Sprintf("Brokers left out: %s. %s", ids(all.Missing), all.Reason)
	}
	return plots
}

func explainHistory(err error) string {
	if errors.Is(err, client.ErrUnsupported) {
		return "Apache Kafka keeps no history of these metrics."
	}
	return explain(err).message
}

// brokerPlots returns the charts of one or several brokers. Latency is the highest among the brokers,
// because quantiles cannot be added; the other values are sums. The overview shows the first two,
// and a topic the first.
func brokerPlots(brokers ...operations.History) []*plot {
	var end time.Time
	for _, h := range brokers {
		if h.End.After(end) {
			end = h.End
		}
	}
	type history = operations.History
	type series = operations.Series
	sum := func(name string, of func(*history) series) plotLine {
		return line(name, combine(brokers, of, func(a, b float64) float64 { return a + b }))
	}
	worst := func(name string, of func(*history) series) plotLine {
		return line(name, combine(brokers, of, math.Max))
	}
	draw := func(id, title string, unit unit, lines ...plotLine) *plot {
		return newPlot(id, title, unit, end, operations.HistoryInterval, lines...)
	}
	slowest := ""
	if len(brokers) > 1 {
		slowest = " of the slowest broker"
	}
	return []*plot{
		draw("traffic", "Throughput", bytesPerSecond,
			sum("produced", func(h *history) series { return h.BytesIn }), sum("consumed", func(h *history) series { return h.BytesOut })),
		draw("latency", "Produce latency"+slowest, seconds,
			worst("p50", func(h *history) series { return h.ProduceP50 }), worst("p99", func(h *history) series { return h.ProduceP99 })),
		draw("rates", "Records and requests", perSecond,
			sum("records produced", func(h *history) series { return h.Records }),
			sum("requests", func(h *history) series { return h.Requests })),
		draw("commits", "Disk sync latency"+slowest, seconds, worst("p99", func(h *history) series { return h.SyncP99 })),
		draw("processor", "CPU cores", amount, sum("in use", func(h *history) series { return h.Cores })),
		draw("memory", "Process memory", totalBytes, sum("in use", func(h *history) series { return h.Memory })),
		draw("connections", "Open connections", amount, sum("open", func(h *history) series { return h.Connections })),
	}
}

// combine merges one series of each broker. The series are aligned at their newest values, so the
// brokers' clocks do not matter. Where no broker has a sample, the result is NaN.
func combine(brokers []operations.History, of func(*operations.History) operations.Series, merge func(a, b float64) float64) []float64 {
	length := 0
	for i := range brokers {
		length = max(length, len(of(&brokers[i])))
	}
	values := slices.Repeat([]float64{math.NaN()}, length)
	for i := range brokers {
		series := of(&brokers[i])
		aligned := values[length-len(series):]
		for j, v := range series {
			switch {
			case v == operations.NoSample:
			case math.IsNaN(aligned[j]):
				aligned[j] = float64(v)
			default:
				aligned[j] = merge(aligned[j], float64(v))
			}
		}
	}
	return values
}
