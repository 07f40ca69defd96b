//go:build e2e

package main

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/internal/latency"
	"kserver/cmd/kbench/internal/report"
	"kserver/internal/testkit"
)

const shopRate, shopConsumed = 200, 280

// startForReplay starts a broker whose internal topics are quick to create.
func startForReplay(t *testing.T, settings ...string) (address string) {
	t.Helper()
	return startKserver(t, append(settings, "offsets.topic.num.partitions", "1", "transaction.state.log.num.partitions", "1",
		"log.write.caching", "true")...)
}

// wantShop checks a run of shop. The schedule decides how many records are generated, and the speed of the machine does not.
func wantShop(t *testing.T, r *report.Result, scale float64) {
	t.Helper()
	near := func(got, want, slack float64) bool { return math.Abs(got-want) <= slack }
	if !near(r.Produce.TargetRate, scale*shopRate, 0.5) || !near(r.Consume.TargetRate, scale*shopConsumed, 0.5) {
		t.Errorf("the rates are %v and %v at a scale of %v", r.Produce.TargetRate, r.Consume.TargetRate, scale)
	}
	if r.Endpoint.Topics != 7 || r.Endpoint.Partitions != 4 || len(r.Replay) != 3 || r.EndToEnd.Count == 0 {
		t.Errorf("%+v, %d arrivals, %+v", r.Endpoint, r.EndToEnd.Count, r.Replay)
	}
	// Each producer may be one request of two records off. A search may add producers.
	generated, slack := int64(0), 4.0
	if r.Capacity != nil {
		slack = 2 * float64(r.Capacity.Producers)
	}
	for _, line := range r.Replay {
		want := scale * map[string]float64{"orders": 120, "payments": 40, "similar": 40}[line.Name]
		if !near(line.File.Rate, want, 0.5) || !near(float64(line.Generated), want*r.MeasuredSeconds, slack) {
			t.Errorf("%+v in %v s, want %v records a second", line, r.MeasuredSeconds, want)
		}
		generated += line.Generated
	}
	if r.Produce.Latency.Count != generated {
		t.Errorf("%d latencies of %d records", r.Produce.Latency.Count, generated)
	}
}

func TestRunRecordedTraffic(t *testing.T) {
	t.Parallel()
	address, file := startForReplay(t), writeScenario(t, "shop", shop)
	wantShop(t, measured(t, "run", file, "-b", address, "--warm-up", "0s", "-d", "1s"), 1)
	wantShop(t, measured(t, "run", file, "-b", address, "--warm-up", "0s", "-d", "1s", "--scale", "0.5"), 0.5)
	wantNoTopics(t, address)
	wantNoGroups(t, address)
}

func wantNoGroups(t *testing.T, address string) {
	t.Helper()
	if groups, err := adminOf(t, address).ListGroups(t.Context()); err != nil || len(groups) > 0 {
		t.Errorf("groups %q are left, %v", groups.Groups(), err)
	}
}

// Neither the limit in the file nor the broker's default may fail a batch.
func TestReplayTopicsAcceptItsBatches(t *testing.T) {
	t.Parallel()
	file := writeScenario(t, "limits", `title t
topics tiny max.message.bytes=700
producers rate=2000 size=100 batch=20
topics compressed max.message.bytes=20000
producers rate=1000 size=1000 batch=100 codec=zstd ratio=17.8
topics large
producers rate=100 size=100000 batch=20
`+runLoad)
	r := measured(t, "run", file, "-b", startForReplay(t, "message.max.bytes", "1000"), "--warm-up", "0s", "-d", "500ms")
	if len(r.Replay) != 3 || r.Produce.Failed > 0 {
		t.Errorf("%+v, %+v", r.Replay, r.Produce)
	}
}

// An open transaction would block the consumers in all later steps of a search.
func TestOverloadLeavesNoOpenTransaction(t *testing.T) {
	t.Parallel()
	endless := strings.Replace(shop, "rate=40 size=200 transaction=5", "rate=1e9 size=1 transaction=1e9", 1)
	address, file := startForReplay(t), writeScenario(t, "shop", endless)
	if out, err := execute(t, "run", file, "-b", address, "--warm-up", "0s", "-d", "500ms", "--drain", "1ms"); exitCode(err) != exitFailed {
		t.Errorf("%v\n%s", err, out)
	}
	if open, err := adminOf(t, address).ListTransactions(t.Context(), nil, []string{"Ongoing"}); err != nil || len(open) > 0 {
		t.Errorf("transactions %q are open, %v", open.TransactionalIDs(), err)
	}
}

