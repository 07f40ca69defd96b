package rules

// rule is a row of the import table. A pattern that ends in /... matches a package and all packages under it.
type rule struct {
	pattern string
	imports []string
}

// allowed lists which of our packages each package may import. A package's own row applies, or else the first that matches.
//
// The rows are ordered from the bottom of the architecture to the top, and no package may import one from a later
// row, even if a pattern matches it. A commit that loosens a row must give the reason.
var allowed = []rule{
	// Leaves.
	{"protocol/recordbatch", nil},
	{"protocol/recordbatch/recordbatchtest", []string{"protocol/recordbatch"}},
	{"protocol/flexible", nil},
	{"protocol/operations", nil},
	{"internal/lag", []string{"protocol/recordbatch"}},
	{"internal/health", []string{"protocol/operations"}},
	{"internal/invariants", nil},
	{"internal/testkit/testport", nil},
	{"internal/testkit", []string{"internal/testkit/testport"}},
	{"internal/machine", nil},
	{"internal/...", []string{"internal/clock"}},

	// Security.
	{"security/acl", nil},
	{"security/audit", nil},
	{"security/awsidentity", nil},
	{"security/providers", nil},
	{"security/certificates/...", []string{"security/certificates/..."}},
	{"security/sasl", []string{"security/certificates"}},
	{"security/sasl/kerberos", []string{"security/sasl"}},
	{"security/sso", []string{"security/certificates", "security/sasl"}},
	{"security/sso/ssotest", nil},
	{"security/clientconfig", []string{
		"security/awsidentity", "security/certificates", "security/providers", "security/sasl/...", "security/sso",
	}},

	// Schemas. They know neither brokers nor HTTP.
	{"schema/format/...", []string{"schema/format"}},
	{"schema/avro/...", []string{"schema/avro/...", "schema/format/...", "protocol/recordbatch"}},
	{"schema/jsonschema/...", []string{"schema/format/..."}},
	{"schema/protobuf/...", []string{"schema/format/..."}},
	{"schema", []string{"schema/format"}},
	{"schema/parsers", []string{"schema", "schema/avro", "schema/format", "schema/jsonschema", "schema/protobuf"}},
	{"schema/catalog", []string{"schema", "schema/format"}},
	{"schema/store/...", []string{"schema", "schema/catalog", "schema/format", "schema/store"}},

	// Network, protocol and storage. They know nothing of the cluster.
	{"sendfile", nil},
	{"diskpolicy", nil},
	{"pagecache", []string{"diskpolicy"}},
	{"netio/uring/...", []string{"netio/uring"}},
	{"netio", []string{"netio/uring", "sendfile"}},
	{"protocol", []string{"protocol/flexible", "protocol/recordbatch"}},
	{"engine/vfs", nil},
	{"engine/objstore", nil},
	{"engine/objstore/s3", []string{"engine/objstore", "security/awsidentity"}},
	{"engine/objstore/...", []string{"engine/objstore"}},
	{"engine/internal/parallel", nil},
	{"engine/internal/place", nil},
	{"engine/internal/ondisk", []string{"engine/vfs", "pagecache", "protocol/recordbatch"}},
	{"engine/index", []string{"engine/internal/ondisk", "engine/vfs", "protocol/recordbatch"}},
	{"engine/producer", []string{"engine/index", "engine/internal/ondisk", "engine/vfs", "protocol/recordbatch"}},
	{"engine/journal", []string{"engine/internal/ondisk", "engine/internal/parallel", "engine/vfs", "protocol/recordbatch"}},
	{"engine/internal/segment", []string{
		"engine/index", "engine/internal/ondisk", "engine/vfs", "pagecache", "protocol/recordbatch", "sendfile",
	}},
	{"engine/internal/compact", []string{
		"engine/index", "engine/internal/ondisk", "engine/internal/segment", "engine/producer", "engine/vfs", "pagecache",
		"protocol/recordbatch",
	}},
	{"engine/internal/background", nil},
	{"engine/internal/disk", []string{"engine/internal/background", "engine/internal/ondisk", "engine/internal/parallel", "engine/vfs"}},
	{"engine/internal/commit/schedule", nil},
	{"engine/internal/commit", []string{
		"diskpolicy", "engine/internal/background", "engine/internal/commit/schedule", "engine/internal/disk", "engine/internal/ondisk",
		"engine/internal/parallel", "engine/internal/segment", "engine/journal", "engine/vfs", "pagecache",
	}},
	{"engine/internal/partlog", []string{
		"diskpolicy", "engine/index", "engine/internal/background", "engine/internal/commit", "engine/internal/compact", "engine/internal/disk",
		"engine/internal/ondisk", "engine/internal/parallel", "engine/internal/segment", "engine/producer",
		"engine/vfs", "pagecache", "protocol/recordbatch", "sendfile",
	}},
	{"engine/internal/logtest", []string{
		"engine/internal/ondisk", "engine/internal/partlog", "engine/internal/segment", "engine/vfs", "internal/testkit/sweep",
		"protocol/recordbatch",
	}},
	// Work on a view of a log. None of these knows the manager, or another of them.
	{"engine/internal/cleaner", []string{
		"engine/internal/compact", "engine/internal/disk", "engine/internal/partlog", "engine/internal/segment", "engine/vfs",
	}},
	{"engine/internal/scrub", []string{
		"engine/internal/ondisk", "engine/internal/partlog", "engine/internal/segment", "engine/vfs", "pagecache", "protocol/recordbatch",
	}},
	{"engine/internal/upload", []string{"engine/index", "engine/internal/partlog", "engine/internal/segment", "protocol/recordbatch"}},
	{"engine", []string{
		"diskpolicy", "engine/index", "engine/internal/...", "engine/journal", "engine/producer", "engine/vfs", "pagecache",
		"protocol/recordbatch", "sendfile",
	}},
	{"engine/inspect", []string{"engine/...", "protocol/recordbatch"}},

	// Settings, metadata and connections to other nodes.
	{"cluster/configs", []string{"engine", "engine/objstore", "protocol/...", "security/acl", "security/certificates", "security/sasl"}},
	{"cluster/metadata", []string{"protocol/...", "security/acl"}},
	{"cluster/policy", []string{"cluster/configs", "cluster/metadata", "protocol", "protocol/operations"}},
	{"cluster/agreement", []string{"cluster/configs", "cluster/metadata", "engine", "protocol/operations"}},
	{"cluster/peer/...", []string{"cluster/peer", "protocol", "security/sasl"}},
	{"cluster/transport", []string{
		"cluster/configs", "cluster/metadata", "cluster/peer", "protocol", "protocol/operations", "security/certificates", "security/sasl/...",
	}},
	{"cluster/disks", []string{"cluster/configs", "cluster/metadata", "engine/...", "protocol"}},
	{"cluster/tier/bucket", []string{"cluster/configs", "cluster/metadata", "engine/objstore"}},
	{"cluster/tier/stores", []string{"cluster/configs", "engine/objstore/..."}},

	// Partitions.
	{"cluster/replica/purgatory", nil},
	{"cluster/replica/perbroker", nil},
	{"cluster/replica/state", []string{"cluster/metadata", "cluster/replica/purgatory"}},
	{"cluster/replica/lease", []string{"cluster/metadata", "cluster/peer", "cluster/replica/perbroker"}},
	{"cluster/replica/fetcher", []string{
		"cluster/configs", "cluster/metadata", "cluster/peer", "cluster/replica/lease", "cluster/replica/purgatory", "engine", "protocol/...",
	}},
	{"cluster/replica", []string{
		"cluster/configs", "cluster/metadata", "cluster/peer", "cluster/policy", "cluster/replica/...", "engine/...", "protocol/...",
	}},
	{"cluster/replica/session", []string{"cluster/replica", "protocol"}},
	{"cluster/replica/replicatest", []string{"cluster/metadata", "cluster/replica", "engine"}},

	// Tiered storage.
	{"cluster/tier/manifest", []string{"cluster/metadata", "engine/...", "protocol/flexible", "protocol/operations"}},
	{"cluster/tier/cache", []string{"cluster/tier/manifest", "engine/...", "pagecache", "protocol/recordbatch"}},
	{"cluster/tier/reader", []string{"cluster/replica", "cluster/tier/cache", "cluster/tier/manifest", "engine/..."}},
	{"cluster/tier/backup", []string{
		"cluster/configs", "cluster/metadata", "cluster/replica", "cluster/tier/bucket", "cluster/tier/manifest", "engine/...", "protocol/...",
	}},
	{"cluster/tier", []string{
		"cluster/metadata", "cluster/replica", "cluster/replica/fetcher", "cluster/tier/backup", "cluster/tier/bucket",
		"cluster/tier/manifest", "engine/...", "protocol/...",
	}},

	// The log of the schema registry.
	{"cluster/schemalog", []string{
		"cluster/configs", "cluster/metadata", "cluster/peer", "cluster/replica/...", "engine/...", "protocol/...", "schema/...",
	}},
	{"cluster/schemacheck", []string{"cluster/configs", "protocol/...", "schema/..."}},

	// Coordinators.
	{"cluster/coordinator", []string{"engine/vfs", "protocol/..."}},
	{"cluster/coordinator/coordinatortest", []string{"cluster/coordinator", "protocol/..."}},
	{"cluster/coordinator/group/...", []string{
		"cluster/configs", "cluster/coordinator", "cluster/coordinator/group/...", "protocol/...",
	}},
	{"cluster/coordinator/txn", []string{"cluster/coordinator", "engine/...", "protocol/..."}},
	{"cluster/coordinator/txnrouter", []string{
		"cluster/coordinator", "cluster/coordinator/txn", "cluster/metadata", "cluster/peer", "cluster/replica", "engine/...",
		"protocol/...",
	}},
	{"cluster/coordinator/share/state", []string{"cluster/coordinator", "cluster/peer", "protocol/..."}},
	{"cluster/coordinator/share/deadletter", []string{
		"cluster/configs", "cluster/metadata", "cluster/peer", "cluster/replica", "engine", "protocol/...",
	}},
	{"cluster/coordinator/share", []string{"cluster/coordinator/share/...", "cluster/replica/...", "engine/...", "protocol/..."}},
	{"cluster/coordinator/backend", []string{
		"cluster/coordinator", "cluster/coordinator/group/...", "cluster/coordinator/share/state", "cluster/metadata", "cluster/peer",
		"cluster/replica", "engine/...", "protocol/...",
	}},

	// Cluster links.
	{"cluster/link", []string{
		"cluster/configs", "cluster/coordinator/group", "cluster/coordinator/txn", "cluster/metadata", "cluster/peer", "cluster/replica",
		"engine", "engine/producer", "protocol/...", "security/acl",
	}},
	{"cluster/link/sockets", []string{
		"cluster/configs", "cluster/link", "cluster/peer", "protocol/operations", "security/clientconfig", "security/sasl",
	}},

	// The control plane.
	{"cluster/control/loader", []string{"cluster/metadata"}},
	{"cluster/control/snapshots", []string{"cluster/metadata", "engine/vfs", "protocol/recordbatch"}},
	{"cluster/control/quorum/...", []string{
		"cluster/control/loader", "cluster/control/quorum", "cluster/control/snapshots", "cluster/metadata", "engine/...",
		"protocol/...",
	}},
	{"cluster/control/recovery", []string{
		"cluster/configs", "cluster/control/snapshots", "cluster/metadata", "cluster/peer", "engine/vfs", "protocol", "protocol/recordbatch",
	}},
	{"cluster/control/observer", []string{
		"cluster/control/quorum", "cluster/control/recovery",
		"cluster/control/snapshots", "cluster/metadata", "cluster/peer", "engine/vfs", "protocol/...",
	}},
	{"cluster/control/takeover", []string{
		"cluster/control/quorum", "cluster/control/snapshots", "cluster/metadata", "cluster/peer", "engine/vfs", "protocol/...",
	}},
	{"cluster/control/balancer/planner", nil},
	{"cluster/control/evidence", []string{"cluster/metadata", "protocol/operations"}},
	{"cluster/control/elect", []string{"cluster/control/evidence", "cluster/metadata", "protocol"}},
	{"cluster/control/balancer", []string{
		"cluster/configs", "cluster/control/balancer/planner", "cluster/control/elect", "cluster/control/evidence", "cluster/metadata",
		"protocol", "protocol/operations",
	}},
	{"cluster/control/controller", []string{
		"cluster/configs", "cluster/control/balancer", "cluster/control/elect", "cluster/control/evidence", "cluster/metadata",
		"cluster/agreement", "cluster/policy", "engine", "protocol/...", "security/acl", "security/sasl",
	}},
	{"cluster/control/membership", []string{"cluster/metadata", "cluster/peer", "cluster/replica", "cluster/replica/lease", "protocol"}},
	{"cluster/control", []string{
		"cluster/configs", "cluster/control/...", "cluster/disks", "cluster/metadata", "cluster/peer", "engine/...", "protocol/...",
		"cluster/agreement", "cluster/policy", "security/acl",
	}},
	{"cluster/adopt/...", []string{
		"cluster/configs", "cluster/control/quorum", "cluster/control/snapshots", "cluster/control/takeover", "cluster/metadata",
		"engine/...", "protocol/...",
	}},

	// From the socket to the response.
	{"cluster/api/quota", nil},
	{"cluster/api/usage", []string{"protocol/operations", "protocol/recordbatch"}},
	{"cluster/api/telemetry", []string{"protocol/..."}},
	{"cluster/api/login", []string{
		"cluster/configs", "cluster/metadata", "protocol", "protocol/operations", "security/acl", "security/sasl",
	}},
	{"cluster/api/handlers", []string{
		"cluster/api/login", "cluster/api/quota", "cluster/api/telemetry", "cluster/api/usage", "cluster/configs",
		"cluster/control/controller", "cluster/link", "cluster/policy",
		"cluster/control/quorum", "cluster/control/recovery", "cluster/control/takeover",
		"cluster/coordinator/...", "cluster/metadata", "cluster/peer", "cluster/replica/...", "cluster/schemacheck", "cluster/schemalog",
		"engine/...", "protocol/...", "security/acl", "security/audit", "security/sasl",
	}},
	{"cluster/api/front", []string{"cluster/api/...", "cluster/configs", "engine", "netio", "protocol/...", "security/certificates"}},

	// The node as a whole.
	{"cluster/publish", []string{
		"cluster/api/quota", "cluster/api/telemetry", "cluster/configs", "cluster/control/controller", "cluster/coordinator/...",
		"cluster/disks", "cluster/metadata", "cluster/policy", "cluster/replica", "cluster/tier", "cluster/tier/backup", "engine", "protocol",
		"cluster/agreement",
	}},
	{"cluster/metrics", []string{
		"cluster/api/...", "cluster/control/...", "cluster/coordinator/...", "cluster/metadata", "cluster/peer", "cluster/replica/...",
		"cluster/tier/...", "engine", "netio", "pagecache", "protocol", "protocol/operations", "security/certificates",
		"cluster/schemacheck", "cluster/schemalog", "schema/store", "cluster/link",
	}},
	{"cluster", []string{
		"cluster/adopt", "cluster/agreement",
		"cluster/api/...", "cluster/configs", "cluster/control/...", "cluster/coordinator/...", "cluster/disks",
		"cluster/metadata", "cluster/metrics", "cluster/peer", "cluster/publish", "cluster/replica/...", "cluster/transport",
		"engine/...", "netio", "pagecache", "protocol", "protocol/operations", "security/audit", "security/certificates", "cluster/tier/...",
		"cluster/schemacheck", "cluster/schemalog", "schema/parsers", "schema/store", "cluster/link/...", "security/sasl/kerberos",
	}},
	{"cluster/sim", []string{"cluster/...", "engine/...", "protocol/..."}},

	// Kafka clients. They import neither cluster nor engine.
	{"client/recordtext", []string{"schema/format"}},
	{"client/command", nil},
	{"client", []string{"client/recordtext", "protocol", "protocol/operations"}},
	{"client/records/...", []string{"client", "client/records/...", "protocol/recordbatch", "schema/..."}},
	{"client/schemas", []string{"client", "schema", "schema/format", "schema/parsers"}},
	{"client/verify", []string{"client", "protocol", "protocol/operations", "protocol/recordbatch"}},
	{"client/connflags", []string{"client", "security/clientconfig", "security/sso"}},
	{"client/cli", []string{
		"client", "client/command", "client/connflags", "client/records", "client/recordtext", "client/schemas", "internal/health",
		"client/verify", "protocol/operations", "schema", "schema/format", "schema/parsers", "security/acl", "security/clientconfig",
		"security/sasl", "security/sso",
	}},
	{"web", []string{"security/acl"}},
	{"web/registry", []string{"schema/...", "security/acl", "web"}},
	{"web/console", []string{
		"client", "client/command", "client/records/...", "client/recordtext", "client/schemas", "protocol/operations", "web",
		"schema", "schema/catalog", "security/acl", "security/sso", "web/registry",
	}},

	// Programs.
	{"cmd/kserver/internal/installed", nil},
	{"cmd/kserver/internal/gate", []string{
		"cluster/api/login", "cluster/configs", "protocol", "schema/catalog", "security/acl", "security/audit", "security/certificates",
		"security/sasl", "web",
	}},
	{"cmd/kserver/internal/images", []string{"cluster/configs", "engine", "security/sasl"}},
	{"cmd/kserver/internal/probe", []string{"client", "cluster/configs", "cluster/metrics", "protocol", "security/certificates"}},
	{"cmd/kserver/internal/profiles", nil},
	{"cmd/kserver/internal/diagnose", []string{
		"cluster/configs", "cluster/metrics", "cmd/kserver/internal/probe", "cmd/kserver/internal/profiles", "security/clientconfig",
	}},
	{"cmd/kserver/internal/doctor", []string{
		"client", "protocol/operations",
		"cluster/adopt", "cluster/policy",
		"cluster/configs", "cluster/control/quorum", "cluster/control/recovery", "cluster/peer", "cluster/tier/backup",
		"cluster/tier/bucket", "cluster/tier/stores", "cluster/transport", "cmd/kserver/internal/probe", "engine/...", "netio/...",
		"protocol", "security/sasl",
	}},
	{"cmd/kserver/internal/migrate", []string{
		"client", "cluster/configs", "cluster/control/takeover", "cluster/metadata", "protocol", "protocol/operations",
	}},
	{"cmd/kserver/internal/restore", []string{
		"client", "client/recordtext", "cluster/configs", "cluster/metadata", "cluster/tier/...", "engine/objstore", "protocol/...",
		"schema/catalog", "schema/parsers",
	}},
	{"cmd/kserver", []string{
		"client", "client/cli", "cluster", "cluster/adopt", "cluster/configs", "cluster/control/recovery",
		"cluster/tier/bucket", "cluster/tier/stores", "cmd/kserver/internal/...", "engine/...", "protocol",
		"security/clientconfig", "security/providers", "security/sso", "web/...",
	}},
	{"cmd/kbench/wire", nil},
	{"cmd/kbench/traffic", []string{"cmd/kbench/wire"}},
	{"cmd/kbench/internal/pace", nil},
	{"cmd/kbench/internal/record", []string{"cmd/kbench/...", "protocol/recordbatch"}},
	{"cmd/kbench/...", []string{"client", "client/command", "client/connflags", "cmd/kbench/..."}},
	{"bench/hostile/odd", []string{"protocol/..."}},
	{"bench/...", []string{"bench/...", "cmd/kbench/...", "internal/testkit", "internal/testkit/testport"}},

	// What the end-to-end tests share.
	{"internal/checks/waystest", []string{"client", "protocol", "protocol/operations", "security/sso/ssotest"}},
}

