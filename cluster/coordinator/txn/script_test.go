package txn_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/coordinatortest"
	"kserver/cluster/coordinator/txn"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// TestScripts runs the scenarios in testdata. Each directive is one request or one event; its output is
// every response and every marker that comes of it. A request's first argument names it in the output. All transactional
// ids live on the one partition of the topic; t has the partitions 0 to 3.
//
//	init a id=x [timeout= pid= epoch= v=]
//	add a id=x pid= epoch= on=(t-0) [v= verify] ; v is 3 for a client, 5 for a broker
//	offsets a id=x pid= epoch= [v=]
//	end a id=x pid= epoch= commit|abort [v=]
//	foreign a id=x pid= epoch= [bumps revision= nolink] ; promoted revision= (its promotion has completed)
//	list a [states=() pids=() older= pattern= v=] ; describe a ids=(x)
//	stored id=x pid= epoch= [last= state= next= on=(t-0)] (the log has it; load follows)
//	markers [hold|CODE] (what leaders answer from now on) ; answer [CODE] (those that are held)
//	leader t-0 N|none|gone
//	feature N · advance 3s · hold · release · lose CODE · refuse [CODE] · maxbytes N · max-waiting N
//	restart (checks that replay rebuilds what was there) · unload · load · dump
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		synctest.Test(t, func(t *testing.T) {
			s := newScript(t)
			datadriven.RunTest(t, path, s.run)
			s.coordinator.Close()
		})
	})
}

// script is the state of one scenario, and the cluster around the coordinator.
type script struct {
	t           *testing.T
	time        *coordinatortest.Time
	storage     *coordinatortest.Storage
	cfg         txn.Config
	coordinator *txn.Coordinator
	epoch       int32

	mu       sync.Mutex
	out      strings.Builder
	feature  int16
	promoted int64
	ids      int64
	leaders  map[engine.TopicPartition]int32
	holding  bool
	marked   protocol.ErrorCode
	awaiting []func(protocol.ErrorCode)
}

func newScript(t *testing.T) *script {
	s := &script{
		t: t, time: coordinatortest.NewTime(), storage: coordinatortest.NewStorage(),
		feature: 2, ids: 1000, leaders: make(map[engine.TopicPartition]int32),
	}
	for p := range int32(4) {
		s.leaders[engine.TopicPartition{Topic: "t", Partition: p}] = 1 + p%2
	}
	s.leaders[engine.TopicPartition{Topic: "__consumer_offsets", Partition: 7}] = 1
	s.cfg = txn.Config{Partitions: 1, Storage: s.storage, Cluster: s, Timer: s.time, Clock: s.time}
	s.start()
	return s
}

func (s *script) start() {
	c, err := txn.New(s.cfg)
	if err != nil {
		s.t.Fatal(err)
	}
	s.coordinator = c
	s.load()
}

func (s *script) load() {
	s.epoch++
	s.coordinator.Load(0, s.epoch)
	synctest.Wait()
}

func (s *script) printf(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintf(&s.out, format+"\n", args...)
}

// FeatureLevel implements txn.Cluster.
func (s *script) FeatureLevel() int16 { return s.feature }

// Promoted implements txn.Cluster.
func (s *script) Promoted(p txn.Promotion) bool { return p.Revision == s.promoted }

// NewProducerID implements txn.Cluster.
func (s *script) NewProducerID(done func(int64, error)) {
	s.ids++
	done(s.ids, nil)
}

// Leader implements txn.Cluster.
func (s *script) Leader(tp engine.TopicPartition) (int32, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	leader, ok := s.leaders[tp]
	return leader, ok
}

