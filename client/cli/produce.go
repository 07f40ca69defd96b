package cli

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/term"

	"kserver/client"
	"kserver/client/recordtext"
)

const (
	minMessageBytesLimit = 1 << 10
	maxMessageBytesLimit = 90 << 20 // must fit into one request of the client
	fullBatchBytes       = 1 << 20
	// cautiousBatchBytes is for a topic whose limit is hidden. It is the batch.size of Java's producer.
	cautiousBatchBytes = 16 << 10
	// textPerByte allows for base64, and for escapes such as \u0000.
	textPerByte = 8
	// maxBufferedBytes bounds the records read and not yet acknowledged.
	maxBufferedBytes = 128 << 20
	// unknownTopicRetries is the number of retries for a topic that the broker is still creating.
	unknownTopicRetries = 8
	anyPartition        = -1
)

const produceHelp = `Produce sends records to a topic. It reads lines from standard input or from files, and sends
each line as one record; --value sends a single record instead. It succeeds only when the broker
has acknowledged every record. Otherwise it stops, and says which records were stored.

A line holds a value. With --key-separator it holds a key and a value, and blank lines are skipped.
Line endings and a file's byte order mark (BOM) are not part of a record. UTF-16 text with a BOM
is sent as UTF-8. --whole sends a file's bytes unchanged.

With --input json a record is an object {"key":..., "value":..., "headers":..., "timestamp":...}.
Every field is optional. A string is sent as its bytes, null as null, and any other JSON value as
JSON text. Use key_base64 and value_base64 for bytes that are not text. Headers are an object, or
a list of {"key":..., "value":...}. The objects may be one per line, span several lines, or be
in an array. A timestamp is a date or milliseconds since 1970; a value that looks like seconds is
rejected. consume --output json prints records in the same form. Its field "partition" is obeyed
only with --keep-partitions, for which you first create a topic with as many partitions as the source.

With --schema each value is JSON, and is sent in the schema's format after the schema's id. Name a
subject, as SUBJECT or SUBJECT:VERSION, or a file that ends in .avsc, .proto or .json. A file is
registered under TOPIC-value. --key-schema does the same for keys, under TOPIC-key. Blank lines are
skipped. Without --key-separator and --delimiter, a value may span lines, and an array holds one
record in each element, unless the schema allows an array as the value. kserver schema --help says
how the registry is found.

In Avro, a field with a default may be omitted. Write the value of a union as it is, or with its branch,
as in {"long": 1}. Bytes are text, or 0x and hexadecimal digits. Decimals are numbers, and are never
rounded. Dates and times are numbers or ISO 8601 text. In Protobuf, a key is a field's name or JSON name.

If the topic does not exist, brokers with auto.create.topics.enable=true create it.`

const produceExample = `  kserver produce orders --key 42 --value paid
  seq 5 | kserver produce numbers
  kserver produce users --file users.txt --key-separator ':' --compression zstd
  echo '{"key":"42","value":{"state":"paid"},"headers":{"source":"shop"}}' | kserver produce orders -i json
  kserver produce users --key 42 --value '' --null ''          # a tombstone
  echo '{"id":42,"state":"paid"}' | kserver produce orders --schema order.avsc
  kserver consume orders -e -o json | kserver produce copy -i json --keep-partitions`

// produceOptions are the flags of produce.
type produceOptions struct {
	key, value          string
	keySeparator        string
	delimiter           string
	headers             []string
	partition           int32
	keepPartitions      bool
	compression         string
	acks                string
	input               string
	files               []string
	whole               bool
	null                string
	maxMessageBytes     int
	hasKey, hasValue    bool
	hasNull, hasKeySepr bool
	hasDelimiter        bool
	schemas             encodeOptions
}

