package interop

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/broker"
	"kserver/interop/tools"
)

// migrationTimeout bounds a test of a migration. Like testTimeout it is far above what the test needs.
const migrationTimeout = 12 * time.Minute

// migrationSize is the number of brokers, and of controllers, in a cluster that is migrated.
const migrationSize = 3

// snapshotInterval is how often the nodes write a metadata snapshot.
const snapshotInterval = 5 * time.Second

// consent is the setting that allows standbys to take over the quorum.
const consent = "controller.takeover.enable=true"

// kafkaLayout describes a cluster of Apache Kafka.
type kafkaLayout struct {
	release string
	dynamic bool // the quorum is dynamic (KIP-853)
	// dedicated separates controllers and brokers, and secures them with TLS, SCRAM and ACLs.
	dedicated bool
	settings  map[string]string // further settings of every node
}

// String names a subtest, such as 4.4-dynamic.
func (l kafkaLayout) String() string {
	name := l.release[:strings.LastIndex(l.release, ".")]
	if l.dynamic {
		name += "-dynamic"
	}
	if l.dedicated {
		name += "-dedicated"
	}
	return name
}

// newGroups reports whether the release has consumer groups (KIP-848) and share groups.
func (l kafkaLayout) newGroups() bool { return !strings.HasPrefix(l.release, "3.") }

// migration is a cluster that begins as Apache Kafka, and whose nodes can change to kserver and back.
type migration struct {
	kafkaLayout
	t     *testing.T
	ctx   context.Context
	begin time.Time
	// In a cluster of combined nodes, controllers and brokers are the same.
	controllers, brokers []*broker.Broker
	addr                 string   // of all brokers; clients of this address log in as "client"
	operator             *account // a super user; nil for plaintext
	// flags log kserver's commands in as the operator. kserver migrate also takes controllerFlags.
	flags, controllerFlags []string
	// client and admin are logged in as the operator.
	client *kgo.Client
	admin  *kadm.Client

	clientFailed atomic.Bool // a client of repeat has given up
}

// startMigration starts a cluster of Apache Kafka, and kills it when the test ends.
func startMigration(t *testing.T, layout kafkaLayout) *migration {
	t.Helper()
	if suite.spec.Kind != broker.Kserver {
		t.Skip("kserver is not what is tested")
	}
	_, err := tools.LocateServer(layout.release)
	available(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), migrationTimeout)
	t.Cleanup(cancel)
	m := &migration{kafkaLayout: layout, t: t, ctx: ctx, begin: time.Now()}

	spec := suite.spec
	spec.Kind, spec.Release, spec.DynamicQuorum, spec.Heap = broker.Apache, layout.release, layout.dynamic, "256m"
	spec.Dir, spec.Settings = filepath.Join(suite.work, uniqueName(t)), maps.Clone(replicated)
	maps.Copy(spec.Settings, map[string]string{
		"log.cleaner.dedupe.buffer.size": "8388608", // the default would fill half of the heap
		// Nodes keep little of the metadata log before their newest snapshot.
		"metadata.log.max.snapshot.interval.ms": fmt.Sprint(snapshotInterval.Milliseconds()),
		"metadata.log.segment.ms":               "5000", "metadata.max.retention.ms": "10000",
	})
	maps.Copy(spec.Settings, layout.settings)
	if layout.newGroups() {
		spec.Settings["share.coordinator.state.topic.num.partitions"] = "4"
	}
	if layout.dedicated {
		m.startDedicated(spec)
	} else {
		if m.brokers, err = broker.StartCluster(ctx, spec, migrationSize); err != nil {
			t.Fatal(err)
		}
		killWithTest(t, m.brokers, spec.Dir)
		m.controllers, m.addr = m.brokers, addresses(m.brokers)
	}
	retryEOF(m.brokers...)
	m.client = m.clientOf(m.operator)
	m.admin = kadm.NewClient(m.client)
	m.awaitInSync()
	m.logf("Kafka %s is running", layout.release)
	return m
}

