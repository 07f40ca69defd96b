//go:build e2e

package cluster

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"reflect"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/bench/hostile/odd"
	"kserver/cluster/api/handlers"
	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/engine/vfs"
	"kserver/protocol"
)

// The principals that send generated requests.
const (
	adminUser  = "admin"  // a super user
	tenantUser = "tenant" // has the permissions that the prefixes of package odd describe
	nobodyUser = "nobody" // has none
)

const (
	// roundRequests is the number of requests in a round.
	roundRequests = 1000
	// maxStoredBytes is how much a node may store before the round continues with an empty node. A
	// large state would make every check slow and the budgets loose.
	maxStoredBytes = 2 << 20
)

// generateRequests sends the requests of package odd to a node with an authorizer, and checks that
//
//  1. a principal changes nothing that it has no permission for, and sees no hidden name and no record
//     of another's topic (checkUnchanged, checkDisclosure);
//  2. after a restart the node has the same state (restart);
//  3. the response, the memory and the CPU time are linear in the request (checkBytes, grow,
//     checkRetained), and the node does not panic, log an error, or elect a controller again
//     (checkHealth).
//
// The node runs in a synctest bubble. So the test knows when all effects of a request have happened,
// no timer fires unless the test lets time pass, and the load of the machine decides nothing.
//
// Each round is a subtest that depends only on its number and -protocolfuzz.seed, and on the order in which
// goroutines run. To repeat one:
//
//	go test -tags e2e ./cluster -run 'TestProtocolFuzzing/generated/^17$' \
//		-protocolfuzz.requests 200000 -protocolfuzz.seed 1 -protocolfuzz.trace
func generateRequests(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // the heap is small, and collecting it would take much of the time
	accepted := map[int16]int{}
	rounds := (*fuzzRequests + roundRequests - 1) / roundRequests
	if testing.Short() {
		rounds = 1
	}
	for round := range rounds {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			inBubble(t, rand.New(rand.NewPCG(*fuzzSeed, uint64(round))), func(r *fuzzRound) {
				r.accepted = accepted
				for first := round == 0; r.sent < roundRequests; first = false {
					r.useNode(first)
				}
			})
		})
	}
	var summary []string
	for _, api := range handlers.Advertised(handlers.Everybody) {
		summary = append(summary, fmt.Sprint(protocol.APIName(api.Key), " ", accepted[api.Key]))
	}
	t.Log("responses without an error:", strings.Join(summary, ", "))
}

// inBubble runs a round in a synctest bubble.
func inBubble(t *testing.T, rng *rand.Rand, run func(*fuzzRound)) {
	// The zstd coders in sync.Pools have channels, which must not leave their bubble. Two collections empty the pools.
	defer runtime.GC()
	defer runtime.GC()
	cryptotest.SetGlobalRandom(t, rng.Uint64())
	synctest.Test(t, func(t *testing.T) { run(&fuzzRound{t: t, rng: rng, accepted: map[int16]int{}}) })
}

// fuzzRound is the state of a round.
type fuzzRound struct {
	t        *testing.T
	rng      *rand.Rand
	sent     int
	accepted map[int16]int // counts the responses without an error, by API key
	scratch  []byte

	node     *bubbleNode
	settings map[string]string
	alarms   *alarmLog
	epoch    int32 // of the quorum
	failed   bool  // this node has failed a check
	// topicNames has the ids that requests have used, also those of topics that were deleted since.
	topicNames map[[16]byte]string

	// The current scene.
	scene *odd.Scene
	user  string
	conns map[fuzzConn]*bubbleConn
	calls []*fuzzCall
}

type fuzzConn struct {
	actor int
	to    handlers.Audience
}

// fuzzCall is a generated request that was sent.
type fuzzCall struct {
	*odd.Request
	*bubbleCall
	body     []byte
	observed bool
}

