package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"kserver/client"
	"kserver/client/connflags"
	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/process"
	"kserver/cmd/kbench/wire"
	"kserver/internal/properties"
)

// Bounds of the options. They catch mistakes and keep memory within a few gigabytes.
const (
	maxWorkers = 1024
	// maxConsumers is well above the 1,000 fetch sessions that a broker caches by default.
	maxConsumers = 2048
	// maxConnections is within the port range of one address and the usual file descriptor limits.
	maxConnections = 20_000
	maxPartitions  = 100_000
	maxRecordSize  = 64 << 20
	maxPipeline    = 1024
	maxBuffered    = 10_000_000
	// maxIdempotentPipeline is how many requests of one idempotent producer a broker keeps in order (KIP-98).
	maxIdempotentPipeline = 5
)

// commonOptions holds the options of every command that sends load to an endpoint.
type commonOptions struct {
	connflags.Flags
	outputs
	Workload
	flags       *pflag.FlagSet
	config      client.Config // from Flags
	via         wire.Via      // the same, for the load
	warnings    []string      // about the options, for the result
	startAt     timeFlag
	together    meeting
	awaitOthers func(context.Context, window) error // before a run, if it is a part of a larger one
	wantCluster string                              // its id, if another process has found it
	labels      map[string]string
	brokerPID   int
	brokerCPUs  []int
	limits      bool
	limitsDir   string
	limitsTime  time.Duration
	remote      remoteOptions
}

// registerConnection registers only the flags that connect needs.
func (o *commonOptions) registerConnection(f *pflag.FlagSet) {
	o.flags = f
	o.Register(f, os.Environ(), func() io.Writer { return os.Stderr })
	f.StringVar(&o.ClientID, "client-id", "kbench", "client id in every request")
}

func (o *commonOptions) register(f *pflag.FlagSet) {
	o.Topics, o.awaitOthers = 1, o.together.await
	o.registerConnection(f)
	o.outputs.register(f)
	o.remote.register(f)
	f.StringVarP(&o.Topic, "topic", "t", "kbench", "topic; created when it does not exist")
	f.BoolVar(&o.Temporary, "temporary-topic", false, "use a new topic, named --topic plus a random suffix, and delete it after the run")
	f.IntVarP(&o.Partitions, "partitions", "p", 1,
		"partitions of a new topic; if given, an existing one must have as many; 0 creates no topic")
	f.IntVar(&o.Replication, "replication-factor", -1, "replication factor when the topic is created, -1 for the broker's default")
	f.StringToStringVar(&o.TopicConfig, "topic-config", nil, "topic configuration, key=value; an existing topic must have the same value")
	f.StringVar(&o.Driver, "driver", "real", "client: real (franz-go) or raw (pre-encoded requests)")
	f.DurationVar(&o.WarmUp, "warm-up", 2*time.Second, "duration of unmeasured load at the start")
	f.DurationVarP(&o.Duration, "duration", "d", 10*time.Second, "duration of the measurement")
	f.Var(&o.startAt, "start-at", "begin the load at this time, so that kbench report can merge the results of several processes")
	f.Var(&o.together, "start-together", "begin the load when this many processes have left a file in the directory")
	f.Lookup("start-together").Hidden = true // only a comparison gives it
	f.StringToStringVar(&o.labels, "label", nil, "label of the result, key=value")
	f.IntVar(&o.brokerPID, "broker-pid", 0, "process id of a local broker, to report its CPU time and memory")
	f.IntSliceVar(&o.CPUs, "cpus", nil, "CPU numbers to pin kbench to during the run")
	f.BoolVar(&o.FinalSync, "final-sync", false,
		"with a local broker: sync all file systems after the run, and count that in the machine's CPU time")
	f.IntSliceVar(&o.brokerCPUs, "broker-cpus", nil, "CPU numbers to pin the broker (--broker-pid) to during the run")
	f.BoolVar(&o.limits, "limits", false, "measure the machine's limits first, and report results as percentages of them")
	f.BoolVar(&o.Verify, "verify", false, "stamp every record and verify that none is lost, duplicated, reordered or corrupted")
	f.StringVar(&o.Manifest, "manifest", "", "file that lists the acknowledged records: written by produce, read by consume --verify")
	registerLimits(f, &o.limitsDir, &o.limitsTime)
}