// WriteMarkers implements txn.Cluster.
func (s *script) WriteMarkers(broker int32, req *kmsg.WriteTxnMarkersRequest, done func(*kmsg.WriteTxnMarkersResponse, error)) {
	m := &req.Markers[0]
	end := "abort"
	if m.Committed {
		end = "commit"
	}
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	out := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
	var on []string
	for _, t := range m.Topics {
		rt := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			on = append(on, fmt.Sprint(t.Topic, "-", p))
			rt.Partitions = append(rt.Partitions, kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: p})
		}
		out.Topics = append(out.Topics, rt)
	}
	resp.Markers = append(resp.Markers, out)
	s.mu.Lock()
	fmt.Fprintf(&s.out, "marker to %d: %s producer=%d epoch=%d version=%d coordinator=%d on %s\n",
		broker, end, m.ProducerID, m.ProducerEpoch, m.TransactionVersion, m.CoordinatorEpoch, strings.Join(on, " "))
	answer := func(code protocol.ErrorCode) {
		for i := range out.Topics {
			for j := range out.Topics[i].Partitions {
				out.Topics[i].Partitions[j].ErrorCode = int16(code)
			}
		}
		done(resp, nil)
	}
	if s.holding {
		s.awaiting = append(s.awaiting, answer)
		s.mu.Unlock()
		return
	}
	code := s.marked
	s.mu.Unlock()
	answer(code)
}

// run runs one directive.
func (s *script) run(t *testing.T, d *datadriven.TestData) string {
	mine := *d // responses may come later, when datadriven has moved on
	mine.CmdArgs = slices.Clone(d.CmdArgs)
	a := args{t, &mine}
	switch d.Cmd {
	case "init":
		s.init(a)
	case "add":
		s.add(a)
	case "offsets":
		s.offsets(a)
	case "end":
		s.end(a)
	case "foreign":
		commit := txn.ForeignCommit{ID: a.str("id", ""), ProducerID: a.int("pid", -1), Epoch: int16(a.int("epoch", -1)), MayBump: a.has("bumps")}
		if !a.has("nolink") {
			commit.Promotion = txn.Promotion{Link: [16]byte{1}, Revision: a.int("revision", 0)}
		}
		s.coordinator.StoreForeign(commit, func(code protocol.ErrorCode) { s.printf("%s: %v", a.name(), code) })
	case "promoted":
		s.promoted = a.int("revision", 0)
	case "list":
		s.list(a)
	case "describe":
		s.describe(a)
	case "stored":
		s.stored(a)
	case "markers":
		s.holding, s.marked = a.has("hold"), protocol.None
		if !s.holding && len(d.CmdArgs) > 0 {
			s.marked = codeOf(a.name())
		}
	case "answer":
		code := protocol.None
		if len(d.CmdArgs) > 0 {
			code = codeOf(a.name())
		}
		held := s.awaiting
		s.awaiting = nil
		for _, answer := range held {
			answer(code)
		}
	case "leader":
		s.leader(a)
	case "feature":
		s.feature = int16(a.number(a.name()))
	case "max-ids":
		s.coordinator.Close()
		s.cfg.MaxIDs = int(a.number(a.name()))
		s.start()
	case "maxbytes":
		s.storage.MaxBytes = int(a.number(a.name()))
	case "max-waiting":
		s.coordinator.Close()
		s.cfg.MaxWaiting = int(a.number(a.name()))
		s.start()
	case "advance":
		d, err := time.ParseDuration(a.name())
		if err != nil {
			t.Fatal(err)
		}
		s.time.Advance(d)
	case "hold":
		s.storage.Hold()
	case "release":
		s.storage.Release()
	case "lose":
		s.storage.Lose(&protocol.Error{Code: codeOf(a.name())})
	case "refuse":
		if len(d.CmdArgs) == 0 {
			s.storage.Refuse(nil)
		} else {
			s.storage.Refuse(&protocol.Error{Code: codeOf(a.name())})
		}
	case "unload":
		s.coordinator.Unload(0, s.epoch)
	case "load":
		s.load()
	case "restart":
		before := s.coordinator.Dump(0, false)
		s.coordinator.Close()
		s.start()
		if after := s.coordinator.Dump(0, false); after != before {
			s.printf("replay differs; before:\n%safter:\n%s", before, after)
		}
	case "dump":
		s.out.WriteString(s.coordinator.Dump(0, true))
	default:
		t.Fatalf("%s: unknown directive %q", d.Pos, d.Cmd)
	}
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	lines := strings.SplitAfter(s.out.String(), "\n")
	s.out.Reset()
	if d.Cmd != "dump" {
		slices.SortStableFunc(lines, byBroker)
	}
	return strings.Join(lines, "")
}