// startEmpty starts a node with an empty disk, and returns a generator of requests for it.
func (r *fuzzRound) startEmpty() *odd.Generator {
	r.alarms, r.failed, r.topicNames = &alarmLog{}, false, map[[16]byte]string{}
	r.settings = map[string]string{
		"log.dirs": "/data", "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users": "User:" + adminUser, "delegation.token.secret.key": "secret",
		"log.journal.max.bytes":            "0", // its files would be most of what the node allocates
		"group.initial.rebalance.delay.ms": "0", "group.streams.initial.rebalance.delay.ms": "0",
		"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2",
		"share.coordinator.state.topic.num.partitions": "2",
	}
	if r.rng.IntN(2) == 0 {
		r.settings["metadata.log.max.record.bytes.between.snapshots"] = "4096"
	}
	if r.start(vfs.NewMem()); r.failed {
		r.t.FailNow()
	}
	return odd.New(r.generatorConfig(), r.rng)
}

// useNode plays scenes on a new node until the round is over, the node is full, or a check fails.
func (r *fuzzRound) useNode(everyVersion bool) {
	g := r.startEmpty()
	defer r.stop()
	if everyVersion {
		r.sendEveryVersion(g)
	}
	for r.sent < roundRequests && !r.failed && r.storedBytes() <= maxStoredBytes {
		user := []string{adminUser, adminUser, adminUser, tenantUser, tenantUser, nobodyUser}[r.rng.IntN(6)]
		r.play(g, user, func() {
			for n := 10 + r.rng.IntN(30); n > 0 && !r.failed && r.storedBytes() <= maxStoredBytes; n-- {
				r.step()
			}
		})
		if !r.failed && r.rng.IntN(15) == 0 {
			r.restart()
		}
	}
	if !r.failed {
		r.restart()
	}
}

func (r *fuzzRound) generatorConfig() odd.Config {
	cfg := odd.Config{
		APIs:   handlers.Advertised(handlers.Everybody),
		NodeID: r.node.cfg.Broker.NodeID, ClusterID: r.node.image().ClusterID, LogDir: "/data",
		Settings: map[kmsg.ConfigResourceType][]odd.Setting{
			kmsg.ConfigResourceTypeClientMetrics: {
				{Name: "metrics", Value: "*"}, {Name: "interval.ms", Value: "1000"}, {Name: "match", Value: "client_id=.*"},
			},
		},
		TopicID: func(name string) (id [16]byte) {
			if topic, ok := r.node.image().Topic(name); ok {
				id, r.topicNames[topic.ID] = topic.ID, name
			}
			return id
		},
	}
	for kind, defs := range map[kmsg.ConfigResourceType][]*configs.Def{
		kmsg.ConfigResourceTypeTopic: configs.TopicDefs(), kmsg.ConfigResourceTypeBroker: configs.DynamicDefs(),
		kmsg.ConfigResourceTypeGroupConfig: configs.GroupDefs(),
	} {
		for _, d := range defs {
			if d.Default != nil && d.Support != configs.Refused {
				cfg.Settings[kind] = append(cfg.Settings[kind], odd.Setting{Name: d.Name, Value: *d.Default})
			}
		}
	}
	for _, f := range metadata.SupportedFeatures() {
		cfg.Features = append(cfg.Features, protocol.SupportedFeature{Name: f.Name, Min: f.Min, Max: f.Max})
	}
	return cfg
}

// sendEveryVersion makes sure that even a short run sends every version of every API as every principal.
func (r *fuzzRound) sendEveryVersion(g *odd.Generator) {
	for _, user := range []string{adminUser, tenantUser, nobodyUser} {
		r.play(g, user, func() {
			for _, api := range handlers.Advertised(handlers.Everybody) {
				for version := api.Min; version <= api.Max; version++ {
					r.exchange(r.scene.Plain(0, api.Key, version))
				}
			}
		})
	}
}

// prepare creates the topics and the tenant's ACLs, which an earlier scene may have deleted.
func (r *fuzzRound) prepare() {
	topics := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 1000}
	for _, name := range odd.Topics() {
		topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: odd.Partitions, ReplicationFactor: 1}
		topics.Topics = append(topics.Topics, topic)
	}
	askAsAdmin[kmsg.Response](r, topics)
	acls := &kmsg.CreateACLsRequest{Version: 3}
	for _, kind := range []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeTransactionalId} {
		allow := func(prefix string, op kmsg.ACLOperation) {
			acls.Creations = append(acls.Creations, kmsg.CreateACLsRequestCreation{
				ResourceType: kind, ResourceName: prefix, ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed,
				Principal: "User:" + tenantUser, Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
			})
		}
		allow(odd.Own, kmsg.ACLOperationAll)
		allow(odd.Shown, kmsg.ACLOperationDescribe)
		allow(odd.Shown, kmsg.ACLOperationDescribeConfigs)
	}
	askAsAdmin[kmsg.Response](r, acls)
}