// registerWithoutRecords is register for a command that neither produces nor consumes.
func (o *commonOptions) registerWithoutRecords(f *pflag.FlagSet) {
	o.register(f)
	for _, name := range []string{"driver", "verify", "manifest", "start-at", "hosts"} {
		f.Lookup(name).Hidden = true
	}
}

// validateWithoutRecords is validate for such a command.
func (o *commonOptions) validateWithoutRecords(c *check) {
	o.validate(c)
	c.rule(!o.Verify && o.Manifest == "", "--verify and --manifest do not apply: this command sends no records")
	c.refuse(o.flags, "this command runs on one host", "hosts")
	c.refuse(o.flags, "only produce, consume and e2e can be merged", "start-at")
}

func registerLimits(f *pflag.FlagSet, dir *string, each *time.Duration) {
	f.StringVar(dir, "limits-dir", ".", "directory on the broker's disk for measuring the limits; the test files are removed")
	f.DurationVar(each, "limits-time", 500*time.Millisecond, "duration of each measurement of a machine limit")
}

// produceOptions holds the producer options. build completes them from the flags that need parsing.
type produceOptions struct {
	load.ProduceOptions
	acks, codec, idempotence string
	rate                     rateFlag
}

func (o *produceOptions) register(f *pflag.FlagSet, common *commonOptions, linger time.Duration, batch int) {
	common.Values.Size, o.BatchBytes = 1024, batch
	f.IntVar(&common.Topics, "topics", 1, "number of topics, named --topic and a number; each has its own producers and consumers")
	f.BoolVar(&common.Values.Events, "events", false, "send generated JSON log events instead of random bytes")
	f.StringVar(&common.Values.File, "payload-file", "", "send the lines of this file instead of random bytes, one record per line")
	f.VarP(&common.Values.Size, "record-size", "s", "size of a record value")
	f.Var((*bytesFlag)(&o.BatchBytes), "batch-size", "size of a record batch before compression; 0 is one record")
	f.IntVar(&o.BatchRecords, "batch-records", 0, "raw driver: records per batch; overrides --batch-size unless 0")
	f.StringVar(&o.acks, "acks", "all", "acknowledgement: all, 1 or 0")
	f.StringVar(&o.codec, "codec", "none", "compression: none, gzip, snappy, lz4, zstd")
	f.StringVar(&o.idempotence, "idempotence", "auto", "idempotent producers: true, false or auto (true for the real driver with acks=all)")
	f.IntVar(&o.Producers, "producers", 1, "number of producers")
	f.IntVar(&o.Connections, "connections", 1, "raw driver: connections per producer, used round-robin")
	f.VarP(&o.rate, "rate", "r", "total rate of all producers, on a fixed schedule: 5000 records per second, or 10MB/s; 0 is no limit")
	f.IntVar(&o.Keys, "keys", 0, "real driver: number of distinct keys, which choose the partitions; 0 sends no keys")
	f.StringVar((*string)(&o.KeyDistribution), "key-distribution", string(load.KeysUniform),
		"how often each key occurs: uniform, round-robin, or zipf (skewed: the first of 10,000 keys gets 15 %)")
	f.IntVar(&o.InFlight, "in-flight", 0,
		"closed loop: maximum unacknowledged records (real) or batches (raw) per producer; 0 is an open loop")
	f.IntVar(&o.Pipeline, "pipeline", maxIdempotentPipeline, "requests in flight per connection (ignored by the real driver with idempotence)")
	f.DurationVar(&o.Linger, "linger", linger, "how long the real driver waits for a batch to fill")
	f.IntVar(&o.Buffered, "buffered", 10_000, "records that the real driver buffers before it blocks")
	f.DurationVar(&o.Drain, "drain", 10*time.Second, "how long to wait for outstanding responses at the end")
	f.Float64Var(&common.Values.Random, "random", 1, "fraction of incompressible bytes in a record, 0 to 1")
	f.BoolVar(&o.RoundRobin, "round-robin", false, "real driver: switch partitions after every record instead of every batch")
}

