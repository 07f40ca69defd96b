package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// admin sends admin requests and ignores the responses; the checks verify the effect on the cluster.
// It keeps running when the other clients are stopped (world.hushed).
type admin struct {
	*client
	waiting int // requests in flight
}

const (
	// adminTimeoutMs is the timeout in admin requests.
	adminTimeoutMs = 2000
	// adminPace is the longest time between two requests of the background admin.
	adminPace  = 1500 * time.Millisecond
	adminBurst = "concurrent admin requests"
	// burstSize is how many admins send a request at the same moment.
	burstSize = 5
)

// Scratch topics are created, changed and deleted all the time, and no client relies on them.
// Unclean elections are allowed in one of them only.
const (
	scratchPrefix = "scratch-"
	uncleanTopic  = scratchPrefix + "unclean"
)

var scratchTopics = []string{scratchPrefix + "0", uncleanTopic}

func isScratch(topic string) bool { return strings.HasPrefix(topic, scratchPrefix) }

func (w *world) newAdmin() *admin {
	a := &admin{client: w.newClient("admin")}
	a.admin, a.idle = true, true
	return a
}

// order sends requests to any broker, one after the other.
func (a *admin) order(requests ...kmsg.Request) {
	if len(requests) == 0 {
		return
	}
	a.waiting++
	a.send(a.anyNode(), requests[0], func(r kmsg.Response) {
		a.waiting--
		a.w.note("client %d: %s: %.300s", a.id, protocol.APIName(requests[0].Key()), lazy{r})
		a.order(requests[1:]...)
	})
}

// lazy formats a value with its field names, and only when it is actually logged.
type lazy struct{ any }

func (l lazy) String() string { return fmt.Sprintf("%+v", l.any) }

// call sends a request as the operator, and runs the simulation until the response arrives. It returns
// nil if there is no response.
func (w *world) call(node, port int32, req kmsg.Request) (answer kmsg.Response) {
	done := false
	w.operator.sendTo(node, port, req, func(r kmsg.Response) { answer, done = r, true })
	w.run(requestTimeout, func() bool { return done })
	return answer
}

// administer starts an admin that works on the scratch topics until the faults end. It also elects
// a leader uncleanly for any partition that cannot get one otherwise.
func (w *world) administer() {
	a := w.newAdmin()
	var next func()
	next = func() {
		for name, p := range partitionsOf(w.checks.newest) {
			if w.needsOperator(name, p) && a.waiting == 0 {
				if !noCandidates(p) { // the operator accepts a loss: the best replica may fail before the election
					w.checks.logNamed(name).mayLose = true
				}
				a.order(electLeaders(uncleanElection, name))
			}
		}
		if !w.healing && !w.settled && a.waiting == 0 {
			a.order(w.drawAdminRequest())
			a.writeScratch()
		}
		w.AfterFunc(w.upTo(adminPace), next)
	}
	next()
}

// drawAdminRequest returns a random admin request, which may conflict with any other.
func (w *world) drawAdminRequest() kmsg.Request {
	name := pick(w, scratchTopics...)
	t, exists := w.checks.newest.Topic(name)
	if !exists {
		return createTopics(w.drawScratchTopic(name))
	}
	leaderless := slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Leader == metadata.NoLeader })
	if name == uncleanTopic && (leaderless || w.chance(0.3)) {
		if leaderless && w.chance(0.3) {
			return electLeaders(uncleanElection, partition{name, 0})
		}
		return alterTopic(name, uncleanKey, fmt.Sprint(leaderless))
	}
	switch w.rand.IntN(6) {
	case 0:
		return deleteTopics(name)
	case 1:
		req := kmsg.NewPtrCreatePartitionsRequest()
		req.Version, req.TimeoutMillis = 3, adminTimeoutMs
		req.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: partitions}}
		return req
	case 2:
		return electLeaders(preferredElection, partition{pick(w, name, topicName, txnTopic), w.rand.Int32N(partitions)})
	case 3:
		if w.shape.Racks > 0 {
			return alterTopic(pick(w, name, topicName), metadata.LeaderRacksKey, pick(w, "", "rack0", "rack1,rack2"))
		}
	}
	return alterTopic(name, "retention.ms", fmt.Sprint(w.Now().UnixMilli()))
}

