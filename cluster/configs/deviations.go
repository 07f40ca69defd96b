package configs

import (
	"strconv"

	"kserver/internal/machine"
)

// Deviation is a key whose default is not Kafka's.
type Deviation struct {
	Key    string
	Topic  bool   // true for a topic key, false for a broker key
	Ours   string // our default
	Rule   string // how the default depends on the machine or the cluster, if it does
	Kafka  string // Kafka's default; "" where Kafka requires the key to be set
	Reason string
	// Notable is true if an operator who comes from Kafka should know of the difference.
	Notable bool
}

// Deviations returns every default that differs from Kafka's, with the reason. In addition, the
// replication factors of internal topics keep Kafka's defaults but are capped at the number of
// brokers (see InternalReplication.InitialFactor), so that a single node works without setting
// them.
func Deviations() []Deviation { return deviations }

var deviations = []Deviation{
	{Key: "log.flush.interval.messages", Ours: "1", Kafka: "9223372036854775807", Notable: true,
		Reason: "acknowledged records survive a machine crash, but the fsync can halve a volume's throughput; " +
			"log.write.caching=true acknowledges them before it, as Kafka does"},
	{Key: "flush.messages", Topic: true, Ours: "1", Kafka: "9223372036854775807",
		Reason: "the topic-level form of log.flush.interval.messages"},
	{Key: keyDefaultFactor, Ours: "3", Kafka: "1", Notable: true,
		Rule:   "3, or the number of brokers if that is lower; such a topic gets the other replicas as brokers join",
		Reason: "records survive the loss of a node"},
	{Key: keyMinISR, Ours: "1", Kafka: "1", Notable: true,
		Rule:   "2 for a partition with three or more replicas, otherwise 1",
		Reason: "a record that is acknowledged to acks=all is on two nodes, and one node may still be down"},
	{Key: "listeners", Ours: "PLAINTEXT://127.0.0.1:9092", Kafka: "PLAINTEXT://:9092",
		Reason: "an unconfigured broker accepts only local connections"},
	{Key: "log.dir", Ours: "./kserver-data", Kafka: "/tmp/kafka-logs",
		Reason: "a reboot may empty /tmp"},
	{Key: "node.id", Ours: "1",
		Reason: "without configuration, kserver runs as a single-node cluster"},
	{Key: "process.roles", Ours: "broker,controller",
		Reason: "without configuration, kserver runs as a single-node cluster"},
	{Key: "controller.listener.names", Ours: "CONTROLLER",
		Reason: "all of Kafka's examples use this name"},
	{Key: "num.network.threads", Ours: strconv.Itoa(forMachine(eventLoops)), Kafka: "3",
		Rule:   "half of the usable cores, at most one per 128 MiB of memory, and at least 2 unless there is one core",
		Reason: "each thread runs an event loop; the other cores are left for fsync and the kernel's network processing"},
	{Key: "num.io.threads", Ours: strconv.Itoa(min(max(8, machine.Cores()), maxWorkers)), Kafka: "8",
		Rule:   "one for each usable core, and at least 8",
		Reason: "these threads validate large compressed batches, which may take half of the cores"},
	{Key: "num.replica.fetchers", Ours: strconv.Itoa(forMachine(fetchersPerLeader)), Kafka: "1",
		Rule:   "a quarter of the usable cores, at most one per GiB of memory, from 1 to 8",
		Reason: "a fetcher receives, checks and writes its records on one core, which limits replication from one leader"},
	{Key: "socket.send.buffer.bytes", Ours: "262144", Kafka: "102400",
		Reason: "a fixed size is cheaper for nearby clients; if the key is not set, clients over 0.25 ms away get OS auto-tuning"},
	{Key: "socket.receive.buffer.bytes", Ours: "-1", Kafka: "102400",
		Reason: "OS auto-tuning performs better on both low-latency and high-latency links"},
	{Key: "broker.session.timeout.ms", Ours: "1200", Kafka: "9000", Notable: true,
		Reason: "partitions of an unreachable broker get a new leader sooner. Unless the key is set, the timeout grows to 9000 for a " +
			"broker that other brokers still hear from, that is overloaded, or that takes acks=0 or 1. It also grows with a broker's " +
			"heartbeat interval"},
	{Key: "broker.heartbeat.interval.ms", Ours: "400", Kafka: "2000",
		Reason: "the shorter broker.session.timeout.ms needs more frequent heartbeats"},
	{Key: "leader.imbalance.check.interval.seconds", Ours: "5", Kafka: "300", Notable: true,
		Reason: "a restarted broker takes its share of the load again within seconds; one that keeps failing waits longer each time"},
	{Key: "controller.quorum.election.timeout.ms", Ours: "600", Kafka: "1000",
		Reason: "an unreachable active controller is replaced sooner; a controller that shuts down or crashes is replaced immediately"},
	{Key: "socket.connection.setup.timeout.ms", Ours: "1000", Kafka: "10000",
		Reason: "nodes reconnect sooner after a network partition; the timeout doubles with each failure"},
	{Key: "socket.connection.setup.timeout.max.ms", Ours: "10000", Kafka: "30000",
		Reason: "nodes reconnect sooner after a network partition"},
	{Key: "sasl.server.max.receive.size", Ours: "65536", Kafka: "524288", Notable: true,
		Reason: "limits the memory that unauthenticated clients can use; no authentication message is larger"},
	{Key: "socket.listen.backlog.size", Ours: "1024", Kafka: "50",
		Reason: "connections are not dropped when all clients reconnect after a restart"},
	{Key: "remote.log.index.file.cache.total.size.bytes", Ours: "33554432", Kafka: "1073741824",
		Reason: "the indexes of remote segments are much smaller than Kafka's, and are cached in memory instead of on disk"},
}