// consumeOptions holds the consumer options.
type consumeOptions struct {
	consumers    int
	minBytes     bytesFlag
	maxBytes     bytesFlag
	partitionMax bytesFlag
	maxWait      time.Duration
}

// defaultConsumer returns the options of one consumer with the defaults of Kafka's own.
func defaultConsumer() *consumeOptions {
	return &consumeOptions{consumers: 1, minBytes: 1, maxBytes: 50 << 20, partitionMax: 1 << 20, maxWait: 500 * time.Millisecond}
}

func (o *consumeOptions) register(f *pflag.FlagSet) {
	*o = *defaultConsumer()
	f.IntVar(&o.consumers, "consumers", o.consumers, "number of consumers; partitions are divided among them")
	f.Var(&o.minBytes, "fetch-min-bytes", "minimum bytes of a fetch response")
	f.Var(&o.maxBytes, "fetch-max-bytes", "maximum bytes of a fetch response")
	f.Var(&o.partitionMax, "partition-max-bytes", "maximum bytes per partition in a fetch response")
	f.DurationVar(&o.maxWait, "fetch-max-wait", o.maxWait, "how long the broker waits for fetch-min-bytes")
}

// check collects validation errors.
type check []string

func (c *check) rule(ok bool, format string, args ...any) {
	if !ok {
		*c = append(*c, fmt.Sprintf(format, args...))
	}
}

func (c check) err() error {
	if len(c) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s", errUsage, strings.Join(c, "; "))
}

// validateConnection checks the connection flags, and loads their files.
func (o *commonOptions) validateConnection(c *check) {
	var err error
	o.config, err = o.Config()
	c.rule(err == nil, "%v", err)
	c.rule(o.Conflict() == nil, "%v", o.Conflict())
	o.via = wire.Via{Connect: o.config.Dial, Login: o.config.SASL}
}

// parseConnection returns the options of a command line, which need only say how to connect.
func parseConnection(args []string) (*commonOptions, error) {
	o, f := new(commonOptions), pflag.NewFlagSet("", pflag.ContinueOnError)
	f.ParseErrorsAllowlist.UnknownFlags = true // those of the load
	o.register(f)
	var c check
	err := f.Parse(args)
	c.rule(err == nil, "%v", err)
	o.validateConnection(&c)
	return o, c.err()
}

// clientSettings maps the keys of Kafka's clients that change a result to kbench's flags.
var clientSettings = map[string]string{
	"acks": "acks", "linger.ms": "linger", "batch.size": "batch-size", "compression.type": "codec", "enable.idempotence": "idempotence",
	"client.id": "client-id", "max.in.flight.requests.per.connection": "pipeline", "fetch.min.bytes": "fetch-min-bytes",
	"fetch.max.bytes": "fetch-max-bytes", "fetch.max.wait.ms": "fetch-max-wait", "max.partition.fetch.bytes": "partition-max-bytes",
}

// warnOfClientSettings names the settings in the file of --command-config that its user may expect to apply.
func (o *commonOptions) warnOfClientSettings() {
	file := o.flags.Lookup("command-config").Value.String()
	text, _ := os.ReadFile(file) // validateConnection reports a bad file
	entries, _ := properties.Parse(file, string(text))
	for _, e := range entries {
		if flag := clientSettings[e.Key]; o.flags.Lookup(flag) != nil {
			o.warnings = append(o.warnings, fmt.Sprintf("%s not applied: --command-config only says how to connect; use --%s", e.Key, flag))
		}
	}
}

