package configs

import (
	"runtime"
	"strconv"
)

// Deviation is a key whose default is not Kafka's.
type Deviation struct {
	Key    string
	Topic  bool   // a topic key, else a broker key
	Ours   string // our default
	Rule   string // how the default depends on the machine, if it does
	Kafka  string // Kafka's default; "" where Kafka requires the key to be set
	Reason string
}

// Deviations returns every default that differs from Kafka's, with the reason. In addition, the
// replication factors of internal topics keep Kafka's defaults but are capped at the number of
// brokers (see InternalReplication.InitialFactor), so that a single node works without setting
// them.
func Deviations() []Deviation { return deviations }

var deviations = []Deviation{
	{Key: "log.flush.interval.messages", Ours: "1", Kafka: "9223372036854775807",
		Reason: "an acknowledged record survives a crash of the machine; any larger number is Kafka's way"},
	{Key: "flush.messages", Topic: true, Ours: "1", Kafka: "9223372036854775807",
		Reason: "the same for one topic"},
	{Key: "listeners", Ours: "PLAINTEXT://127.0.0.1:9092", Kafka: "PLAINTEXT://:9092",
		Reason: "a broker that nobody configured is reached from its own machine only"},
	{Key: "log.dir", Ours: "./kserver-data", Kafka: "/tmp/kafka-logs",
		Reason: "a restart of the machine may empty /tmp"},
	{Key: "node.id", Ours: "1",
		Reason: "kserver without settings is a whole cluster"},
	{Key: "process.roles", Ours: "broker,controller",
		Reason: "the same"},
	{Key: "controller.listener.names", Ours: "CONTROLLER",
		Reason: "it is the name in all of Kafka's examples"},
	{Key: "num.network.threads", Ours: strconv.Itoa(eventLoops(runtime.GOMAXPROCS(0))), Kafka: "3",
		Rule:   "half of the usable cores, but 2 of 2",
		Reason: "each is an event loop with a thread of its own; the other cores are for syncs and for the kernel's part of the network"},
	{Key: "socket.send.buffer.bytes", Ours: "262144", Kafka: "102400",
		Reason: "a fixed size halves the cost of sending to near consumers under TCP's bbr; set -1, the system's own sizing, when consumers are far away"},
	{Key: "socket.receive.buffer.bytes", Ours: "-1", Kafka: "102400",
		Reason: "the system's own sizing is better, near and far"},
	{Key: "broker.session.timeout.ms", Ours: "1200", Kafka: "9000",
		Reason: "partitions of a broker that was cut off get another leader sooner; unless it is set, brokers with rarer heartbeats get longer, Kafka's 9000"},
	{Key: "broker.heartbeat.interval.ms", Ours: "400", Kafka: "2000",
		Reason: "broker.session.timeout.ms needs it"},
	{Key: "controller.quorum.election.timeout.ms", Ours: "600", Kafka: "1000",
		Reason: "a controller that was cut off is replaced sooner; one that stops or crashes is replaced at once"},
	{Key: "socket.connection.setup.timeout.ms", Ours: "1000", Kafka: "10000",
		Reason: "a node that was cut off is reached sooner afterwards; the time doubles with each failure"},
	{Key: "socket.connection.setup.timeout.max.ms", Ours: "10000", Kafka: "30000",
		Reason: "the same"},
	{Key: "sasl.server.max.receive.size", Ours: "65536", Kafka: "524288",
		Reason: "clients that have not logged in get little memory, and no message of a login is larger"},
	{Key: "socket.listen.backlog.size", Ours: "1024", Kafka: "50",
		Reason: "clients that all come back after a restart are not turned away"},
}

// eventLoops returns the default number of event loops for a core count. Two cores get two loops,
// since one loop leaves the second core mostly idle: two loops measured 1.2 to 1.5 times the
// produce throughput without sync, and 1.0 to 1.2 times with sync.
func eventLoops(cores int) int { return max((cores+1)/2, min(cores, 2)) }

// deviate applies kserver's defaults to the table of broker keys or of topic keys.
func deviate(t *table, topic bool) *table {
	for _, v := range deviations {
		if v.Topic != topic {
			continue
		}
		d, ok := t.byName[v.Key]
		if !ok {
			panic("configs: deviation of an unknown key: " + v.Key)
		}
		d.Default = &v.Ours
	}
	return t
}

var (
	brokerTable = deviate(newTable(networkKeys, logKeys, topicsKeys, groupsKeys, transactionsKeys, quorumKeys,
		quotasKeys, permissionKeys, tlsKeys, saslKeys, remoteKeys, ourKeys), false)
	topicTable = deviate(withSynonyms(newTable(topicKeys), topicSynonyms), true)
	groupTable = withSynonyms(newTable(groupKeys), groupSynonyms())
)