func newProduceCommand(environ []string) *cobra.Command {
	var o produceOptions
	cmd := &cobra.Command{
		Use:     "produce TOPIC",
		Short:   "Send records, from lines of text or JSON",
		Long:    produceHelp,
		Example: produceExample,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return client.Usagef("produce: unexpected argument %q; --value %q sends it as a record", args[1], strings.Join(args[1:], " "))
			}
			return exactly("topic")(cmd, args)
		},
		SuggestFor: []string{"console-producer"},
	}
	c := newConnection(cmd, environ)
	cmd.ValidArgsFunction = c.topicNames(1)
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVarP(&o.value, "value", "v", "", "send one record with this `text` as its value, and read no input")
	f.StringVarP(&o.key, "key", "k", "", "give every record this `text` as its key")
	f.StringVarP(&o.keySeparator, "key-separator", "K", "", "split each line into key and value at this `text`, such as : or \\t")
	f.StringArrayVarP(&o.headers, "header", "H", nil, "give every record this header, as `name=value`; may be repeated")
	f.Int32VarP(&o.partition, "partition", "p", anyPartition, "send to the partition with this `number`; -1 partitions by key as Java clients do, and sends records without a key to any partition")
	f.BoolVar(&o.keepPartitions, "keep-partitions", false, "with --input json: send each record to the partition that it names")
	f.StringVarP(&o.compression, "compression", "z", "none", "compress with this `codec`: none, gzip, snappy, lz4 or zstd")
	f.StringVarP(&o.acks, "acks", "a", "all", "`replicas` that must acknowledge a record: all (all in-sync replicas), 1 (the leader) or 0 (none)")
	f.StringVarP(&o.input, "input", "i", outputText, "input `format`: text or json")
	f.StringArrayVarP(&o.files, "file", "f", nil, "read this `file` instead of standard input; - is standard input; may be repeated")
	f.StringVarP(&o.delimiter, "delimiter", "D", "", "end each record at this `text`, such as \\0, instead of at the end of a line")
	f.BoolVar(&o.whole, "whole", false, "send each file, or all of standard input, as the value of one record")
	f.StringVar(&o.null, "null", "", "send null for a key or value that is this `text`")
	f.IntVar(&o.maxMessageBytes, "max-message-bytes", 0, "maximum batch size in `bytes` (default: what the topic allows)")
	f.StringVarP(&c.output, "output", "o", "", "print where each record is stored, in this `format`: text (partition and offset) or json")
	o.schemas.addFlags(cmd)
	c.registryFlag(cmd)
	completeWith(cmd, "compression", "none", "gzip", "snappy", "lz4", "zstd")
	completeWith(cmd, "acks", "all", "1", "0")
	completeWith(cmd, "input", outputText, outputJSON)
	completeWith(cmd, "output", outputText, outputJSON)
	cmd.RunE = c.run(func(s *session, args []string) error {
		o.hasKey, o.hasValue = f.Changed("key"), f.Changed("value")
		o.hasNull, o.hasKeySepr, o.hasDelimiter = f.Changed("null"), f.Changed("key-separator"), f.Changed("delimiter")
		if err := o.schemas.check(cmd); err != nil {
			return err
		}
		return produce(s, args[0], o)
	})
	return cmd
}