// forMachine applies the rule for a default to the usable cores and memory.
func forMachine(rule func(cores int, memory int64) int) int {
	memory, _ := machine.Memory()
	return rule(machine.Cores(), memory)
}

// memoryPerLoop is the usable memory that each event loop needs by default. A busy loop holds up to
// about 18 MiB besides its requests: free blocks, receive buffers, and the table for kserver top. All
// loops together then take at most a seventh of the memory.
const memoryPerLoop = 128 << 20

// eventLoops returns the default number of event loops for a machine. Two cores get two loops,
// since one loop leaves the second core mostly idle: two loops measured 1.2 to 1.5 times the
// produce throughput without sync, and 1.0 to 1.2 times with sync.
func eventLoops(cores int, memory int64) int {
	return max(min((cores+1)/2, int(min(memory/memoryPerLoop, maxEventLoops))), min(cores, 2))
}

// fetchersPerLeader returns the default number of replica fetchers for a machine. One fetcher
// needs up to 2 CPU seconds per GB (BenchmarkFetcher in package replica), so with 16 cores a node with
// two leaders can follow 4 GB/s. More fetchers would only divide the records among more requests.
//
// While a broker catches up, each fetcher of each leader holds a response of up to 10 MiB, and a container
// may see many cores and have little memory.
func fetchersPerLeader(cores int, memory int64) int { return max(min(cores/4, int(memory>>30), 8), 1) }

// deviate applies kserver's defaults to the table of broker keys or of topic keys.
func deviate(t *table, topic bool) *table {
	for _, v := range deviations {
		if v.Topic != topic {
			continue
		}
		d, ok := t.byName[v.Key]
		if !ok {
			panic("configs: deviation defined for an unknown key: " + v.Key)
		}
		d.Default = &v.Ours
	}
	return t
}

var (
	brokerTable = deviate(newTable(networkKeys, logKeys, topicsKeys, groupsKeys, transactionsKeys, quorumKeys,
		quotasKeys, permissionKeys, tlsKeys, saslKeys, remoteKeys, kserverKeys, balancerKeys), false)
	topicTable = deviate(withSynonyms(newTable(topicKeys), topicSynonyms), true)
	groupTable = withSynonyms(newTable(groupKeys), groupSynonyms())
)