// searchOfShop are the flags of a short search from half the recorded traffic to twice that traffic.
var searchOfShop = strings.Fields("--scale 0.5 --max-rate 400 --p99 1m --precision 100 --step 500ms -d 1s --warm-up 500ms")

func wantSearchOfShop(t *testing.T, r *report.Result, page string) {
	t.Helper()
	c := r.Capacity
	if c.Steps[0].Rate != shopRate/2 || c.Times == 0 || c.Times != c.RecordsPerSecond/shopRate {
		t.Errorf("%+v, first step %+v", c, c.Steps[0])
	}
	scale := cmp.Or(c.Asked, c.RecordsPerSecond) / shopRate
	if want := fmt.Sprintf("--scale %.3g", scale); !strings.HasPrefix(c.Confirm, "kbench run ") || !strings.Contains(c.Confirm, want) {
		t.Errorf("%q lacks %q", c.Confirm, want)
	}
	wantShop(t, r, scale)
	wantFile(t, page, "times the recorded traffic", `alt="Latency against rate"`, `alt="Latency by percentile"`, `alt="Throughput"`)
}

func TestCapacityOfRecordedTraffic(t *testing.T) {
	t.Parallel()
	address, page := startForReplay(t), filepath.Join(t.TempDir(), "page.html")
	args := []string{writeScenario(t, "shop", shop), "-b", address, "--report", page}
	r := searched(t, append(args, searchOfShop...)...)
	wantSearchOfShop(t, r, page)
	if r.Capacity.Times != 2 {
		t.Errorf("%v times the traffic, want the highest rate", r.Capacity.Times)
	}
	wantNoTopics(t, address)
}

// limitedProducers is a runner for shop, in which each producer sends at most 60 records a second, and only 8 do.
type limitedProducers struct{}

func (limitedProducers) ready() outcome { return outcome{Result: new(report.Result), Cores: 1} }

func (limitedProducers) run(w Workload) outcome {
	asked := w.Scale * shopRate * w.Duration.Seconds()
	flow := &report.Flow{Records: int64(min(asked, 60*4*min(w.ScaleProducers, 2)*w.Duration.Seconds()))}
	flow.Latency = latency.Summary{Count: int64(asked), Samples: int64(asked)}
	return outcome{Result: &report.Result{Produce: flow, MeasuredSeconds: 1}}
}

func acknowledged() *report.Flow { return &report.Flow{Records: 1, Latency: latency.Summary{Count: 1}} }

func (limitedProducers) close() {}

// searchWith runs a search of shop with a runner of the test.
func searchWith(t *testing.T, runner runner, flags ...string) (*report.Result, error) {
	t.Helper()
	o, cmd := &capacityOptions{held: held}, new(cobra.Command)
	o.register(cmd.Flags())
	cmd.SetContext(t.Context())
	cmd.SetErr(io.Discard)
	err := cmd.ParseFlags(append(flags, "-b", startForReplay(t), "--warm-up", "0s", "-d", "500ms"))
	err = cmp.Or(err, o.useScenario(writeScenario(t, "shop", shop)))
	var c check
	if o.validate(&c); err != nil || c.err() != nil {
		t.Fatal(err, c.err())
	}
	return o.find(cmd, runner, givenFlags(cmd.Flags()))
}

// rareBatches is a runner that sustains any rate, but in whose steps only a share of the file's records is due.
type rareBatches struct {
	limitedProducers
	share float64
	batch int64 // records, if any are acknowledged
}

func (r rareBatches) run(w Workload) outcome {
	n := int64(r.share * w.Scale * shopRate)
	line := report.Replayed{File: report.Shape{Rate: w.Scale * shopRate, Size: 100}, Generated: n, ValueBytes: 100 * n}
	if r.batch > 0 {
		line.File.Batch, line.File.Ratio, line.Records, line.Batches, line.Plain, line.Packed = 1, 1, n, n/r.batch, n, n
	}
	return outcome{Result: &report.Result{Produce: acknowledged(), MeasuredSeconds: 1, Replay: []report.Replayed{line}}}
}