// shared are the leaves that every package in a later row may import.
var shared = []string{
	"internal/clock", "internal/health", "internal/histogram", "internal/idset", "internal/interrupt", "internal/invariants", "internal/lag",
	"internal/lazy", "internal/lifetime", "internal/loglimit", "internal/machine", "internal/placement", "internal/planted",
	"internal/properties", "internal/retention", "internal/dialect", "internal/textfile", "internal/timespan",
	"internal/serial", "internal/size", "internal/testkit/history", "internal/throttle", "internal/usage", "internal/version",
	"engine/internal/place",
}

// clients are the packages that may use clientLibraries outside tests.
var clients = []string{"client/...", "web/...", "cmd/kserver/internal/...", "cmd/kbench/...", "bench/...", "internal/checks/waystest"}

// clientLibraries are the packages of the Kafka client library that talk to a broker.
var clientLibraries = []string{
	"github.com/twmb/franz-go/pkg/kgo", "github.com/twmb/franz-go/pkg/kadm", "github.com/twmb/franz-go/pkg/kfake",
}

// mayUseUnsafe are the packages that may import unsafe.
var mayUseUnsafe = []string{"netio/uring/..."}

// composers put a node, a client or a command together. They may depend on all largeLibraries.
var composers = []string{
	"cluster", "cluster/link/sockets", "cluster/sim", "client/cli", "client/connflags", "security/clientconfig", "bench/volumes",
	"cmd/kbench", "cmd/kserver", "cmd/kserver/internal/diagnose", "cmd/kserver/internal/doctor",
}

// largeLibraries lists the other packages that may depend on a library, directly or not. Each of them makes a test program slower
// to link.
var largeLibraries = map[string][]string{
	"github.com/jcmturner/gokrb5/v8/client": {"security/sasl/kerberos", "cluster/transport"},
	"github.com/aws/aws-sdk-go-v2/aws":      {"security/awsidentity", "engine/objstore/s3", "cluster/tier/stores"},
	"github.com/coreos/go-oidc/v3/oidc":     {"security/sso", "web/console"},
	"golang.org/x/oauth2":                   {"security/sso", "security/sso/ssotest", "web/console", "internal/checks/waystest"},
	"github.com/bufbuild/protocompile/parser": {
		"schema/protobuf", "schema/parsers", "client/records", "client/schemas", "web/console", "web/registry",
		"cmd/kserver/internal/restore",
	},
}
