package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/recordtext"
)

const (
	// pollPause is the timeout of one poll, so that the command can check whether it is done even if
	// no records arrive.
	pollPause = time.Second
	// pollRecords limits the records of one poll.
	pollRecords = 10000
)

const consumeHelp = `Consume prints the records of topics. Without flags it starts at the first record, prints one
value on each line, and waits for new records until you interrupt it.

With --group it reads as a member of a consumer group. It shares the partitions with the other
members, starts at the group's committed offsets, and commits the offsets of the records it has
printed. --from then applies only to partitions without a committed offset.

With --decode, keys and values that have the id of an Avro, Protobuf or JSON schema are printed as
JSON. That is the default on a terminal, and with --registry. Otherwise a pipe or file gets the exact
bytes. kserver schema --help says how the registry is found.

Write the positions of --from and --until as
` + client.PositionHelp + `

--format prints each record in the form you give. These codes insert parts of the record:
` + recordtext.FormatHelp

const consumeExample = `  kserver consume orders
  kserver consume orders --decode --exit-at-end > orders.json
  kserver consume orders --from -10 --exit-at-end
  kserver consume orders --from @1h --columns time,key,value
  kserver consume orders -p 0 --from 1200 -n 1 --format '%t/%p@%o %k=%s\n'
  kserver consume orders --from @2024-05-31 --until @2024-06-01 --output json
  kserver consume orders --group billing`

// consumeOptions are the flags of consume.
type consumeOptions struct {
	group               string
	partitions          []int32
	from, until         string
	exitAtEnd           bool
	count               int64
	format              string
	columns             []string
	null                string
	uncommitted         bool
	decode              bool
	message, keyMessage string
}

func newConsumeCommand(environ []string) *cobra.Command {
	var o consumeOptions
	cmd := &cobra.Command{
		Use:        "consume TOPIC...",
		Short:      "Print records, as text or JSON",
		Long:       consumeHelp,
		Example:    consumeExample,
		Args:       names("topic"),
		SuggestFor: []string{"console-consumer"},
	}
	c := newConnection(cmd, environ)
	cmd.ValidArgsFunction = c.topicNames(0)
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&o.from, "from", "start", "start at this `position`")
	f.StringVar(&o.until, "until", "", "stop before this `position`")
	f.BoolVarP(&o.exitAtEnd, "exit-at-end", "e", false, "stop at the current end of the partitions, as --until end does")
	f.Int64VarP(&o.count, "count", "n", 0, "stop after this `number` of records")
	f.Int32SliceVarP(&o.partitions, "partition", "p", nil, "read only these partitions, as `number,...`")
	f.StringVarP(&o.group, "group", "g", "", "read as a member of this consumer `group`")
	f.StringVarP(&c.output, "output", "o", outputText, "output `format`: text, or json with one object on each line")
	f.StringSliceVarP(&o.columns, "columns", "c", []string{"value"}, "print these `columns`, separated by tabs: "+strings.Join(recordtext.ColumnNames(), ", ")+" or all")
	f.StringVarP(&o.format, "format", "f", "", "print each record in this `format`; the codes are listed above")
	f.StringVar(&o.null, "null", "", "print this `text` for a key or value that is null")
	f.BoolVar(&o.uncommitted, "uncommitted", false, "also print the records of open and aborted transactions")
	f.BoolVar(&o.decode, "decode", false, "print keys and values that have a schema id as JSON; --decode=false prints their bytes even on a terminal")
	f.StringVar(&o.message, "message", "",
		"decode a value with an ambiguous index as the Protobuf message with this `name`; implies --decode")
	f.StringVar(&o.keyMessage, "key-message", "", "like --message: the `name` for keys")
	c.registryFlag(cmd)
	completeWith(cmd, "output", outputText, outputJSON)
	completeWith(cmd, "from", "start", "end")
	completeWith(cmd, "columns", append(recordtext.ColumnNames(), "all")...)
	complete(cmd, "group", c.groupNames(0))
	cmd.RunE = c.run(func(s *session, topics []string) error {
		slices.Sort(topics)
		topics = slices.Compact(topics)
		if f.Changed("columns") && o.format != "" {
			return client.Usagef("--columns cannot be combined with --format")
		}
		if s.conn.output == outputJSON && (f.Changed("columns") || f.Changed("format") || f.Changed("null")) {
			return client.Usagef("--output json prints all fields and cannot be combined with --columns, --format or --null")
		}
		return consume(s, topics, o)
	})
	return cmd
}

// consumption is what to consume, parsed from the flags.
type consumption struct {
	topics      []string
	group       string
	partitions  []int32 // empty: all
	from, until client.Position
	bounded     bool // true if consumption stops at the until position
	committed   bool
}