// startDedicated starts controllers that require client certificates, and brokers that require SCRAM.
func (m *migration) startDedicated(spec broker.Spec) {
	t := m.t
	t.Helper()
	s, err := newSecured(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	operator, operatorErr := s.newAccount("admin")
	client, clientErr := s.newAccount("client")
	if err := errors.Join(operatorErr, clientErr); err != nil {
		t.Fatal(err)
	}
	m.operator, spec.TLS = operator, operator.tls()
	login := s.properties(wayScram, "scram.ScramLoginModule", "admin", operator.password)
	m.flags = []string{"--command-config", writeFile(t, "client.properties", login)}
	m.controllerFlags = []string{"--controller-config", s.file("controller.properties")}
	m.must(writeProperties(s.file("controller.properties"), map[string]string{
		"security.protocol": "SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": s.file("ca.pem"),
		"ssl.keystore.type": "PEM", "ssl.keystore.location": s.file("admin.pem"),
	}))
	for _, user := range []string{"admin", "broker", "client"} {
		spec.Users = append(spec.Users, fmt.Sprintf("%s=[name=%s,password=%q]", wayScram, user, passwordOf(user)))
	}
	maps.Copy(spec.Settings, s.nodeSettings())
	maps.Copy(spec.Settings, map[string]string{
		"listener.security.protocol.map":           "CONTROLLER:SSL,SASL_SSL:SASL_SSL",
		"listener.name.controller.ssl.client.auth": "required",
		"ssl.principal.mapping.rules":              "RULE:^CN=([^,]+),.*$/$1/",
		"super.users":                              "User:broker;User:admin",
	})
	if m.controllers, err = broker.StartControllers(m.ctx, spec, migrationSize); err != nil {
		t.Fatal(err)
	}
	killWithTest(t, m.controllers, spec.Dir)

	spec.Settings = maps.Clone(spec.Settings)
	maps.Copy(spec.Settings, map[string]string{
		"security.inter.broker.protocol": "SASL_SSL", "sasl.mechanism.inter.broker.protocol": wayScram, "sasl.enabled.mechanisms": wayScram,
		"listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config": scramLogin("broker"),
	})
	if m.brokers, err = broker.StartBrokers(m.ctx, spec, migrationSize, m.controllers); err != nil {
		t.Fatal(err)
	}
	killWithTest(t, m.brokers, spec.Dir)
	m.addr = addresses(m.brokers)
	ownAccounts.Store(m.addr, client)
	t.Cleanup(func() { ownAccounts.Delete(m.addr) })
}

// clientOf returns a client that logs in with an account, or a plaintext client for nil.
func (m *migration) clientOf(a *account) *kgo.Client {
	m.t.Helper()
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(m.addr, ",")...)}
	if a != nil {
		options = append(options, franzSecurity(a, wayScram)...)
	}
	// Given m.addr, newKgoAt would add the login of "client".
	return newKgoAt(m.t, m.brokers[0].Addr(), options...)
}

// logf logs an event with the time of day, as the nodes do, and with the elapsed seconds.
func (m *migration) logf(format string, args ...any) {
	m.t.Helper()
	m.t.Logf("%s %3.0f s: %s", time.Now().Format(time.TimeOnly), time.Since(m.begin).Seconds(), fmt.Sprintf(format, args...))
}

// must fails the test if any of errs is an error.
func (m *migration) must(errs ...error) {
	m.t.Helper()
	if err := errors.Join(errs...); err != nil {
		m.t.Fatal(err)
	}
}

// nodes returns all nodes in the order of their ids, which begin at 1.
func (m *migration) nodes() []*broker.Broker {
	if m.dedicated {
		return slices.Concat(m.controllers, m.brokers)
	}
	return m.brokers
}

// toKserver stops a node and starts kserver in its place.
func (m *migration) toKserver(b *broker.Broker, overrides ...string) {
	m.t.Helper()
	m.logf("node %d changes to kserver %v", b.ID(), overrides)
	stop(m.t, b)
	b.UseKserver(overrides...)
	m.must(b.Run(m.ctx))
}

