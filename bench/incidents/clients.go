package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/internal/testkit"
)

const (
	java       = "Java"
	librdkafka = "librdkafka"
	franz      = "franz-go"

	clientID     = "measured"
	clientScript = "bench/incidents/clients/run.sh"
)

var clientNames = []string{java, librdkafka, franz}

// The settings of --tuned, for producers and consumers alike.
var (
	tunedSettings = map[string][]string{
		java:       {"request.timeout.ms=3000", "socket.connection.setup.timeout.ms=1000"},
		librdkafka: {"socket.timeout.ms=3000", "socket.connection.setup.timeout.ms=1000"},
	}
	tunedFranz = []kgo.Opt{
		kgo.RequestTimeoutOverhead(time.Second), kgo.ProduceRequestTimeout(2 * time.Second), kgo.FetchMaxWait(500 * time.Millisecond),
		kgo.DialTimeout(time.Second), kgo.MetadataMinAge(500 * time.Millisecond),
	}
)

// sender gives a record to one of a client library's producers. It is safe for concurrent use.
type sender func(producer role, partition int32, key int, value string)

func (r *run) bootstrap() (addrs []string) {
	for _, n := range r.nodes[:brokers] {
		addrs = append(addrs, n.Addr())
	}
	return addrs
}

// report enters an acknowledged or consumed record in the ledger, unless the traffic has stopped: the read-back may have begun.
func (r *run) report(client string, role role, key string) {
	if r.traffic.Err() != nil {
		return
	}
	if n, err := strconv.Atoi(key); r.ok(err) {
		r.ok(r.ledger.report(client, role, n, time.Now()))
	}
}

// startProgram starts a client of the directory clients. It reads a line "ROLE PARTITION KEY VALUE" for each record to produce, and
// writes a line "ROLE KEY" for each record that is acknowledged or consumed.
func (r *run) startProgram(name string) sender {
	cmd := exec.Command(clientScript, name, topic, strconv.Itoa(steadyPartitions),
		"client.id="+clientID, "bootstrap.servers="+strings.Join(r.bootstrap(), ","))
	if r.Tuned {
		cmd.Args = append(cmd.Args, tunedSettings[name]...)
	}
	logFile, err := os.Create(filepath.Join(r.dir, name+".log"))
	if !r.ok(err) {
		return nil
	}
	defer logFile.Close()
	cmd.Stderr = logFile
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if !r.ok(inErr) || !r.ok(outErr) {
		return nil
	}
	p, err := testkit.Start(cmd)
	if !r.ok(err) {
		return nil
	}
	context.AfterFunc(r.traffic, func() { r.ok(p.Kill()) })
	go r.watch(r.traffic, name, p)
	go func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			who, key, _ := strings.Cut(lines.Text(), " ")
			r.report(name, role(who), key)
		}
	}()
	return func(producer role, partition int32, key int, value string) {
		_, _ = fmt.Fprintln(in, producer, partition, key, value) // it fails only after an exit, which watch reports
	}
}

// startFranz starts the producers and the consumer of franz-go.
func (r *run) startFranz() sender {
	var settings []kgo.Opt
	if r.Tuned {
		settings = tunedFranz
	}
	clients := map[role]*kgo.Client{
		acksAll:  r.newFranz(r.traffic, settings),
		acksOne:  r.newFranz(r.traffic, settings, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()),
		consumer: r.newFranz(r.traffic, settings, consumeFirst(steadyPartitions)),
	}
	go func() {
		for r.traffic.Err() == nil {
			clients[consumer].PollFetches(r.traffic).EachRecord(func(rec *kgo.Record) { r.report(franz, consumer, string(rec.Key)) })
		}
	}()
	return func(producer role, partition int32, key int, value string) {
		clients[producer].Produce(r.traffic, newRecord(partition, key, value), func(rec *kgo.Record, err error) {
			if err == nil {
				r.report(franz, producer, string(rec.Key))
			}
		})
	}
}

// newFranz returns a client that is closed when ctx ends.
func (r *run) newFranz(ctx context.Context, settings []kgo.Opt, more ...kgo.Opt) *kgo.Client {
	base := []kgo.Opt{kgo.SeedBrokers(r.bootstrap()...), kgo.ClientID(clientID), kgo.RecordPartitioner(kgo.ManualPartitioner())}
	client, err := kgo.NewClient(slices.Concat(base, settings, more)...)
	if err != nil {
		panic(err) // the options are constant
	}
	context.AfterFunc(ctx, client.Close)
	return client
}

func consumeFirst(partitions int32) kgo.Opt {
	offsets := map[int32]kgo.Offset{}
	for p := range partitions {
		offsets[p] = kgo.NewOffset().AtStart()
	}
	return kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: offsets})
}

func newRecord(partition int32, key int, value string) *kgo.Record {
	return &kgo.Record{Topic: topic, Partition: partition, Key: []byte(strconv.Itoa(key)), Value: []byte(value)}
}