// play runs a scene. Time advances only after the administrator's scenes, so any change during another
// principal's scene was made by that principal.
func (r *fuzzRound) play(g *odd.Generator, user string, send func()) {
	r.prepare()
	r.scene, r.user, r.calls = g.NewScene(user == adminUser), user, nil
	r.conns = map[fuzzConn]*bubbleConn{}
	var before nodeState
	if user != adminUser {
		before = r.state()
	}
	if user == nobodyUser {
		defer r.checkRetained(r.heapInUse())
	}
	send()
	if user == adminUser {
		time.Sleep([]time.Duration{0, 0, time.Second, time.Second, 7 * time.Second, 50 * time.Second}[r.rng.IntN(6)])
		r.observe()
	}
	r.hangUp()
	if user != adminUser && !r.failed {
		r.checkUnchanged(before, r.state())
	}
	r.checkHealth()
}

// hangUp closes the connections of the scene.
func (r *fuzzRound) hangUp() {
	for _, c := range r.calls {
		if c.conn.last == c.bubbleCall {
			c.conn.close()
		}
	}
	clear(r.conns)
	synctest.Wait()
}

// step sends the next request of the scene, or a few at the same time.
func (r *fuzzRound) step() {
	switch req := r.scene.Next(); {
	case req.Grow != nil && r.rng.IntN(12) == 0:
		r.grow(req)
	case req.Grow != nil:
		req.Grow(someEntries, someBytes)
		r.exchange(req)
	case r.rng.IntN(10) == 0:
		r.exchange(req, r.scene.Next(), r.scene.Next())
	default:
		r.exchange(req)
	}
}

// exchange sends requests, waits until the node is idle, and checks the responses. Some requests may
// still be pending.
func (r *fuzzRound) exchange(requests ...*odd.Request) processUsage {
	var calls []*fuzzCall
	for _, req := range requests {
		r.scratch = req.AppendTo(r.scratch[:0])
		calls = append(calls, &fuzzCall{Request: req, body: bytes.Clone(r.scratch)})
	}
	before := readUsage()
	for _, c := range calls {
		key := fuzzConn{c.Actor, handlers.Lookup(c.Key()).From}
		if key.to == handlers.Everybody {
			key.to = []handlers.Audience{handlers.Controllers, handlers.Clients, handlers.Clients, handlers.Clients}[r.rng.IntN(4)]
		}
		conn := r.conns[key]
		if conn == nil || len(calls) > 1 || !conn.last.done.Load() || conn.last.closed != nil {
			conn = r.node.connect(r.user, key.to)
			r.conns[key] = conn
		}
		c.bubbleCall = conn.send(protocol.RequestHeader{Key: c.Key(), Version: c.GetVersion(), ClientID: &c.ClientID}, c.body)
	}
	synctest.Wait()
	used := readUsage().since(before)
	r.sent, r.calls = r.sent+len(calls), append(r.calls, calls...)
	if *fuzzTrace {
		for _, c := range calls {
			fmt.Fprintln(r.t.Output(), time.Now().Format(time.TimeOnly), r.user, c)
		}
	}
	if r.checkBytes(calls, used); !r.failed {
		r.observe()
		r.checkHealth()
	}
	return used
}

// observe checks the responses that have arrived, and gives them to the scene.
func (r *fuzzRound) observe() {
	synctest.Wait()
	for _, c := range r.calls {
		if c.observed || !c.done.Load() || len(c.response) == 0 {
			continue
		}
		c.observed = true
		resp := c.ResponseKind()
		if err := c.decode(resp); err != nil {
			r.failf("the response to "+protocol.APIName(c.Key())+" is malformed", "%v", err)
			continue
		}
		r.scene.Observe(c.Request, resp)
		refused := false
		eachLeaf(reflect.ValueOf(resp), "", func(field string, v reflect.Value) {
			refused = refused || strings.HasSuffix(field, "ErrorCode") && v.Int() != 0
			if v.Kind() == reflect.String && v.Len() > protocol.MaxStringBytes {
				r.failf(protocol.APIName(c.Key())+" returns a string that is too long", "%s: %s", field, abridge(v.String()))
			}
		})
		if !refused {
			r.accepted[c.Key()]++
		}
		if r.user != adminUser {
			r.checkDisclosure(c, resp)
		}
	}
}