// byBroker sorts markers that are sent together, because the requests to different brokers have no
// fixed order.
func byBroker(a, b string) int {
	if strings.HasPrefix(a, "marker to") && strings.HasPrefix(b, "marker to") {
		return strings.Compare(a, b)
	}
	return 0
}

func (s *script) leader(a args) {
	s.mu.Lock()
	defer s.mu.Unlock()
	tp := partition(a.t, a.d.CmdArgs[0].Key)
	switch to := a.d.CmdArgs[1].Key; to {
	case "gone":
		delete(s.leaders, tp)
	case "none":
		s.leaders[tp] = -1
	default:
		s.leaders[tp] = int32(a.number(to))
	}
}

func (s *script) init(a args) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version = int16(a.int("v", 5))
	id := a.str("id", "")
	req.TransactionalID, req.TransactionTimeoutMillis = &id, int32(a.int("timeout", 60_000))
	req.ProducerID, req.ProducerEpoch = a.int("pid", -1), int16(a.int("epoch", -1))
	s.coordinator.InitProducerID(a.str("user", ""), req, func(r *kmsg.InitProducerIDResponse) {
		s.answered(a, r.ErrorCode, r.ProducerID, r.ProducerEpoch)
	})
}

func (s *script) answered(a args, code int16, id int64, epoch int16) {
	if code != 0 || id < 0 {
		s.printf("%s: %v", a.name(), protocol.ErrorCode(code))
		return
	}
	s.printf("%s: NONE producer=%d epoch=%d", a.name(), id, epoch)
}

func (s *script) add(a args) {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Version = int16(a.int("v", 5))
	byTopic := map[string][]int32{}
	var topics []string
	for _, name := range a.list("on") {
		tp := partition(a.t, name)
		if byTopic[tp.Topic] == nil {
			topics = append(topics, tp.Topic)
		}
		byTopic[tp.Topic] = append(byTopic[tp.Topic], tp.Partition)
	}
	one := kmsg.AddPartitionsToTxnRequestTransaction{
		TransactionalID: a.str("id", ""), ProducerID: a.int("pid", -1), ProducerEpoch: int16(a.int("epoch", -1)), VerifyOnly: a.has("verify"),
	}
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = one.TransactionalID, one.ProducerID, one.ProducerEpoch
	for _, t := range topics {
		one.Topics = append(one.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: t, Partitions: byTopic[t]})
		req.Topics = append(req.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: t, Partitions: byTopic[t]})
	}
	req.Transactions = append(req.Transactions, one)
	s.coordinator.AddPartitionsToTxn(req, func(r *kmsg.AddPartitionsToTxnResponse) {
		var codes []string
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				codes = append(codes, fmt.Sprintf("%s-%d %v", t.Topic, p.Partition, protocol.ErrorCode(p.ErrorCode)))
			}
		}
		for _, x := range r.Transactions {
			for _, t := range x.Topics {
				for _, p := range t.Partitions {
					codes = append(codes, fmt.Sprintf("%s-%d %v", t.Topic, p.Partition, protocol.ErrorCode(p.ErrorCode)))
				}
			}
		}
		s.printf("%s: %s", a.name(), strings.Join(codes, ", "))
	})
}

func (s *script) offsets(a args) {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.Version = int16(a.int("v", 4))
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = a.str("id", ""), a.int("pid", -1), int16(a.int("epoch", -1))
	s.coordinator.AddOffsetsToTxn(req, engine.TopicPartition{Topic: "__consumer_offsets", Partition: 7}, func(r *kmsg.AddOffsetsToTxnResponse) {
		s.printf("%s: %v", a.name(), protocol.ErrorCode(r.ErrorCode))
	})
}