func (o consumeOptions) consumption(topics []string, now time.Time) (consumption, error) {
	c := consumption{topics: topics, group: o.group, partitions: o.partitions, committed: !o.uncommitted}
	var err error
	if c.from, err = client.ParsePosition(o.from, now); err != nil {
		return c, client.Usagef("--from: %w", err)
	}
	switch {
	case o.exitAtEnd && o.until != "":
		return c, client.Usagef("--exit-at-end cannot be combined with --until")
	case o.exitAtEnd:
		c.until, c.bounded = client.Position{Kind: client.AtEnd}, true
	case o.until != "":
		if c.until, err = client.ParsePosition(o.until, now); err != nil {
			return c, client.Usagef("--until: %w", err)
		}
		c.bounded = true
	}
	switch {
	case o.group != "" && len(o.partitions) > 0:
		return c, client.Usagef("--partition cannot be combined with --group: the group assigns the partitions")
	case o.count < 0:
		return c, client.Usagef("--count %d: give a number above 0", o.count)
	}
	return c, nil
}

// options are the client's options that do not depend on the partitions.
func (c consumption) options() []kgo.Opt {
	opts := []kgo.Opt{kgo.KeepControlRecords(), kgo.ConsumeResetOffset(c.from.KgoOffset())}
	if c.committed {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	return opts
}

func consume(s *session, topics []string, o consumeOptions) error {
	c, err := o.consumption(topics, time.Now())
	if err != nil {
		return err
	}
	p, err := newPrinter(bufio.NewWriter(s.out.stdout), s.out.format, o)
	if err != nil {
		return err
	}
	if p.decoder, err = newRecordDecoder(s, o.decode, o.keyMessage, o.message, p.format); err != nil {
		return err
	}
	defer p.decoder.close()
	if err := s.cluster.open(s.signals); err != nil {
		return err
	}
	if c.group == "" {
		watched, err := assignPartitions(s, c)
		if err != nil {
			return err
		}
		return consumeAll(s, c, watched, p, func() error { return nil })
	}
	watched, mine, err := joinGroup(s, c)
	if err != nil {
		return err
	}
	err = consumeAll(s, c, watched, p, func() error { return followGroup(s, c, mine, watched) })
	return errors.Join(err, s.cluster.leave())
}

// assignPartitions starts to consume the partitions at the requested positions, without a group.
func assignPartitions(s *session, c consumption) (*progress, error) {
	ctx, cancel := context.WithTimeout(s.signals, s.conn.Timeout)
	defer cancel()
	details, err := s.cluster.topics(ctx, c.topics...)
	if err != nil {
		return nil, err
	}
	for _, partition := range c.partitions {
		for _, topic := range c.topics {
			if n := len(details[topic].Partitions); partition < 0 || int(partition) >= n {
				return nil, noPartition(topic, partition, n)
			}
		}
	}
	e, err := client.ListExtent(ctx, s.cluster.adm, c.committed, c.partitions, c.topics...)
	if err != nil {
		return nil, err
	}
	from, outside, err := client.Resolve(ctx, s.cluster.adm, c.from, e)
	if err != nil {
		return nil, err
	}
	until := make(client.Offsets)
	if c.bounded {
		if until, _, err = client.Resolve(ctx, s.cluster.adm, c.until, e); err != nil {
			return nil, err
		}
	}
	p := newProgress(c.bounded)
	p.started = true
	begin := make(map[string]map[int32]kgo.Offset)
	for topic, partitions := range from {
		begin[topic] = make(map[int32]kgo.Offset)
		for partition, offset := range partitions {
			if len(c.partitions) > 0 && !slices.Contains(c.partitions, partition) {
				continue
			}
			if _, out := outside.Get(topic, partition); out {
				s.out.note("%s/%d holds offsets %d to %d; beginning at %d",
					topic, partition, e.Start[topic][partition], e.End[topic][partition]-1, offset)
			}
			if p.add(topic, partition, offset, until[topic][partition]) {
				begin[topic][partition] = kgo.NewOffset().At(offset)
			}
		}
	}
	if p.done() {
		return p, nil
	}
	return p, s.cluster.open(ctx, append(c.options(), kgo.ConsumePartitions(begin))...)
}

// consumeAll prints records until the end is reached, the output is closed, or a signal arrives. If
// consumption is bounded, it calls follow in each iteration.
func consumeAll(s *session, c consumption, watched *progress, p *printer, follow func() error) error {
	signal.Ignore(syscall.SIGPIPE) // a group member has to leave its group first
	read, stop := whileRead(s.signals, s.cmd.OutOrStdout())
	defer stop()
	gaps := newGaps(s, c, watched)
	defer gaps.reader.close()
	s.cluster.watch.Report(true)
	defer s.cluster.watch.Report(false) // closing a client fails the connections that it is still opening
	for !watched.done() && !p.full() {
		ctx, cancel := context.WithTimeout(read, pollPause)
		fetches := s.cluster.cl.PollRecords(ctx, int(min(p.left(), pollRecords)))
		cancel()
		if fetches.IsClientClosed() {
			return nil
		}
		for _, e := range fetches.Errors() {
			switch {
			case errors.Is(e.Err, context.DeadlineExceeded), errors.Is(e.Err, context.Canceled):
			case isDataLoss(e.Err):
				s.out.note("%s/%d: records are missing: %v", e.Topic, e.Partition, e.Err)
			default:
				return errors.Join(fetchError(e.Topic, e.Err), p.flush())
			}
		}
		if err := printFetches(s.cluster, fetches, watched, gaps, p); errors.Is(err, syscall.EPIPE) || errors.Is(err, context.Canceled) {
			return nil
		} else if err != nil {
			return err
		}
		if read.Err() != nil {
			return nil // the normal way to end an unbounded consume
		}
		if c.bounded {
			if err := follow(); err != nil {
				return err
			}
		}
		if c.bounded && watched.started && !watched.done() && fetches.NumRecords() == 0 {
			switch exhausted, err := gaps.exhausted(); {
			case errors.Is(err, context.Canceled):
				return nil
			case err != nil:
				return err
			case exhausted:
				s.out.note("the last offsets have no records, as after an abort, a deletion or the promotion of a mirror")
				return nil
			}
		}
	}
	return nil
}

// printFetches prints the fetched records that are within the bounds, and marks them for a group's
// next commit.
func printFetches(cc *clusterClient, fetches kgo.Fetches, watched *progress, gaps *gaps, p *printer) error {
	var err, gapErr error
	commits := cc.cl.CommittedOffsets()
	var printed []*kgo.Record // the last printed record of each partition
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		if len(f.Records) == 0 {
			return
		}
		var last *kgo.Record
		gaps.emptyPolls, gaps.throttledPolls = 0, 0
		next := gaps.expected(f, commits[f.Topic][f.Partition].Offset)
		for _, r := range f.Records {
			if err != nil || gapErr != nil || p.full() {
				break
			}
			if gapErr = gaps.check(f, next, watched.limit(r.Topic, r.Partition, r.Offset)); gapErr != nil {
				break
			}
			next = r.Offset + 1
			wanted, reached := watched.saw(r.Topic, r.Partition, r.Offset)
			if wanted && !r.Attrs.IsControl() {
				err = p.print(r)
			}
			if wanted {
				last = r
			}
			if reached {
				cc.cl.PauseFetchPartitions(map[string][]int32{r.Topic: {r.Partition}})
			}
		}
		if last != nil {
			printed = append(printed, last)
		}
	})
	if err := errors.Join(err, p.flush()); err != nil {
		return err
	}
	cc.cl.MarkCommitRecords(printed...)
	return gapErr
}