func TestCapacityHasNoFactorForOtherBatches(t *testing.T) {
	t.Parallel()
	_, err := searchWith(t, rareBatches{share: 1, batch: 2}, "--max-rate", "400")
	if !strings.Contains(fmt.Sprint(err), "200 % of the file's") {
		t.Error(err)
	}
}

func TestCapacityClaimsOnlyWhatWasSent(t *testing.T) {
	t.Parallel()
	for share, want := range map[float64]string{
		0.25: "25 % of the file's traffic was due", 0.9: "sustained 1.8 times", 0.99: "sustained 2.0 times", 1.1: "sustained 2.0 times",
		3: "300 % of the file's traffic was due",
	} {
		r, err := searchWith(t, rareBatches{share: share}, "--max-rate", "400")
		got := fmt.Sprint(err)
		if err == nil {
			got = r.Capacity.Sentence()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%v of the records: %s", share, got)
		}
	}
}

func TestConfirmationHasTheAddedProducers(t *testing.T) {
	t.Parallel()
	search, err := searchWith(t, limitedProducers{})
	if err != nil || search.Capacity.Producers != 8 {
		t.Fatalf("%+v, %v", search, err)
	}
	out, err := asProcess(t, search.Capacity.Confirm).Output()
	if err != nil || !strings.Contains(string(out), "8 producer(s)") {
		t.Errorf("%s: %v\n%s", search.Capacity.Confirm, err, out)
	}
}

func TestCompareRecordedTraffic(t *testing.T) {
	a, b, ssh := startForReplay(t), startForReplay(t), newFakeSSH(t)
	t.Setenv(asKbench, "1")
	file := writeScenario(t, "shop", shop)
	short := strings.Fields("--scale 0.5 --rounds 1 --max-warm-up 0 -d 500ms --prime 500ms --warm-up 0s --limits=false --max-others 0")
	onHosts := append(ssh.flags("one,two"), fmt.Sprintf("a=%s,%d@broker", a, os.Getpid()), "b="+b)
	for workload, args := range map[string][]string{
		"load: recorded traffic: 4 producer(s) send 100 records": {"a=" + a, "b=" + b},
		"load: in the first process, recorded traffic":           onHosts,
	} {
		dir := t.TempDir()
		out, err := execute(t, slices.Concat([]string{"compare", file, "--out", dir}, args, short)...)
		if err != nil {
			t.Fatalf("%q: %v\n%s", args, err, out)
		}
		for _, want := range []string{
			"a against b", workload, "generated, of the file's traffic: rate", ", commits ", "Verdicts", "shop: Not seen: acks.",
		} {
			if !strings.Contains(out, want) {
				t.Errorf("%q: the output lacks %q:\n%s", args, want, out)
			}
		}
		if strings.Contains(out, "broker CPU") != strings.HasPrefix(args[0], "--hosts") {
			t.Errorf("%q: only the remote broker has a CPU time:\n%s", args, out)
		}
		wantFile(t, filepath.Join(dir, "summary.md"), "produce p99")
		wantNoTopics(t, a)
		wantNoTopics(t, b)
	}
	ssh.wantNoProcess("one", "two", "broker")
}

// neverDue is a line of producers that send nothing.
const neverDue = "producers rate=1e-300 size=100\n"

const runLoad = "temporary\nrun load e2e\nshow produce.p99\n"

func TestNothingDue(t *testing.T) {
	t.Parallel()
	common := []string{"-b", startForReplay(t), "--warm-up", "0s", "-d", "500ms"}
	onHosts := slices.Concat(common, newFakeSSH(t).flags("one,two"))
	search := strings.Fields("--max-rate 200 --p99 1m --precision 100")

	oneQuiet := writeScenario(t, "one", "title t\ntopics hot groups=1\nproducers rate=200 size=100\ntopics quiet\n"+neverDue+runLoad)
	if r := measured(t, append([]string{"run", oneQuiet}, onHosts...)...); r.Produce.Latency.Count == 0 {
		t.Errorf("%+v", r.Produce)
	}
	if c := measured(t, slices.Concat([]string{"capacity", oneQuiet}, onHosts, search)...).Capacity; c.Times == 0 {
		t.Error(c.Sentence())
	}

	allQuiet := writeScenario(t, "all", "title t\ntopics t count=2\n"+neverDue+runLoad)
	for _, where := range [][]string{common, onHosts} {
		wantNoFigure(t, "^no record was due", append([]string{"run", allQuiet}, where...)...)
		wantNoFigure(t, "^no record was due", slices.Concat([]string{"capacity", allQuiet}, where, search)...)
	}
}