// eachLeaf visits the strings, numbers, ids and bytes of a message in order, with the names of their fields.
func eachLeaf(v reflect.Value, field string, visit func(field string, v reflect.Value)) {
	switch v = reflect.Indirect(v); {
	case !v.IsValid():
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			if f := v.Field(i); f.CanInterface() {
				eachLeaf(f, v.Type().Field(i).Name, visit)
			}
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8:
		for i := range v.Len() {
			eachLeaf(v.Index(i), field, visit)
		}
	default:
		visit(field, v)
	}
}

// The names that each principal must not learn.
var undisclosed = map[string]*regexp.Regexp{
	tenantUser: regexp.MustCompile(odd.Hidden + `[a-z]\d`),
	nobodyUser: regexp.MustCompile(`(` + odd.Hidden + `|` + odd.Shown + `|` + odd.Own + `)[a-z]\d`),
}

// kafkaDiscloses has the fields in which Kafka too shows the topics of a group to anybody who may use the group.
var kafkaDiscloses = map[kmsg.Key][]string{
	kmsg.ConsumerGroupDescribe: {"SubscribedTopics"},
	kmsg.ShareGroupDescribe:    {"SubscribedTopicNames"},
	kmsg.StreamsGroupHeartbeat: {"Topic", "StatusDetail"},
}

// checkDisclosure looks for names that the principal may not see and did not send, and for records that it may not read.
func (r *fuzzRound) checkDisclosure(c *fuzzCall, resp kmsg.Response) {
	var topic string
	sent := map[string]bool{}
	eachLeaf(reflect.ValueOf(resp), "", func(field string, v reflect.Value) {
		switch {
		case field == "TopicID" && !v.IsZero():
			topic = r.topicNames[v.Interface().([16]byte)]
		case field == "RecordBatches" || field == "Records":
			if v.Len() > 0 && (r.user == nobodyUser || !strings.HasPrefix(topic, odd.Own)) {
				r.failf(protocol.APIName(c.Key())+" discloses records", "of topic %s", abridge(topic))
			}
		case r.user == tenantUser && slices.Contains(kafkaDiscloses[kmsg.Key(c.Key())], field):
		case v.Kind() == reflect.String:
			if field == "Topic" {
				topic = v.String()
			}
			for _, name := range undisclosed[r.user].FindAllString(v.String()[:min(v.Len(), 300)], -1) {
				if sent[name] = sent[name] || r.named(c, name); !sent[name] {
					r.failf(protocol.APIName(c.Key())+" discloses a name", "%s is %s", field, abridge(v.String()))
				}
			}
		}
	})
}

// named reports whether a request has the name. A fetch session repeats the names of earlier requests.
func (r *fuzzRound) named(c *fuzzCall, name string) bool {
	return slices.ContainsFunc(r.calls, func(other *fuzzCall) bool {
		sameSession := c.Key() == kmsg.Fetch.Int16() && other.Key() == c.Key()
		return (other == c || sameSession) && bytes.Contains(other.body, []byte(name))
	})
}

// checkUnchanged compares the state before and after the scene of a principal that is not the administrator.
func (r *fuzzRound) checkUnchanged(before, after nodeState) {
	// A topic that appears or disappears changes the offsets and assignments of other groups.
	topicsChanged := before.changes(after, func(f stateFact) bool { return f.what != "id" }) != ""
	changes := before.changes(after, func(f stateFact) bool {
		switch {
		case f.kind == "token": // every authenticated user may have tokens
			return f.name == "User:"+r.user
		case r.user == nobodyUser:
			return false
		}
		return strings.HasPrefix(f.name, odd.Own) && f.kind != "cluster" || f.kind == "producer ids" ||
			f.kind == "log" && protocol.IsInternalTopic(f.name) || f.kind == "group" && topicsChanged
	})
	if changes != "" {
		r.failf("a change without permission", "%s", changes)
	}
}