func isDataLoss(err error) bool {
	_, ok := errors.AsType[*kgo.ErrDataLoss](err)
	return ok
}

// fetchError describes a fetch error that ends the command.
func fetchError(topic string, err error) error {
	if session, ok := errors.AsType[*kgo.ErrGroupSession](err); ok {
		err = session.Err
	}
	if errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID) {
		return client.Failf(client.ExitNotFound, "topic %s does not exist any more", cmp.Or(topic, "consumed"))
	}
	if topic == "" {
		return err
	}
	return client.ResponseError("topic "+topic, err, "")
}

// printer prints records, up to a limit.
type printer struct {
	out     *bufio.Writer
	format  *recordtext.Formatter // nil: JSON
	decoder *recordDecoder        // nil: keys and values as they are
	buf     []byte
	limit   int64 // 0: none
	printed int64
}

func newPrinter(out *bufio.Writer, output string, o consumeOptions) (*printer, error) {
	p := &printer{out: out, limit: o.count}
	switch output {
	case outputJSON:
		return p, nil
	case outputText:
	default:
		return nil, client.Usagef("--output %s: give text or json", output)
	}
	format := o.format
	if format == "" {
		var err error
		if format, err = recordtext.ColumnFormat(o.columns); err != nil {
			return nil, client.Usagef("--columns: %w", err)
		}
	}
	var err error
	if p.format, err = recordtext.NewFormatter(format, o.null); err != nil {
		return nil, client.Usagef("--format: %w", err)
	}
	return p, nil
}

func (p *printer) print(r *kgo.Record) (err error) {
	var decoded recordtext.Decoded
	if p.decoder != nil {
		if r, decoded, err = p.decoder.decode(r); err != nil {
			return err
		}
	}
	if p.format != nil {
		p.buf = p.format.Append(p.buf[:0], r)
	} else if p.buf, err = decoded.AppendJSON(p.buf[:0], r); err != nil {
		return fmt.Errorf("%s/%d at offset %d: %w", r.Topic, r.Partition, r.Offset, err)
	}
	p.printed++
	_, err = p.out.Write(p.buf)
	return err
}

func (p *printer) flush() error { return p.out.Flush() }

// full reports whether the limit is reached.
func (p *printer) full() bool { return p.limit > 0 && p.printed >= p.limit }

// left is how many records may still be printed.
func (p *printer) left() int64 {
	if p.limit == 0 {
		return pollRecords
	}
	return p.limit - p.printed
}
