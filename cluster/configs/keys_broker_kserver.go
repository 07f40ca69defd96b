package configs

// kserverKeys are the broker keys Kafka does not have.
var kserverKeys = []*Def{
	own(String, "cluster.id", null, clusterID{},
		"Cluster id: 22 characters of URL-safe base64, as printed by kafka-storage random-uuid. If not set, the id stored in the log directory is used, or a new id is generated if the directory is empty."),
	controllerOnly(own(Boolean, "controller.takeover.enable", "false", nil,
		"Allows kserver to take over the quorum of an Apache Kafka cluster once it runs on a majority of the voters. There is no way back.")),
	own(List, initialControllersKey, "", emptyable(),
		"Initial voters of a new cluster, as in kafka-storage.sh format: ID@HOST:PORT[:DIRECTORY] separated by commas "+
			"(--initial-controllers), standalone for this node alone (--standalone), or none for a node that only joins "+
			"(--no-initial-controllers). An existing cluster keeps its voters. "+
			"A controller gives its directory a random id, but can also be removed and added under DIRECTORY."),
	own(String, initialReleaseKey, "4.4", choice("3.9", "4.0", "4.1", "4.2", "4.3", "4.4"),
		"Kafka release whose metadata.version and feature levels a new cluster gets, as in kafka-storage.sh format --release-version. Apache Kafka brokers of an earlier release cannot join the cluster. Set the same value on all controllers. An existing cluster keeps its levels."),
	own(Password, initialUsersKey, null, nil,
		"Initial SCRAM users of a new cluster, as in kafka-storage.sh format --add-scram, separated by commas: SCRAM-SHA-512=[name=NAME,password=PASSWORD]. Set the same value on all controllers. An existing cluster keeps its users."),
	own(String, "io.backend", "auto", choice("auto", "io_uring", "epoll"),
		"Network I/O backend: io_uring, epoll, or auto to use io_uring if the system allows it. "+
			"With several log.dirs, auto uses epoll, which is faster there."),
	own(Boolean, "sendfile.enable", "true", nil,
		"Whether records are sent from the page cache to the socket with zero-copy (sendfile). false copies them through user space, for comparison."),
	own(Int, "connection.max.pending.requests", "64", between(1, 65536),
		"Maximum number of in-flight requests per connection. At the limit, the broker pauses reading from the connection."),
	own(Int, "connection.max.queued.output.bytes", "8388608", between(65536, 1<<31-1),
		"Limit on the unsent responses of a connection, in bytes. At the limit, the broker pauses reading from the connection until the client has read some of them."),
	own(Long, "connection.output.stall.timeout.ms", "300000", atLeast(1),
		"Time after which a connection is closed if the client reads none of its pending responses, in milliseconds."),
	own(Long, "log.scrub.interval.ms", "604800000", atLeast(-1),
		"Interval between scrubs of a log directory, in milliseconds. A scrub reads all records and verifies their checksums. -1 disables scrubbing."),
	own(Long, "log.scrub.io.max.bytes.per.second", "8388608", atLeast(1),
		"Maximum read rate of the scrub, in bytes per second."),
	bound(clusterWide(own(Boolean, "replica.repair.enable", "true", nil,
		"Whether a replica with corrupt records gives up its leadership, leaves the ISR and is fetched again from its leader. false only reports the damage; a repair in progress continues.")),
		func(b *Broker, on bool) { b.Replication.Repair = on }),
	bound(clusterWide(own(Boolean, "replica.slow.exclusion.enable", "true", nil,
		"Whether this broker gives up leadership, and leaves the ISRs that have enough other members, while its disk or link is far "+
			"slower than those of the other brokers. Set it to false for a broker that is slower by design, "+
			"such as one in a distant site.")),
		func(b *Broker, on bool) { b.Replication.ExcludeSlow = on }),
	clusterWide(own(String, DefaultBatchValidation, "full", choice("full", "header"),
		"Default of the topic key compressed.batch.validation: full checks every record of a compressed batch, header only its checksum and header. With header, a faulty producer can store a batch that stops consumers.")),
	clusterWide(own(Boolean, DefaultWriteCaching, null, nil,
		"Default of the topic key write.caching: true acknowledges records from the page cache, as Kafka does, and false after an fsync. "+
			"Internal topics stay synced. If not set, log.flush.interval.messages decides, and by default records are synced.")),
	own(Boolean, "log.cold.read.pacing.enable", "true", nil,
		"Whether reads of records that are not in the page cache, compaction and scrubbing are slowed down "+
			"while they delay fsyncs on the same disk. "+
			"A lagging consumer may still read 10 % faster than its partitions grow, unless fsyncs take over 15 ms on average. "+
			"false lets consumers and replicas catch up faster, at the cost of higher produce latency."),
	own(Int, "log.dir.stall.timeout.ms", "10000", atLeast(500),
		"Timeout for a disk to write and fsync one block, in milliseconds. After the timeout, other replicas in the ISR take over until the disk recovers."),
	own(Long, "log.dir.reserve.bytes", "-1", atLeast(-1),
		"Free space to keep on the file system of each log directory, in bytes. With less free space, produce requests fail with the "+
			"retriable error KAFKA_STORAGE_ERROR, while reads, commits, deletions and retention continue. Followers stop at 75% of it. -1 "+
			"means the larger of 256 MiB and 2% of the file system, but at most 10%; 0 disables the reserve."),
	own(Long, "connection.input.stall.timeout.ms", "10000", atLeast(1),
		"Time for which a partly received request or an unread response may stall while it holds scarce memory or file descriptors, "+
			"in milliseconds. After this time, its connection is closed."),
	own(Long, "connection.request.timeout.ms", "30000", nil,
		"Period over which a partly received request must reach the rate of connection.request.min.bytes.per.second, in milliseconds. If the request arrives more slowly, its connection is closed. 0 or less disables the check."),
	own(Int, "connection.request.min.bytes.per.second", "1024", between(1, 1<<30),
		"Minimum rate at which a partly received request must arrive, in bytes per second, measured over each connection.request.timeout.ms."),
	own(Long, "log.journal.max.bytes", "268435456", atLeast(0),
		"Maximum size of the commit journal of a log directory, in bytes. One fsync of the journal makes the records of many partitions durable; their segments are flushed later. The journal is created only when the workload benefits from it, and a clean shutdown removes it. 0 disables the journal, so segments are always flushed directly."),
	own(String, LinkDirKey, "/etc/kserver/links", nil,
		"The directory with the client properties files of cluster links. Each has the address of a source and the login for it."),
	own(String, "log.journal.dir", "", nil,
		"An existing directory for the commit journals of all log directories, on a device of its own. Small batches then take the bandwidth of each device only once. After a crash, a log directory does not open without its journal. If empty, each journal is in its log directory."),
	own(List, "lost.log.dirs", "", emptyable(),
		"Ids (directory.id) of permanently lost log directories, separated by commas. If a directory is missing at startup, the broker reports its id and either exits or leaves its partitions offline. With the id listed here, those partitions are recreated empty. It is safe to leave an id in the list, because the replacement directory gets a new id."),
	own(Int, "group.series.heartbeat.interval.ms", "0", atLeast(0),
		"A shorter heartbeat interval, in milliseconds, for groups of 20 or more members during the 30 seconds after each new assignment. It speeds up repeated rebalances, as in a rolling restart, at the cost of more requests. It may be below the minimum heartbeat interval of the group type. It is raised to 1 ms per member, and never exceeds the group's normal interval. Applies to consumer, share and streams groups; 0 disables it."),
	own(Int, "log.max.open.files", "0", between(0, 1<<20),
		"Maximum number of idle segment files kept open; at least 16. 0 means a number that grows with the limit of open files. "+
			"A lower number applies if it does not fit in half of the limit of open files."),
	own(Int, "producer.state.max.entries", "0", atLeast(0),
		"Maximum number of entries of producer state on this broker: one for each producer id in each partition, of up to 200 bytes. "+
			"Near the limit, the longest idle producers without an open transaction expire early. "+
			"0 means one entry for each 4 KiB of memory."),
	own(List, "metrics.listeners", "", emptyable(),
		"Addresses that serve Prometheus metrics at /metrics, as http://host:port or https://host:port, separated by commas. "+
			"They also serve the health checks /livez (the broker is running) and /readyz (it serves clients). Empty disables them. "+
			"If a client listener needs a login, so does a scraper on another machine. With ACLs, it needs Describe on the cluster."),
	own(Boolean, AnonymousMetrics, "false", nil,
		"Whether everyone who can connect to metrics.listeners may read the metrics, even if clients need a login or ACLs. "+
			"The metrics have the names of users, topics and groups."),
	own(Boolean, "metrics.partitions", "false", nil,
		"Whether to also export per-partition metrics: offsets, size, and the lag of each group. Many partitions mean many time series; at most 10,000 partitions are exported."),
	own(String, "profiles.socket", "", notNull{},
		"Absolute path of a Unix socket that serves Go's CPU, heap and goroutine profiles, which kserver diagnose then collects. "+
			"Only the node's own user and root can connect. Empty disables it."),
	own(List, "console.listeners", "", emptyable(),
		"Addresses of the console, a web UI for viewing and managing the cluster, "+
			"as http://host:port or https://host:port separated by commas. Empty disables it. "+
			"HTTPS uses the ssl.* settings, which listener.name.console.ssl.* overrides. Users must log in if any client listener needs a login."),
	own(List, consoleLogins, "", emptyable(),
		"Names of the client listeners through which the console may connect. If none of them takes passwords and one needs no "+
			"authentication, everyone who can reach the console has the permissions of User:ANONYMOUS. Empty means all client listeners, "+
			"and anonymous users only if no listener needs authentication."),
	own(String, consoleClientID, "", notNull{},
		"Client id of the console at the OpenID Connect provider in sasl.oauthbearer.expected.issuer. Empty disables single sign-on."),
	own(Password, consoleClientSecret, null, nil,
		"Secret of "+consoleClientID+", unless that client is public."),
	own(String, consoleScope, "", notNull{},
		"Scopes to request besides openid, separated by spaces. Some providers refresh tokens only with offline_access."),
	own(List, "console.hosts", "", emptyable(),
		"Additional host names that browsers may use to reach the console or the schema registry, separated by commas, such as the name of a reverse proxy. IP addresses, localhost, this machine's names and the hosts in advertised.listeners are always allowed."),
	own(List, "schema.registry.listeners", "", emptyable(),
		"Addresses of the schema registry, as http://host:port or https://host:port separated by commas. Empty disables it. Every broker with this key serves the same schemas; a dedicated controller serves none. HTTPS uses the ssl.* settings, which listener.name.registry.ssl.* overrides."),
	own(List, "schema.registry.authentication.listeners", "", emptyable(),
		"Names of the client listeners whose passwords, tokens and client certificates the schema registry accepts. If one of them needs no authentication, the registry also serves anonymous clients. Empty means all client listeners, and anonymous clients only if no listener needs authentication."),
	own(Long, "schema.registry.max.bytes", "536870912", atLeast(4<<20),
		"Memory for the schemas on a broker, in bytes, above which it refuses new versions. If other brokers or another registry have "+
			"written more than twice as much, the broker stops reading _schemas. If it is not set, new versions are also refused above a "+
			"quarter of the machine's memory."),
	own(String, "audit.log", "", notNull{},
		"Audit log file. It gets one JSON line for each login, denied request, reset of group offsets and change of cluster metadata, "+
			"with the principal, client address, action and result. "+
			"The value log writes these lines to the broker's own log; empty disables auditing."),
	own(Long, "audit.log.max.bytes", "104857600", atLeast(4096),
		"Size at which the audit.log file is rotated, in bytes. The previous file is kept in the same directory with the suffix .1."),
	bound(clusterWide(own(Long, "replica.move.throttled.rate", "104857600", atLeast(1),
		"Bytes per second at which a broker copies the replicas that reassignments add to it. Records produced during the copy "+
			"do not count, so a move always finishes. Replicas in follower.replication.throttled.replicas use Kafka's throttle instead.")),
		func(b *Broker, rate int64) { b.Replication.MoveThrottle = rate }),
	own(String, GroupsClaim, "", claimPath{},
		"Claim of an OAuth token that lists the user's groups, such as groups or realm_access.roles. ACLs and super.users "+
			"can then name Group:NAME. Empty means that nobody has groups."),
	own(Long, "shutdown.timeout.ms", "30000", between(0, 3600000),
		"Time the broker waits at shutdown for in-flight requests to complete, in milliseconds."),
}

// own makes the Def of a key that only kserver has.
func own(t Type, name, def string, valid Validator, doc string) *Def {
	d := row(t, name, def, valid, ReadOnly, doc)
	d.Ours, d.KafkaDefault = true, nil
	return d
}

// clusterWide lets one of kserver's own keys be changed at run time. A broker key must also be bound
// or live, unless it is the default of a topic key.
func clusterWide(d *Def) *Def {
	d.Update = ClusterWide
	return d
}

// clusterID accepts the text form of a Kafka Uuid.
type clusterID struct{}

func (clusterID) String() string { return "22 characters of URL-safe base64" }

func (clusterID) check(key string, v any) string {
	text := v.(string)
	for _, c := range []byte(text) {
		if !(c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '-' || c == '_') {
			return invalidValue(key, text, "Only letters, digits, - and _ are allowed")
		}
	}
	if len(text) != 22 {
		return invalidValue(key, text, "Must be 22 characters long, as kafka-storage random-uuid prints them")
	}
	return ""
}