// The delay is longer than the time between two requests of a producer, and than that between two of its commits.
func TestASlowBrokerGetsTheSameRequests(t *testing.T) {
	t.Parallel()
	file := writeScenario(t, "same", `title t
topics single partitions=3
producers rate=100 size=100:90,1KiB:10
topics a partitions=2 groups=g:2
producers name=p rate=60 size=100 batch=2 request=2 transaction=8
topics b partitions=3 groups=g:2
producers name=p rate=20 size=100 request=2 transaction=8 codec=lz4 ratio=1.2
`+runLoad)
	var lines [2][]report.Replayed
	var counts [2][2]int
	for i, delay := range []time.Duration{0, 30 * time.Millisecond} {
		f := startFront(t)
		f.delay.Store(int64(delay))
		if delay > 0 { // this broker also has the older protocol of transactions
			f.useOlderTransactions(t)
		}
		r := measured(t, "run", file, "-b", f.address, "--warm-up", "0s", "-d", "1s", "--drain", "5m", "--timeout", "2m")
		f.mu.Lock()
		lines[i], counts[i] = r.Replay, [2]int{f.requests[kmsg.Produce], f.requests[kmsg.EndTxn]}
		f.mu.Unlock()
		for j := range r.Replay {
			r.Replay[j].Packed, r.Replay[j].Commits = 0, math.Round(r.Replay[j].Commits*100) // the times in the values differ
		}
		shared := strings.Contains(r.Workload, "2 producer(s)") && strings.Contains(r.Workload, "1 group(s)")
		if single := r.Replay[0]; single.Batches != 100 || !shared {
			t.Errorf("%+v, %s", single, r.Workload)
		}
	}
	// A request that a busy coordinator refuses is repeated, so there may be more.
	const requests, commits = 100 + 25, 10
	for _, n := range counts {
		if !slices.Equal(lines[0], lines[1]) || n[0] < requests || n[1] < commits || n[1] > commits+1 {
			t.Errorf("requests and commits %v of\n%+v and\n%+v", counts, lines[0], lines[1])
		}
	}
}

func TestReplayOfBurstsAndASlowGroup(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "B.SCENARIO")
	text := "title t\nabout Not seen: acks.\ntopics t bursts=10:10,0:90 period=20 segment.bytes=524288 groups=1,1@1\n" +
		"producers rate=10 size=100\n"
	if err := os.WriteFile(file, []byte(text+runLoad), 0o600); err != nil {
		t.Fatal(err)
	}
	r := measured(t, "run", file, "-b", startForReplay(t), "--warm-up", "0s", "-d", "1s")
	if r.Replay[0].Records != 100 || r.EndToEnd.Count != 100 || r.Consume.Records > 101 {
		t.Errorf("%+v, %d arrivals, %d records consumed", r.Replay, r.EndToEnd.Count, r.Consume.Records)
	}
	for _, want := range []string{"Not seen: acks.", "larger segments", report.UnlikeTheFile} {
		if !strings.Contains(strings.Join(r.Warnings, "\n"), want) {
			t.Errorf("%q lacks %q", r.Warnings, want)
		}
	}
}

func (f *front) useOlderTransactions(t *testing.T) {
	older := kmsg.UpdateFeaturesRequest{TimeoutMillis: 60_000, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: "transaction.version", MaxVersionLevel: 1, UpgradeType: 2},
	}}
	if resp, err := older.RequestWith(t.Context(), f.client(t)); err != nil || resp.ErrorCode != 0 {
		t.Fatal(resp, err)
	}
	eventually(t, "the broker has the older protocol", func() bool {
		var e report.Endpoint
		return (&connection{client: f.client(t), admin: adminOf(t, f.address)}).describe(t.Context(), &e) == nil &&
			e.Features["transaction.version"] == 1
	})
}

// replayed runs these lines of traffic for a second, and checks that their 100 records are acknowledged.
func (f *front) replayed(t *testing.T, lines string, onProduce func(n int) fate) *report.Result {
	t.Helper()
	f.mu.Lock()
	f.onProduce = onProduce
	f.mu.Unlock()
	file := writeScenario(t, "t", "title t\n"+lines+"\n"+runLoad)
	r := measured(t, "run", file, "-b", f.address, "--warm-up", "0s", "-d", "1s", "--drain", "2m", "--timeout", "2m")
	if r.Replay[0].Records != 100 || r.Replay[0].Batches != 100 {
		t.Errorf("%+v", r.Replay)
	}
	return r
}