// temporaryByDefault makes the topic temporary, unless the user has said which one to use.
func (o *commonOptions) temporaryByDefault() {
	o.Temporary = o.Temporary || !o.flags.Changed("topic") && !o.flags.Changed("temporary-topic")
}

// validate checks the options, loads the connection settings, and names a temporary topic.
func (o *commonOptions) validate(c *check) {
	o.validateConnection(c)
	o.outputs.validate(c)
	o.remote.validate(c, o.flags)
	o.warnOfClientSettings()
	c.rule(o.Topics >= 1 && o.Topics <= maxWorkers, "--topics must be 1 to %d", maxWorkers)
	c.rule(o.Topics == 1 || !o.Verify && o.Manifest == "", "--verify and --manifest need a single topic")
	c.rule(o.startAt.IsZero() || time.Until(o.startAt.Time) > 0, "--start-at %v has passed", &o.startAt)
	c.rule(time.Until(o.startAt.Time) < unlimited, "--start-at must be within a day")
	o.GroupPrefix, o.ExactPartitions, o.ExactConsumers = o.ClientID, o.flags.Changed("partitions"), o.flags.Changed("consumers")
	c.rule(o.Topic != "", "--topic is empty")
	if o.Temporary {
		c.rule(o.Partitions != 0 && o.Manifest == "", "--temporary-topic cannot be combined with --partitions 0 or --manifest")
		o.Topic = fmt.Sprintf("%s-%016x", o.Topic, newRun())
	}
	c.rule(o.Partitions >= 0 && o.Partitions <= maxPartitions/max(o.Topics, 1), "--partitions must be 0 to %d in all", maxPartitions)
	c.rule(o.Replication == -1 || o.Replication >= 1 && o.Replication <= 1<<15-1, "--replication-factor must be -1 or positive")
	c.rule(o.Driver == "real" || o.Driver == "raw", "--driver must be real or raw")
	c.rule(o.WarmUp >= 0, "--warm-up must not be negative")
	c.rule(o.Duration > 0, "--duration must be positive")
	c.rule(o.limitsTime > 0, "--limits-time must be positive")
	c.rule(o.brokerPID >= 0, "--broker-pid must be positive")
	c.rule(len(o.brokerCPUs) == 0 || o.brokerPID > 0, "--broker-cpus needs --broker-pid")
	for _, n := range append(o.CPUs[:len(o.CPUs):len(o.CPUs)], o.brokerCPUs...) {
		c.rule(n >= 0 && n <= process.MaxCPU, "--cpus and --broker-cpus must be 0 to %d", process.MaxCPU)
	}
}