// check refuses flags that contradict each other.
func (o produceOptions) check(output string) error {
	switch {
	case o.input != outputText && o.input != outputJSON:
		return client.Usagef("--input %s: give text or json", o.input)
	case output != "" && output != outputText && output != outputJSON:
		return client.Usagef("--output %s: give text or json", output)
	case o.hasKeySepr && o.keySeparator == "":
		return client.Usagef("--key-separator is empty")
	case o.hasDelimiter && o.delimiter == "":
		return client.Usagef("--delimiter is empty; use --whole to send the entire input as one record")
	case o.hasKeySepr && o.hasKey:
		return client.Usagef("--key cannot be combined with --key-separator")
	case o.hasKeySepr && (o.input == outputJSON || o.whole || o.hasValue):
		return client.Usagef("--key-separator applies only to lines of text")
	case o.whole && o.input == outputJSON:
		return client.Usagef("--whole cannot be combined with --input json")
	case o.hasValue && (len(o.files) > 0 || o.whole || o.input == outputJSON):
		return client.Usagef("--value cannot be combined with --file, --whole or --input json")
	case o.schemas.key != "" && !o.hasKey && !o.hasKeySepr && o.input != outputJSON:
		return client.Usagef("--key-schema needs keys: give --key, --key-separator or --input json")
	case o.keepPartitions && (o.input != outputJSON || o.partition != anyPartition):
		return client.Usagef("--keep-partitions needs --input json, and cannot be combined with --partition")
	case o.partition < anyPartition:
		return client.Usagef("--partition %d: give a partition number", o.partition)
	case o.maxMessageBytes != 0 && o.maxMessageBytes < minMessageBytesLimit, o.maxMessageBytes > maxMessageBytesLimit:
		return client.Usagef("--max-message-bytes %d: give a number from %d to %d", o.maxMessageBytes, minMessageBytesLimit, maxMessageBytesLimit)
	}
	return nil
}

// inputFormat returns the input format that the flags select.
func (o produceOptions) inputFormat() (recordtext.Input, error) {
	in := recordtext.Input{JSON: o.input == outputJSON, Whole: o.whole}
	in.JSONKeys, in.JSONValues = o.schemas.key != "", o.schemas.value != ""
	if o.hasNull {
		in.Null = &o.null
	}
	var err error
	if in.KeySeparator, err = recordtext.Unescape(o.keySeparator); err != nil {
		return in, client.Usagef("--key-separator: %w", err)
	}
	if in.Delimiter, err = recordtext.Unescape(o.delimiter); err != nil {
		return in, client.Usagef("--delimiter: %w", err)
	}
	return in, nil
}

