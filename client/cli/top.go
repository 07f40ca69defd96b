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
it shows only the records that are produced and fetched.

It needs kserver brokers, and the Describe permission on the cluster. Topics that you may not
describe are shown as (hidden). Beyond thousands of pairs of client and topic, a broker adds up the
smallest by user and address, or by topic, with (others) for their other names.`

func newTopCommand(environ []string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show the users, clients and topics that cause the most load",
		Long:  topHelp,
		Example: `  kserver top
  kserver top --by topic,client-id
  kserver top --by user --sort errors
  watch kserver top
  kserver quota set --client-id importer producer_byte_rate=1048576    # then limit a client`,
		Args: exactly(),
	}
	c := newConnection(cmd, environ)
	c.outputFlag(cmd)
	orders := slices.Sorted(maps.Keys(client.UsageOrders))
	by := cmd.Flags().StringSlice("by", client.UsageNames[:3], "`names` to group by: "+strings.Join(client.UsageNames, ", "))
	order := cmd.Flags().String("sort", "bytes", "`rate` to sort by: "+strings.Join(orders, ", "))
	limit := cmd.Flags().UintP("limit", "n", 20, "show at most this `number` of rows; 0 shows all")
	completeWith(cmd, "by", client.UsageNames...)
	completeWith(cmd, "sort", orders...)
	check := func([]string) error {
		if len(*by) == 0 || slices.ContainsFunc(*by, func(name string) bool { return !slices.Contains(client.UsageNames, name) }) {
			return client.Usagef("--by %s: give one or more of %s", strings.Join(*by, ","), strings.Join(client.UsageNames, ", "))
		}
		if !slices.Contains(orders, *order) {
			return client.Usagef("--sort %s: give one of %s", *order, strings.Join(orders, ", "))
		}
		return nil
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, _ []string) error {
		m, err := s.cluster.adm.BrokerMetadata(ctx)
		if err != nil {
			return err
		}
		ctx, cancel := s.cluster.optional(ctx) // a hung broker must not hide the others
		defer cancel()
		u, err := client.DescribeUsage(ctx, s.cluster.cl, m.Brokers.NodeIDs())
		if err != nil {
			return err
		}
		u.Rows = u.Top(*by, *order)
		if all := len(u.Rows); *limit > 0 && uint(all) > *limit {
			u.Rows = u.Rows[:*limit]
			defer s.out.note("%d of %d rows; --limit 0 shows all", *limit, all)
		}
		return s.out.show(u, func(w io.Writer) error { return printUsage(w, u, *by) })
	})
	return cmd
}

func printUsage(w io.Writer, u client.Usage, by []string) error {
	for _, b := range u.NotReported {
		fmt.Fprintf(w, "broker %d is not reported, so its load is missing below: %s\n", b.Broker, visible(b.Reason))
	}
	rows := make([][]string, len(u.Rows))
	for i, r := range u.Rows {
		rows[i] = usageCells(r, by)
	}
	return Table(w, strings.ToUpper(strings.Join(by, " "))+" IN/S OUT/S REQUESTS/S ERRORS/S THROTTLED-MS/S SOFTWARE", rows)
}

func usageCells(r operations.UsageRow, by []string) (cells []string) {
	names := map[string]string{"user": r.User, "client-id": r.Client, "address": r.Address, "topic": r.Topic}
	for _, name := range by {
		cells = append(cells, names[name])
	}
	return append(cells, humanize.IBytes(uint64(r.BytesIn)), humanize.IBytes(uint64(r.BytesOut)),
		humanize.CommafWithDigits(r.Requests, 2), humanize.CommafWithDigits(r.Errors, 2), humanize.CommafWithDigits(r.Throttled, 0), r.Software)
}