// build validates the options, and makes them the producers of the workload. If stamp is set, records must carry stamps.
func (o *produceOptions) build(c *check, common *commonOptions, stamp bool) {
	acks, ok := load.Acks[o.acks]
	c.rule(ok, "--acks must be all, 1 or 0")
	codec, err := wire.ParseCodec(o.codec)
	c.rule(err == nil, "--codec: %v", err)
	idempotent := o.idempotence == "true" || o.idempotence == "auto" && acks == -1 && !common.raw()
	c.rule(o.idempotence == "true" || o.idempotence == "false" || o.idempotence == "auto", "--idempotence must be true, false or auto")
	c.rule(!idempotent || acks == -1, "--idempotence needs --acks all")
	c.rule(!idempotent || o.Pipeline <= maxIdempotentPipeline && (!common.raw() || o.InFlight <= maxIdempotentPipeline),
		"an idempotent producer may have at most %d requests in flight", maxIdempotentPipeline)
	c.rule(o.Producers >= 1 && o.Producers <= maxWorkers/max(common.Topics, 1), "--producers must be 1 to %d in all", maxWorkers)
	c.rule(o.Connections >= 1 && o.Producers*o.Connections*common.Topics <= maxConnections,
		"--connections must be 1 to %d for all producers together", maxConnections)
	c.rule(o.Connections <= 1 || common.raw() && !idempotent && !stamp,
		"--connections needs --driver raw, and cannot be combined with --idempotence or --verify because it reorders batches")
	c.rule(!stamp || !common.raw() || codec == wire.CodecNone, "the raw driver can stamp records only with --codec none")
	c.rule(!common.Verify || acks != 0, "--verify needs acknowledgements: --acks 1 or all")
	c.rule(o.BatchBytes <= maxRecordSize, "--batch-size must be at most %d", maxRecordSize)
	c.rule(o.BatchRecords == 0 || common.raw(), "--batch-records needs --driver raw")
	c.rule(o.rate.PerSecond >= 0, "--rate must not be negative")
	distribution := o.KeyDistribution
	c.rule(distribution == load.KeysUniform || distribution == load.KeysZipf || distribution == load.KeysRoundRobin,
		"--key-distribution must be uniform, zipf or round-robin")
	c.rule(o.Keys > 0 || o.Keys == 0 && !common.flags.Changed("key-distribution"), "--key-distribution needs --keys, which must be positive")
	c.rule(o.Keys == 0 || !common.raw() && !o.RoundRobin, "--keys needs --driver real, and cannot be combined with --round-robin")
	c.rule(o.TransactionRecords >= 0 && o.TransactionRecords <= maxBuffered, "--transaction-records must be 0 to %d", maxBuffered)
	c.rule(o.TransactionRecords == 0 || !common.raw() && idempotent, "--transaction-records needs --driver real and idempotent producers")
	c.rule(o.TransactionRecords == 0 || o.InFlight == 0, "--transaction-records cannot be combined with --in-flight")
	c.rule(o.InFlight >= 0 && o.InFlight <= maxBuffered, "--in-flight must be 0 to %d", maxBuffered)
	c.rule(o.Pipeline >= 1 && o.Pipeline <= maxPipeline, "--pipeline must be 1 to %d", maxPipeline)
	c.rule(o.Buffered >= 1 && o.Buffered <= maxBuffered, "--buffered must be 1 to %d", maxBuffered)
	c.rule(o.Drain >= 0 && o.Linger >= 0, "--drain and --linger must not be negative")
	payload := common.payload(c, stamp)
	c.rule(o.BatchRecords >= 0 && (payload == nil || o.BatchRecords <= maxRecordSize/max(1, payload.Size)),
		"a batch of --batch-records may have at most %d bytes", maxRecordSize)
	if len(*c) > 0 {
		return
	}
	o.Acks, o.Codec, o.Idempotent, o.RecordSize = acks, codec, idempotent, payload.Size
	o.Rate = o.rate.Records(float64(o.RecordSize))
	common.Produce, common.ExtendDrain = o.ProduceOptions, !common.flags.Changed("drain")
	common.warnOfIgnoredFlags()
}

func (o *consumeOptions) build(c *check) load.ConsumeOptions {
	c.rule(o.consumers >= 1 && o.consumers <= maxConsumers, "--consumers must be 1 to %d", maxConsumers)
	c.rule(o.maxWait >= 0 && o.maxWait <= time.Hour, "--fetch-max-wait must be 0 to 1h")
	c.rule(o.maxBytes > 0 && o.partitionMax > 0, "--fetch-max-bytes and --partition-max-bytes must be positive")
	c.rule(o.maxBytes <= 1<<30, "--fetch-max-bytes must be at most 1 GiB")
	return load.ConsumeOptions{
		Consumers: o.consumers, AtEnd: load.AtEndStop,
		MinBytes: int32(o.minBytes), MaxBytes: int32(o.maxBytes), PartitionMaxBytes: int32(o.partitionMax),
		MaxWaitMs: int32(o.maxWait / time.Millisecond), Pipeline: 1,
	}
}