// producerOptions returns the client options that the flags select.
func (o produceOptions) producerOptions() ([]kgo.Opt, error) {
	opts := []kgo.Opt{
		kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(unknownTopicRetries),
		kgo.ProducerBatchMaxBytes(int32(cmp.Or(o.maxMessageBytes, maxMessageBytesLimit))), kgo.MaxBufferedBytes(maxBufferedBytes),
	}
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	codec, ok := codecs[o.compression]
	if !ok {
		return nil, client.Usagef("--compression %s: give none, gzip, snappy, lz4 or zstd", o.compression)
	}
	opts = append(opts, kgo.ProducerBatchCompression(codec))
	switch o.acks {
	case "all", "-1":
		opts = append(opts, kgo.RequiredAcks(kgo.AllISRAcks()))
	case "1":
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	case "0":
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	default:
		return nil, client.Usagef("--acks %s: give all, 1 or 0", o.acks)
	}
	if o.partition != anyPartition || o.keepPartitions {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	return opts, nil
}

// finish applies to a record the flags that are common to all records.
func (o produceOptions) finish(r *kgo.Record, topic string, headers []kgo.RecordHeader) {
	r.Topic = topic
	if o.hasKey && (!o.hasNull || o.key != o.null) {
		r.Key = []byte(o.key)
	}
	if o.partition != anyPartition {
		r.Partition = o.partition
	}
	r.Headers = append(r.Headers, headers...)
}

func produce(s *session, topic string, o produceOptions) error {
	if err := o.check(s.conn.output); err != nil {
		return err
	}
	in, err := o.inputFormat()
	if err != nil {
		return err
	}
	opts, err := o.producerOptions()
	if err != nil {
		return err
	}
	var headers []kgo.RecordHeader
	for _, h := range o.headers {
		name, value, ok := strings.Cut(h, "=")
		if !ok || name == "" {
			return client.Usagef("--header %s: give it as name=value", h)
		}
		headers = append(headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	if err := s.cluster.open(s.signals); err != nil {
		return err
	}
	var limit, batchBytes int
	var recompresses bool
	if !o.hasValue || o.acks == "0" {
		limit, recompresses = s.cluster.maxMessageBytes(topic)
	}
	if o.acks == "0" && (limit == 0 || recompresses) && o.maxMessageBytes == 0 {
		s.out.note("using --acks 1, because the largest batch that the topic takes is unknown; give it with --max-message-bytes")
		o.acks, opts = "1", append(opts, kgo.RequiredAcks(kgo.LeaderAck()))
	}
	batchBytes, in.MaxBytes = o.sizes(limit)
	batching := kgo.ProducerBatchMaxBytes(int32(max(batchBytes, minMessageBytesLimit)))
	if err := s.cluster.open(s.signals, append(opts, batching)...); err != nil {
		return err
	}
	large := *s.cluster
	if o.acks != "0" { // without responses, a second connection would reorder the records
		large.cl = nil
		if large.cl, err = large.newClient(opts); err != nil { // it connects on first use
			return err
		}
		defer large.close()
	}
	if o.partition != anyPartition {
		if err := checkPartition(s.cluster, topic, o.partition); err != nil {
			return err
		}
	}
	if in.Place, err = producePlacement(s, topic, o); err != nil {
		return err
	}
	encoder, err := newRecordEncoder(s, topic, o.schemas)
	if err != nil {
		return err
	}
	in.SplitArrays = encoder.value != nil && !encoder.value.TakesArray()
	in.Finish = func(r *kgo.Record) error {
		o.finish(r, topic, headers)
		return encoder.encode(r)
	}
	ctx, cancel := context.WithCancel(s.signals)
	defer cancel()
	sent := newSender(s, large.cl, batchBytes, cancel)
	defer sent.alarm.Stop()
	oldest := time.Now()
	send := func(r *kgo.Record) {
		if !r.Timestamp.IsZero() && r.Timestamp.Before(oldest) {
			oldest = r.Timestamp
		}
		sent.send(ctx, r)
	}
	if o.hasValue {
		r := &kgo.Record{Value: []byte(o.value)}
		if o.hasNull && o.value == o.null {
			r.Value = nil
		}
		if err := in.Finish(r); err != nil {
			return client.Failf(client.ExitFailed, "%w", err)
		}
		send(r)
	} else {
		err = readAll(ctx, s, o.files, in, send)
	}
	failed := sent.finish(ctx, s.signals)
	if errors.Is(failed, kerr.UnknownTopicOrPartition) {
		failed = s.cluster.notCreated(topic)
	} else if errors.Is(failed, kerr.PolicyViolation) {
		failed = s.cluster.notAllowed(topic)
	}
	if errors.Is(failed, kerr.InvalidRecord) { // the client drops the broker's message
		failed = s.cluster.notValid(topic, failed)
	}
	if errors.Is(failed, context.DeadlineExceeded) { // the client retries until the deadline, and does not report the cause
		failed = cmp.Or(s.cluster.notAccepted(topic, o.partition), failed)
	}
	if failed == nil {
		noteExpired(s, topic, oldest)
	}
	return sent.withProgress(errors.Join(s.cluster.explain(failed), err))
}

// sizes returns the size up to which records are batched, and the limit for the text of a record. The client cannot split a
// batch that the broker refuses. limit is the topic's, or 0.
func (o produceOptions) sizes(limit int) (batch, text int) {
	switch {
	case o.acks == "0": // no record goes alone
		batch = min(cmp.Or(limit, o.maxMessageBytes), cmp.Or(o.maxMessageBytes, maxMessageBytesLimit))
	case limit > 0:
		batch = min(limit-limit/16, cmp.Or(o.maxMessageBytes, fullBatchBytes)) // a batch may grow when the broker compresses it
	default:
		batch = cmp.Or(o.maxMessageBytes, cautiousBatchBytes)
	}
	if batch < minMessageBytesLimit {
		batch = 0
	}
	return batch, min(textPerByte*max(cmp.Or(o.maxMessageBytes, limit, maxMessageBytesLimit), fullBatchBytes), maxBufferedBytes)
}

// producePlacement returns what to do with the field partition of JSON records: obey it, or warn once that it has no effect.
func producePlacement(s *session, topic string, o produceOptions) (func(*kgo.Record, *int32) error, error) {
	if !o.keepPartitions {
		warned := o.partition != anyPartition
		return func(_ *kgo.Record, partition *int32) error {
			if partition != nil && !warned {
				warned = true
				s.out.note(`warning: the field "partition" is ignored, so records may change partition; --keep-partitions obeys it`)
			}
			return nil
		}, nil
	}
	ctx, cancel := context.WithTimeout(s.signals, s.conn.Timeout)
	defer cancel()
	found, err := s.cluster.topicAccess(ctx, []string{topic}) // it must not create the topic with the default partitions
	if err != nil || len(found) == 0 {
		return nil, cmp.Or(err, client.TopicError(topic, kerr.UnknownTopicOrPartition, ""))
	}
	partitions := len(found[0].Partitions)
	return func(r *kgo.Record, partition *int32) error {
		if partition == nil {
			return errors.New(`--keep-partitions needs the field "partition"`)
		}
		if *partition < 0 || int(*partition) >= partitions {
			return noPartition(topic, *partition, partitions)
		}
		r.Partition = *partition
		return nil
	}, client.TopicError(topic, kerr.ErrorForCode(found[0].ErrorCode), "")
}

// checkPartition refuses a partition that an existing topic does not have.
func checkPartition(cc *clusterClient, topic string, partition int32) error {
	ctx, cancel := context.WithTimeout(cc.signals, cc.conn.Timeout)
	defer cancel()
	details, err := cc.adm.ListTopicsWithInternal(ctx, topic)
	if err != nil {
		return err
	}
	if t := details[topic]; t.Err == nil && int(partition) >= len(t.Partitions) {
		return noPartition(topic, partition, len(t.Partitions))
	}
	return nil
}

func noPartition(topic string, partition int32, partitions int) error {
	return client.Failf(client.ExitNotFound, "topic %s has no partition %d, only 0 to %d", topic, partition, partitions-1)
}

// readAll reads the files, or standard input if there are none, and sends each record. It returns early when ctx
// ends, even while a read waits for a terminal.
func readAll(ctx context.Context, s *session, files []string, in recordtext.Input, send func(*kgo.Record)) error {
	if len(files) == 0 {
		files = []string{"-"}
	}
	for _, name := range files {
		if ctx.Err() != nil {
			break
		}
		src, in := s.cmd.InOrStdin(), in
		in.Name = "standard input"
		if name != "-" {
			f, err := os.Open(name)
			if err != nil {
				return client.Failf(client.ExitFailed, "%w", err)
			}
			defer f.Close()
			src, in.Name = f, name
		} else if onTerminal(src) {
			s.out.note("type one record per line; press Ctrl-D to end")
		}
		if err := readEach(ctx, recordtext.NewReader(src, in), send); err != nil {
			return err
		}
	}
	return nil
}

// readEach calls send for each record, until the input ends or ctx is done. In the latter case the
// reading goroutine stays blocked until the process exits, because a read from a terminal cannot be
// cancelled.
func readEach(ctx context.Context, r *recordtext.Reader, send func(*kgo.Record)) error {
	ended := make(chan error, 1)
	go func() {
		for ctx.Err() == nil {
			rec, err := r.Next()
			if err != nil {
				ended <- err
				return
			}
			send(rec)
		}
	}()
	select {
	case <-ctx.Done():
		return nil // the caller reports the failure or signal that ended ctx
	case err := <-ended:
		if errors.Is(err, io.EOF) {
			return nil
		}
		return client.Failf(client.ExitFailed, "%w", err)
	}
}

// onTerminal reports whether a reader or writer is a terminal.
func onTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