// Every request has a new partition. The broker responds to the tenth only when it has got the thirtieth.
func TestTransactionsDoNotWaitForEachPartition(t *testing.T) {
	t.Parallel()
	for _, older := range []bool{false, true} {
		f := startFront(t)
		if older {
			f.useOlderTransactions(t)
			f.addDelay.Store(int64(300 * time.Millisecond))
		}
		f.replayed(t, "topics t partitions=100\nproducers rate=100 size=100 transaction=100", func(n int) fate {
			if n >= 9 && n < 29 {
				return withheld
			}
			return passed
		})
		f.mu.Lock()
		if n := f.requests[kmsg.AddPartitionsToTxn]; n > 50 || (n > 0) != older {
			t.Errorf("%d requests have added the partitions", n)
		}
		f.mu.Unlock()
	}
}

// Eight responses in a row are lost, which are more than a broker remembers of a producer.
func TestReplayReconnects(t *testing.T) {
	t.Parallel()
	for _, guarantee := range []string{"acks=1", "idempotent=true", "transaction=100"} {
		r := startFront(t).replayed(t, "topics t groups=1\nproducers rate=100 size=100 "+guarantee, func(n int) fate {
			if n >= 1 && n < 8 {
				return withheld
			} else if n == 8 || n == 50 {
				return lost
			}
			return passed
		})
		if guarantee == "idempotent=true" && r.EndToEnd.Count != 100 || !strings.Contains(fmt.Sprint(r.Warnings), "batches sent again") {
			t.Errorf("%s: %d arrivals, %q", guarantee, r.EndToEnd.Count, r.Warnings)
		}
	}
}

func TestReplayFollowsALeader(t *testing.T) {
	t.Parallel()
	layout, ctx := testkit.NewLayout(t, testkit.Combined, testkit.Broker), t.Context()
	single := []string{"offsets.topic.replication.factor", "1", "balancer.enable", "false"}
	f := startFront(t, layout.Settings(1, single...)...)
	other := adminOf(t, startForReplay(t, layout.Settings(2, single...)...))
	eventually(t, "there are two brokers", func() bool {
		md, err := adminOf(t, f.address).BrokerMetadata(ctx)
		return err == nil && len(md.Brokers) == 2
	})
	r := f.replayed(t, "topics t partitions=2 replicas=2 groups=1\nproducers rate=100 size=100 idempotent=true", func(n int) fate {
		if n != 10 {
			return passed
		}
		topics, err := other.ListTopics(ctx)
		var moves kadm.AlterPartitionAssignmentsReq
		topics.EachPartition(func(p kadm.PartitionDetail) { moves.Assign(p.Topic, p.Partition, []int32{2}) })
		moved, moveErr := other.AlterPartitionAssignments(ctx, moves)
		if err = cmp.Or(err, moveErr, moved.Error()); err != nil {
			t.Error(err)
		}
		eventually(t, "the first broker has no partition", func() bool {
			md, err := new(kmsg.MetadataRequest).RequestWith(ctx, f.client(t).SeedBrokers()[0])
			return err == nil && !slices.ContainsFunc(md.Topics, func(t kmsg.MetadataResponseTopic) bool {
				return !t.IsInternal && (t.Partitions[0].Leader != 2 || t.Partitions[1].Leader != 2)
			})
		})
		return passed
	})
	if r.EndToEnd.Count != 100 {
		t.Errorf("%d arrivals", r.EndToEnd.Count)
	}
}

// The quota lets the broker take a small part of the records with acks=0.
func TestReplayWithoutAcknowledgements(t *testing.T) {
	t.Parallel()
	address := startForReplay(t)
	file := writeScenario(t, "t", "title t\ntopics t\nproducers rate=100 size=10000 acks=0\n"+runLoad)
	args := []string{"run", file, "-b", address, "--warm-up", "0s", "-d", "200ms"}
	measured(t, append(args, "--client-id", "free", "--timeout", "2m")...)
	if _, err := adminOf(t, address).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("kbench")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1000}},
	}}); err != nil {
		t.Fatal(err)
	}
	wantNoFigure(t, "sent with acks=0", append(args, "--timeout", "5s")...)
}
