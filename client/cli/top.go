package cli

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/protocol/operations"
)

const topHelp = `Top shows which clients cause the load on the cluster: their bytes, requests, failed requests and
throttle time per second, over the last 4 seconds. Replication is not counted. With topic in --by,
it shows only the records that are produced and fetched. If the brokers have racks, a note names
the consumers that send no client.rack.

--by broker, alone, shows the record bytes of each broker over the last 30 seconds, and splits the mean
time of a produce request: QUEUE (waiting for the broker), LOCAL (the leader's append and sync), REMOTE
(waiting for followers after that) and THROTTLE. SYNC is the time of a disk sync, and FOLLOWERS the
time that each follower takes to confirm this broker's records. SHORT-OF-CPU is for how long a CPU limit
or busy cores held the broker up, which lengthens all the other times.

--by partition shows the record bytes of each broker's 1000 busiest partitions over 5 seconds.

--batches shows the record batches that producers send: their mean bytes and records, their codecs, and
the share that the broker compresses again because the topic's compression.type differs. A note names
the producers that would gain most from a higher linger.ms.

It needs kserver brokers, and the Describe permission on the cluster. Topics that you may not
describe are shown as (hidden). Beyond thousands of pairs of client and topic, a broker adds up the
smallest by user and address, or by topic, with (others) for their other names.`

func newTopCommand(environ []string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show the users, clients, topics, partitions and brokers with the most load",
		Long:  topHelp,
		Example: `  kserver top
  kserver top --by topic,client-id
  kserver top --by user --sort errors
  kserver top --by broker
  kserver top --by partition
  kserver top --batches --by topic,client-id
  watch kserver top
  kserver quota set --client-id importer producer_byte_rate=1048576    # then limit a client`,
		Args: exactly(),
	}
	c := newConnection(cmd, environ)
	c.outputFlag(cmd)
	orders := slices.Sorted(maps.Keys(client.UsageOrders))
	names := append(slices.Clone(client.UsageNames), "partition")
	by := cmd.Flags().StringSlice("by", client.UsageNames[:3], "`names` to group by: "+strings.Join(names, ", "))
	order := cmd.Flags().String("sort", "bytes", "`rate` to sort by: "+strings.Join(orders, ", "))
	limit := cmd.Flags().UintP("limit", "n", 20, "show at most this `number` of rows; 0 shows all")
	batches := cmd.Flags().Bool("batches", false, "show the size and the codec of the producers' batches")
	completeWith(cmd, "by", names...)
	completeWith(cmd, "sort", orders...)
	var view operations.UsageView
	check := func([]string) (err error) {
		if len(*by) == 0 || slices.ContainsFunc(*by, func(name string) bool { return !slices.Contains(names, name) }) {
			return client.Usagef("--by %s: give one or more of %s", strings.Join(*by, ","), strings.Join(names, ", "))
		}
		if !slices.Contains(orders, *order) {
			return client.Usagef("--sort %s: give one of %s", *order, strings.Join(orders, ", "))
		}
		view, err = topView(*by, *order, *batches)
		return err
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, _ []string) error {
		m, err := s.cluster.adm.BrokerMetadata(ctx)
		if err != nil {
			return err
		}
		ctx, cancel := s.cluster.optional(ctx) // a hung broker must not hide the others
		defer cancel()
		u, err := client.DescribeUsage(ctx, s.cluster.cl, m.Brokers.NodeIDs(), operations.DescribeUsage{View: view})
		if err != nil {
			return err
		}
		switch view {
		case operations.ViewBrokers:
			const header = "BROKER IN/S OUT/S QUEUE LOCAL REMOTE THROTTLE SYNC FOLLOWERS SHORT-OF-CPU"
			return showTop(s.out, u, u.TopBrokers(*order), *limit, header, brokerCells)
		case operations.ViewPartitions:
			return showTop(s.out, u, u.TopPartitions(*order), *limit, "TOPIC PARTITION BROKER IN/S OUT/S", partitionCells)
		case operations.ViewBatches:
			defer noteLinger(s.out, u)
			header := strings.ToUpper(strings.Join(*by, " ")) + " IN/S BATCHES/S BYTES/BATCH RECORDS/BATCH CODEC RECOMPRESSED"
			cells := func(r operations.UsageRow) []string { return batchCells(r, *by) }
			return showTop(s.out, u, u.TopBatches(*by, *order), *limit, header, cells)
		}
		defer noteRackless(s.out, u)
		header := strings.ToUpper(strings.Join(*by, " ")) + " IN/S OUT/S REQUESTS/S ERRORS/S THROTTLED-MS/S SOFTWARE"
		return showTop(s.out, u, u.Top(*by, *order), *limit, header, func(r operations.UsageRow) []string { return usageCells(r, *by) })
	})
	return cmd
}