// toKafka stops a node and starts Apache Kafka in its place.
func (m *migration) toKafka(b *broker.Broker) {
	m.t.Helper()
	m.logf("node %d changes to Kafka", b.ID())
	stop(m.t, b)
	b.UseKafka()
	m.must(b.Run(m.ctx))
}

// command runs a command of kserver against the cluster, and returns its standard output.
func (m *migration) command(args ...string) []byte {
	m.t.Helper()
	connection := append([]string{"-b", m.addr, "--timeout", testTimeout.String()}, m.flags...)
	cmd := exec.CommandContext(m.ctx, suite.spec.Binary, slices.Concat(args, connection)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		m.t.Fatalf("kserver %s: %v\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return out
}

// migrationStatus is the output of kserver migrate status.
type migrationStatus struct {
	Nodes []struct{ Runs string }
	Next  struct {
		Action, Instruction string
		Node                int32
	}
	WayBack string `json:"way_back"`
}

// awaitStatus waits until kserver migrate status says that the next step is safe.
func (m *migration) awaitStatus() (status migrationStatus) {
	m.t.Helper()
	args := []string{"migrate", "status", "--wait", "--output", "json"}
	m.must(json.Unmarshal(m.command(append(args, m.controllerFlags...)...), &status))
	return status
}

// loggedFailure matches kserver's errors, and Kafka's failures to load metadata or the state of a coordinator.
// Clients often do not notice these.
var loggedFailure = regexp.MustCompile(`(?m)^.*(level=ERROR | ERROR .*(Error loading|Failed to load|Encountered .*fault)).*$`)

// wantCleanLogs checks all that the nodes have logged, except for the lines that contain an expected text.
func (m *migration) wantCleanLogs(expected ...string) {
	m.t.Helper()
	for _, b := range m.nodes() {
		text, err := os.ReadFile(b.LogFile())
		m.must(err)
		lines := slices.DeleteFunc(loggedFailure.FindAllString(string(text), -1), func(line string) bool {
			return slices.ContainsFunc(expected, func(part string) bool { return strings.Contains(line, part) })
		})
		for _, line := range lines[:min(len(lines), 3)] {
			m.t.Errorf("node %d has logged: %s", b.ID(), line)
		}
	}
}

// awaitInSync waits until every broker is listed, and is in the ISR of all partitions.
func (m *migration) awaitInSync() {
	m.t.Helper()
	eventually(m.t, "all replicas in sync", func() error {
		metadata, err := m.admin.Metadata(m.ctx)
		if err != nil {
			return err
		}
		if len(metadata.Brokers) != migrationSize {
			return fmt.Errorf("the brokers are %v", metadata.Brokers.NodeIDs())
		}
		metadata.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.ISR) != migrationSize || p.Leader < 0 {
				err = fmt.Errorf("%s-%d has the leader %d and the ISR %v", p.Topic, p.Partition, p.Leader, p.ISR)
			}
		})
		return err
	})
}

// awaitTrimmed waits until every node has deleted the beginning of its metadata log, which it does only
// when it has a snapshot. Kafka checks its retention once a minute.
func (m *migration) awaitTrimmed() {
	m.t.Helper()
	for _, b := range m.nodes() {
		m.awaitDeleted(filepath.Join(b.DataDir(), "__cluster_metadata-0", "00000000000000000000.log"))
	}
	m.logf("the metadata logs are trimmed")
}

// awaitExpiry waits until the nodes no longer serve what their metadata logs hold now. A node deletes a snapshot when its log
// starts at the next one.
func (m *migration) awaitExpiry(nodes ...*broker.Broker) {
	m.t.Helper()
	var newest []string
	for _, b := range nodes {
		snapshots, err := filepath.Glob(filepath.Join(b.DataDir(), "__cluster_metadata-0", "*.checkpoint"))
		m.must(err)
		newest = append(newest, slices.Max(snapshots))
	}
	for _, snapshot := range newest {
		m.awaitDeleted(snapshot)
	}
}

func (m *migration) awaitDeleted(file string) {
	m.t.Helper()
	eventually(m.t, "a trimmed metadata log", func() error {
		if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) {
			return errors.Join(fmt.Errorf("%s is not deleted", file), err)
		}
		return nil
	})
}