func (w *world) drawScratchTopic(name string) kmsg.CreateTopicsRequestTopic {
	brokers := len(w.withRole(brokerRole))
	var settings []string
	if w.shape.Tiered && w.chance(0.7) {
		settings = w.drawTiering()
	}
	if name == uncleanTopic {
		return newTopic(name, 1, min(brokers, 2), append(settings, "min.insync.replicas", "1")...)
	}
	return newTopic(name, 1, 1+w.rand.IntN(brokers), settings...)
}

// writeScratch writes a record to the scratch topics, so that their replicas can diverge.
func (a *admin) writeScratch() {
	for name, p := range partitionsOf(a.w.checks.newest) {
		if slices.Contains(scratchTopics, name.topic) && p.Leader != metadata.NoLeader {
			batch := a.w.batch(recordbatch.BuilderConfig{}, nil, fmt.Append(nil, a.w.elapsed()))
			a.send(p.Leader, produceRequest(name, batch, nil), func(kmsg.Response) {})
		}
	}
}

// recreateTopic deletes a scratch topic and creates one of the same name.
func (w *world) recreateTopic(*machine) bool {
	name := pick(w, scratchTopics...)
	w.newAdmin().order(deleteTopics(name), createTopics(w.drawScratchTopic(name)))
	return true
}

// burst sends several admin requests at once. One creates topics with very long settings, sometimes
// more than fits in a batch of the metadata log. Others delete these topics.
func (w *world) burst(*machine) bool {
	const beyondBatch = 70 // topics of 128 KB
	count := 1 + w.rand.IntN(2)
	if w.chance(0.1) {
		count = beyondBatch
	}
	long := strings.Repeat("0", 32_000) + "604800000"
	var names []string
	var topics []kmsg.CreateTopicsRequestTopic
	for i := range count {
		names = append(names, fmt.Sprint(scratchPrefix, "large-", i))
		topics = append(topics, newTopic(names[i], 1, 1,
			"retention.ms", long, "retention.bytes", long, "segment.ms", long, "segment.bytes", long))
	}
	w.newAdmin().order(createTopics(topics...), deleteTopics(names...))
	for range burstSize - 1 {
		w.newAdmin().order(pick[kmsg.Request](w, w.drawAdminRequest(), deleteTopics(pick(w, names...))))
	}
	return true
}

// newTopic describes a topic. settings are pairs of name and value.
func newTopic(name string, partitions, replicas int, settings ...string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: int32(partitions), ReplicationFactor: int16(replicas)}
	for pair := range slices.Chunk(settings, 2) {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: pair[0], Value: &pair[1]})
	}
	return t
}

func createTopics(topics ...kmsg.CreateTopicsRequestTopic) kmsg.Request {
	return &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: adminTimeoutMs, Topics: topics}
}

func deleteTopics(names ...string) kmsg.Request {
	return &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: adminTimeoutMs, TopicNames: names}
}

func alterTopic(name, key, value string) kmsg.Request {
	return &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}}
}

// The election types of ElectLeaders.
const preferredElection, uncleanElection = 0, 1

func electLeaders(kind int8, p partition) kmsg.Request {
	return &kmsg.ElectLeadersRequest{
		Version: 2, ElectionType: kind, TimeoutMillis: adminTimeoutMs,
		Topics: []kmsg.ElectLeadersRequestTopic{{Topic: p.topic, Partitions: []int32{p.index}}},
	}
}

// cutOffFromStore reports whether a follower may be waiting for records that the store has lost. One unclean leader cuts the
// manifest, and the next has those records only in the store. The broker leaves that to the operator.
func (w *world) cutOffFromStore() bool {
	for name, p := range partitionsOf(w.checks.newest) {
		if name.topic != uncleanTopic || !w.checks.logNamed(name).lost || p.Leader == metadata.NoLeader || len(p.ISR) == len(p.Replicas) {
			continue
		}
		if r := w.machine(p.Leader).replicaOf(name); r != nil && r.Log().LogStartOffset() < r.Log().LocalLogStartOffset() {
			return true
		}
	}
	return false
}