// topView returns the view that has the given grouping and order.
func topView(by []string, order string, batches bool) (view operations.UsageView, _ error) {
	only := func(names ...string) bool {
		return !slices.ContainsFunc(by, func(name string) bool { return !slices.Contains(names, name) })
	}
	switch {
	case batches && slices.Contains(by, "partition"):
		return view, client.Usagef("--by %s: batches are not counted by partition; use topic instead", strings.Join(by, ","))
	case batches:
		return operations.ViewBatches, nil
	case only("broker"):
		view = operations.ViewBrokers
	case !slices.Contains(by, "partition"):
		return operations.ViewClients, nil
	case only("partition", "topic", "broker"):
		view = operations.ViewPartitions
	default:
		return view, client.Usagef("--by %s: partitions are not counted by client; use topic instead", strings.Join(by, ","))
	}
	if order != "bytes" && order != "in" && order != "out" {
		return view, client.Usagef("--sort %s: %s are sorted by bytes, in or out", order, view)
	}
	return view, nil
}

// showTop prints the first rows, and the brokers that u lacks.
func showTop[T any](out *output, u client.Usage, rows []T, limit uint, header string, cells func(T) []string) error {
	if all := len(rows); limit > 0 && uint(all) > limit {
		rows = rows[:limit]
		defer out.note("%d of %d rows; --limit 0 shows all", limit, all)
	}
	report := struct {
		Rows        []T                 `json:"rows"`
		NotReported []client.Unreported `json:"not_reported"`
	}{orEmpty(rows), u.NotReported}
	return out.show(report, func(w io.Writer) error {
		for _, b := range u.NotReported {
			fmt.Fprintf(w, "broker %d is not reported, so its load is missing below: %s\n", b.Broker, visible(b.Reason))
		}
		table := make([][]string, len(rows))
		for i, r := range rows {
			table[i] = cells(r)
		}
		return Table(w, header, table)
	})
}

func rateCell(perSecond float64) string { return humanize.IBytes(uint64(perSecond)) }

// brokerCells leaves empty what was not measured.
func brokerCells(b operations.BrokerLoad) []string {
	ms := func(v float64) string { return fmt.Sprintf("%.1fms", v) }
	traffic, produce, sync := make([]string, 2), make([]string, 4), ""
	if t := b.Traffic; t != nil {
		traffic = []string{rateCell(t.BytesIn), rateCell(t.BytesOut)}
	}
	if p := b.Produce; p != nil {
		produce = []string{ms(p.QueueMs), ms(p.LocalMs), ms(p.RemoteMs), ms(p.ThrottleMs)}
	}
	if b.Sync.Count > 0 {
		sync = ms(b.Sync.Ms)
	}
	var followers []string
	for _, id := range slices.Sorted(maps.Keys(b.Followers)) {
		followers = append(followers, fmt.Sprintf("%d=%s", id, ms(b.Followers[id].Ms)))
	}
	cpu := "unknown"
	if b.CPU != nil {
		cpu = fmt.Sprintf("%.0fs", b.CPU.Seconds)
	}
	return slices.Concat([]string{fmt.Sprint(b.Broker)}, traffic, produce, []string{sync, strings.Join(followers, " "), cpu})
}

func partitionCells(p operations.PartitionLoad) []string {
	number := ""
	if p.Partition >= 0 {
		number = fmt.Sprint(p.Partition)
	}
	return []string{p.Topic, number, fmt.Sprint(p.Broker), rateCell(p.BytesIn), rateCell(p.BytesOut)}
}

func nameCells(r operations.UsageRow, by []string) (cells []string) {
	names := map[string]string{"user": r.User, "client-id": r.Client, "address": r.Address, "topic": r.Topic, "broker": r.Broker.String()}
	for _, name := range by {
		cells = append(cells, names[name])
	}
	return cells
}

func usageCells(r operations.UsageRow, by []string) []string {
	return append(nameCells(r, by), rateCell(r.BytesIn), rateCell(r.BytesOut),
		humanize.CommafWithDigits(r.Requests, 2), humanize.CommafWithDigits(r.Errors, 2), humanize.CommafWithDigits(r.Throttled, 0), r.Software)
}

func batchCells(r operations.UsageRow, by []string) []string {
	b, recompressed := r.Batches, "no"
	if b.Recompressed > 0 {
		recompressed = fmt.Sprintf("%.3g%%", b.RecompressedPercent())
	}
	return append(nameCells(r, by), rateCell(b.Bytes), humanize.CommafWithDigits(b.Count, 2), humanize.IBytes(uint64(b.BytesEach())),
		humanize.CommafWithDigits(b.RecordsEach(), 1), b.Codecs, recompressed)
}

func noteLinger(out *output, u client.Usage) {
	for _, clause := range u.LingerAdvice() {
		out.note("%s", clause)
	}
}