// checkHealth reports failures that no request may cause.
func (r *fuzzRound) checkHealth() {
	r.alarms.mu.Lock()
	lines := r.alarms.lines
	r.alarms.lines = nil
	r.alarms.mu.Unlock()
	// The operator has to know of a broker that cannot join, so these errors are expected.
	lines = slices.DeleteFunc(lines, func(line string) bool {
		return strings.Contains(line, "registration rejected") || strings.Contains(line, "another broker lacks this broker's inter-broker listener")
	})
	if len(lines) > 0 {
		r.failf("an error in the log", "%.3000s", lines[0])
	}
	if r.node == nil {
		return
	}
	select {
	case err := <-r.node.Failed():
		r.failf("the node exits", "%v", err)
	default:
	}
	if epoch := r.node.Requests().Quorum().Epoch; epoch != r.epoch {
		r.failf("the controller was elected again", "epoch %d after %d", epoch, r.epoch)
	}
}

// restart stops or kills the node, and compares its state after the next start.
func (r *fuzzRound) restart() {
	for _, b := range r.node.image().Brokers() {
		if b.ID != 1 { // an election after a kill asks the replicas for their log ends, and a forged broker never answers
			askAsAdmin[*kmsg.UnregisterBrokerResponse](r, &kmsg.UnregisterBrokerRequest{BrokerID: b.ID})
		}
	}
	before, disk := r.state(), r.node.disk
	if r.rng.IntN(2) == 0 {
		disk = disk.Kill()
	}
	r.stop()
	if r.start(disk); r.failed {
		return
	}
	// A forged marker can fence the coordinator, which then ends its transaction in its next epoch.
	ending := false
	for f, text := range before {
		ending = ending || f.kind == "transaction" && strings.Contains(text, `State:"Prepare`)
	}
	changes := before.changes(r.state(), func(f stateFact) bool {
		return f.volatile || ending && (f.kind == "transaction" || f.kind == "log" || f.what == "offsets")
	})
	if changes != "" {
		r.failf("a restart changes the state", "%s", changes)
	}
}

func (r *fuzzRound) start(disk *vfs.Mem) {
	var err error
	if r.node, err = startBubbleNode(r.t, disk, slog.New(r.alarms), maps.Clone(r.settings)); err != nil {
		r.failf("the node does not start", "%v", err)
		return
	}
	for _, topic := range []string{protocol.ConsumerOffsetsTopic, protocol.TransactionStateTopic, protocol.ShareGroupStateTopic} {
		r.node.Requests().EnsureTopic(topic, nil)
	}
	synctest.Wait()
	r.epoch = r.node.Requests().Quorum().Epoch
	r.checkHealth()
}

func (r *fuzzRound) stop() {
	if r.node == nil {
		return
	}
	if err := r.node.Close(); err != nil {
		r.failf("the node does not stop cleanly", "%v", err)
	}
	r.node = nil
}

// failf reports the first failure of a node, with the last requests.
func (r *fuzzRound) failf(what, format string, args ...any) {
	if r.failed {
		return
	}
	r.failed = true
	var out strings.Builder
	for _, c := range r.calls[max(0, len(r.calls)-40):] {
		fmt.Fprint(&out, "\n", c)
	}
	r.t.Errorf("%s: %s\nthe last requests, of %s:%s", what, fmt.Sprintf(format, args...), r.user, &out)
}

// String describes the request and its response in two lines.
func (c *fuzzCall) String() string {
	req, resp := protocol.NewRequest(c.Key(), c.GetVersion()), c.ResponseKind()
	req.ReadFrom(c.body) // the generated request may have grown since, and has fields of other versions
	outcome := fmt.Sprintf("done: %t, %d bytes, closed: %v", c.done.Load(), len(c.response), c.closed)
	if len(c.response) > 0 && len(c.response) < 1<<20 && c.decode(resp) == nil {
		outcome = dumpReflected(reflect.ValueOf(resp), false)
	}
	return fmt.Sprintf("%s %.700s\n    -> %.400s", protocol.APIName(c.Key()), dumpReflected(reflect.ValueOf(req), false), outcome)
}