func (s *script) end(a args) {
	req := kmsg.NewPtrEndTxnRequest()
	req.Version = int16(a.int("v", 5))
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = a.str("id", ""), a.int("pid", -1), int16(a.int("epoch", -1))
	req.Commit = a.has("commit")
	s.coordinator.EndTxn(req, func(r *kmsg.EndTxnResponse) { s.answered(a, r.ErrorCode, r.ProducerID, r.ProducerEpoch) })
}

func (s *script) list(a args) {
	req := kmsg.NewPtrListTransactionsRequest()
	req.Version, req.StateFilters, req.DurationFilterMillis = 2, a.list("states"), a.int("older", -1)
	for _, id := range a.list("pids") {
		req.ProducerIDFilters = append(req.ProducerIDFilters, a.number(id))
	}
	if p := a.str("pattern", ""); p != "" {
		req.TransactionalIDPattern = &p
	}
	s.coordinator.ListTransactions(req, func(r *kmsg.ListTransactionsResponse) {
		s.printf("%s: %v", a.name(), protocol.ErrorCode(r.ErrorCode))
		for _, unknown := range r.UnknownStateFilters {
			s.printf("  unknown state %s", unknown)
		}
		for _, x := range r.TransactionStates {
			s.printf("  %s %s producer=%d", x.TransactionalID, x.TransactionState, x.ProducerID)
		}
	})
}

func (s *script) describe(a args) {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = a.list("ids")
	s.coordinator.DescribeTransactions(req, func(r *kmsg.DescribeTransactionsResponse) {
		for _, x := range r.TransactionStates {
			s.printf("%s: %q %v %s producer=%d epoch=%d timeout=%d %v", a.name(), x.TransactionalID, protocol.ErrorCode(x.ErrorCode),
				x.State, x.ProducerID, x.ProducerEpoch, x.TimeoutMillis, x.Topics)
		}
	})
}

// stored puts a transactional id into the log, as if another broker had written it.
func (s *script) stored(a args) {
	now := s.time.Now().UnixMilli()
	var on []engine.TopicPartition
	for _, name := range a.list("on") {
		on = append(on, partition(a.t, name))
	}
	r := txn.StoredID(a.str("id", ""), txn.State(a.int("state", int64(txn.CompleteCommit))), a.int("pid", 1), a.int("next", -1),
		int16(a.int("epoch", 0)), int16(a.int("last", -1)), on, now)
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
	b.Append(now, r.Key, r.Value)
	batch, err := b.Build()
	if err != nil {
		a.t.Fatal(err)
	}
	s.coordinator.Unload(0, s.epoch)
	s.storage.AppendRaw(0, batch)
	s.load()
}

// args reads the arguments of a directive.
type args struct {
	t *testing.T
	d *datadriven.TestData
}

func (a args) name() string { return a.d.CmdArgs[0].Key }

func (a args) has(flag string) bool {
	return slices.ContainsFunc(a.d.CmdArgs, func(c datadriven.CmdArg) bool { return c.Key == flag && len(c.Vals) == 0 })
}

func (a args) list(key string) []string {
	for _, c := range a.d.CmdArgs {
		if c.Key == key {
			return c.Vals
		}
	}
	return nil
}

func (a args) str(key, def string) string {
	if v := a.list(key); len(v) > 0 {
		return v[0]
	}
	return def
}

func (a args) int(key string, def int64) int64 {
	if v := a.str(key, ""); v != "" {
		return a.number(v)
	}
	return def
}

func (a args) number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		a.t.Fatalf("%s: %v", a.d.Pos, err)
	}
	return n
}

func partition(t *testing.T, name string) engine.TopicPartition {
	at := strings.LastIndexByte(name, '-')
	p, err := strconv.Atoi(name[at+1:])
	if err != nil {
		t.Fatal(err)
	}
	return engine.TopicPartition{Topic: name[:at], Partition: int32(p)}
}

func codeOf(name string) protocol.ErrorCode {
	for c := protocol.ErrorCode(-1); c < 200; c++ {
		if c.String() == name {
			return c
		}
	}
	panic("no such code: " + name)
}
