package interop

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/broker"
	"kserver/interop/tools"
)

// testTimeout bounds one test's waiting. It is far above what any test needs, so that a loaded
// machine fails no test, and far below the run's own limit.
const testTimeout = 4 * time.Minute

// suite is set by TestMain and read-only afterwards.
var suite struct {
	// endpoint is where the tests find the broker, or the brokers of a cluster: "host:port,host:port".
	endpoint string
	// spec is for starting more brokers of the kind under test. Kind is empty when the tests use an external broker.
	spec broker.Spec
	work string
	// account holds the credentials for endpoint (SCRAM over TLS), or nil for plaintext.
	account *account
}

// suiteContext is for work that outlives a single test.
var suiteContext = context.Background()

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(runSuite(m))
}

func runSuite(m *testing.M) int {
	work, err := workDir()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	suite.work = work
	if os.Getenv("INTEROP_REQUIRE_ALL") != "" {
		// The first run downloads Kafka's jars, which must not count against a test's deadline.
		if err := locateJava(); err != nil {
			fmt.Fprintln(os.Stderr, "interop:", err)
			return 2
		}
	}
	defer closeDrivers()
	suite.endpoint = firstOf(os.Getenv("KSERVER_ENDPOINT"), os.Getenv("BROKERS"))
	switch {
	case suite.endpoint != "":
	case os.Getenv("INTEROP_SERVER") == string(broker.Apache):
		suite.spec = broker.Spec{Kind: broker.Apache}
	case os.Getenv("KSERVER_BINARY") != "":
		suite.spec = broker.Spec{Kind: broker.Kserver, Binary: os.Getenv("KSERVER_BINARY"), Backend: os.Getenv("KSERVER_IO_BACKEND")}
	default:
		binary, err := buildKserver("..", work)
		if err != nil {
			fmt.Fprintln(os.Stderr, "interop:", err)
			return 2
		}
		suite.spec = broker.Spec{Kind: broker.Kserver, Binary: binary, Backend: os.Getenv("KSERVER_IO_BACKEND")}
	}
	if suite.spec.Kind == "" {
		return m.Run()
	}
	nodes, err := startSuite(filepath.Join(work, "main"))
	if err != nil {
		fmt.Fprintln(os.Stderr, "interop:", err)
		return 2
	}
	code := m.Run()
	for _, b := range nodes { // brokers before dedicated controllers
		if !b.Running() {
			fmt.Fprintln(os.Stderr, "interop: the broker ended during the tests, see", b.LogFile())
			code = 1
		} else if err := b.Terminate(); err != nil {
			fmt.Fprintln(os.Stderr, "interop: stopping the broker:", err)
			code = 1
		}
	}
	if code == 0 && os.Getenv("INTEROP_WORK") == "" {
		os.RemoveAll(work)
	} else {
		fmt.Fprintln(os.Stderr, "interop: the brokers' directories are kept in", work)
	}
	return code
}

// startSuite starts the broker that most tests share, or the cluster that INTEROP_NODES names, and sets suite.endpoint.
func startSuite(dir string) ([]*broker.Broker, error) {
	spec := suite.spec
	spec.Dir = dir
	if dedicated() {
		return startDedicatedSuite(spec)
	}
	size, err := clusterSize()
	if err != nil {
		return nil, err
	}
	if size > 1 {
		spec.Settings = replicated
		nodes, err := broker.StartCluster(suiteContext, spec, size)
		suite.endpoint = addresses(nodes)
		return nodes, err
	}
	b, err := broker.Start(suiteContext, spec)
	if err != nil {
		return nil, err
	}
	suite.endpoint = b.Addr()
	return []*broker.Broker{b}, nil
}

// clusterSize returns the value of INTEROP_NODES, or 1 if it is not set.
func clusterSize() (int, error) {
	n := os.Getenv("INTEROP_NODES")
	if n == "" {
		return 1, nil
	}
	size, err := strconv.Atoi(n)
	if err != nil || size < 2 {
		return 0, fmt.Errorf("INTEROP_NODES is %q, want the size of a cluster or dedicated", n)
	}
	return size, nil
}

// replicated holds the settings of clusters whose topics survive the loss of a node.
var replicated = map[string]string{
	"offsets.topic.replication.factor": "3", "default.replication.factor": "3", "min.insync.replicas": "2",
	"transaction.state.log.replication.factor": "3", "transaction.state.log.min.isr": "2",
	"share.coordinator.state.topic.replication.factor": "3", "share.coordinator.state.topic.min.isr": "2",
}

// addresses returns the nodes as a bootstrap server list.
func addresses(nodes []*broker.Broker) string {
	var all []string
	for _, b := range nodes {
		all = append(all, b.Addr())
	}
	return strings.Join(all, ",")
}

// seeds returns the addresses of the brokers under test as a slice.
func seeds() []string { return strings.Split(suite.endpoint, ",") }

// toolDrivers are the JVMs that run most tools, one per concurrent tool. The first test that needs one
// creates them.
var toolDrivers struct {
	once sync.Once
	idle chan *tools.Driver
}

// closeDrivers ends the tools' JVMs after all tests.
func closeDrivers() {
	for range len(toolDrivers.idle) {
		if err := (<-toolDrivers.idle).Close(); err != nil {
			fmt.Fprintln(os.Stderr, "interop: a JVM of the tools:", err)
		}
	}
}

// locateJava resolves the jars of all Java programs.
func locateJava() error {
	if _, err := tools.Locate(); err != nil {
		return err
	}
	if _, err := tools.LocateConnect(); err != nil {
		return err
	}
	for _, version := range javaVersions {
		if _, err := tools.LocateClient(version, javaVersions[0]); err != nil {
			return err
		}
	}
	return nil
}

// buildKserver builds the kserver of a source tree into dir.
func buildKserver(source, dir string) (binary string, err error) {
	binary = filepath.Join(dir, "kserver")
	build := exec.Command("go", "build", "-o", binary, "./cmd/kserver")
	build.Dir = source
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build kserver: %w\n%s", err, out)
	}
	return binary, nil
}

// workDir returns the parent of the brokers' directories: INTEROP_WORK, or a new temporary directory.
func workDir() (string, error) {
	if dir := os.Getenv("INTEROP_WORK"); dir != "" {
		return dir, os.MkdirAll(dir, 0o755)
	}
	return os.MkdirTemp("", "kserver-interop-")
}

func firstOf(values ...string) string {
	for _, v := range values {
		if v != "" {
			return v
		}
	}
	return ""
}

// testContext ends with the test, or after testTimeout.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

// eventually polls until ok returns nil. On timeout it fails the test with the last error.
func eventually(t *testing.T, what string, ok func() error) {
	t.Helper()
	deadline := time.Now().Add(testTimeout)
	for {
		err := ok()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %v", what, err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// ownAccounts holds the *account for each secured cluster that a single test started, by its addresses.
var ownAccounts sync.Map

// accountAt returns the credentials for these brokers, or nil for plaintext.
func accountAt(addr string) *account {
	if addr == suite.endpoint {
		return suite.account
	}
	stored, _ := ownAccounts.Load(addr)
	a, _ := stored.(*account)
	return a
}

// stoppingNodes holds the addresses of the nodes that were passed to retryEOF.
var stoppingNodes sync.Map

// retryEOF makes later franz-go clients of these nodes retry if a connection ends before its first response. They would take that
// for a wrong TLS setting, and fail their records. It happens if a node of kserver or Kafka stops just after a client has connected.
func retryEOF(nodes ...*broker.Broker) {
	for _, b := range nodes {
		stoppingNodes.Store(b.Addr(), true)
	}
}

// franzConnection returns the options with which franz-go connects to these brokers.
func franzConnection(addr string) []kgo.Opt {
	seeds := strings.Split(addr, ",")
	options := []kgo.Opt{kgo.SeedBrokers(seeds...)}
	if _, stops := stoppingNodes.Load(seeds[0]); stops {
		options = append(options, kgo.AlwaysRetryEOF())
	}
	if a := accountAt(addr); a != nil {
		options = append(options, franzSecurity(a, wayScram)...)
	}
	return options
}

// newKgo makes a franz-go client that is closed with the test.
func newKgo(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	return newKgoAt(t, suite.endpoint, opts...)
}

// newKgoAt is newKgo for other brokers, as "host:port,host:port".
func newKgoAt(t *testing.T, addr string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(slices.Concat(franzConnection(addr), []kgo.Opt{
		kgo.ClientID("interop"),
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.FetchMaxWait(250 * time.Millisecond),
	}, opts)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.CloseAllowingRebalance)
	return client
}

// newAdmin makes an admin client that is closed with the test.
func newAdmin(t *testing.T) *kadm.Client {
	t.Helper()
	return kadm.NewClient(newKgo(t))
}

// uniqueName makes a name for topics and groups from the test's name.
func uniqueName(t *testing.T) string {
	name := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' {
			return r
		}
		return '-'
	}, t.Name())
	return fmt.Sprintf("%.180s-%x", name, time.Now().UnixNano())
}

// newTopic creates a topic with configs given as "name=value" and deletes it when the test ends. It
// waits until the topic is usable, because Apache Kafka responds to CreateTopics before its metadata
// cache has the topic. TestReadYourOwnWrite checks that kserver needs no such wait.
func newTopic(t *testing.T, partitions int, settings ...string) string {
	t.Helper()
	name := uniqueName(t)
	newTopicAt(t, suite.endpoint, name, partitions, settings...)
	return name
}

func newTopicAt(t *testing.T, addr, name string, partitions int, settings ...string) {
	t.Helper()
	ctx := testContext(t)
	admin := kadm.NewClient(newKgoAt(t, addr))
	configs := make(map[string]*string)
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		configs[key] = &value
	}
	if _, err := admin.CreateTopic(ctx, int32(partitions), -1, configs, name); err != nil {
		t.Fatalf("create topic %s: %v", name, err)
	}
	t.Cleanup(func() { deleteTopics(addr, name) })
	eventually(t, "topic "+name, func() error {
		offsets, err := admin.ListEndOffsets(ctx, name)
		if err == nil {
			err = offsets.Error()
		}
		if err == nil && len(offsets[name]) != partitions {
			err = fmt.Errorf("%d of %d partitions", len(offsets[name]), partitions)
		}
		return err
	})
}

// deleteTopics cleans up for a broker that keeps running. Errors do not affect the test's result.
func deleteTopics(addr string, names ...string) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	client, err := kgo.NewClient(franzConnection(addr)...)
	if err != nil {
		return
	}
	defer client.Close()
	_, _ = kadm.NewClient(client).DeleteTopics(ctx, names...)
}

// restartable starts a separate broker for a test that stops it. It skips the test if the suite uses an
// external broker.
func restartable(t *testing.T) *broker.Broker {
	t.Helper()
	return restartableWith(t, func(*broker.Spec) {})
}

// restartableWith is like restartable, but applies change to the broker's spec.
func restartableWith(t *testing.T, change func(*broker.Spec)) *broker.Broker {
	t.Helper()
	if suite.spec.Kind == "" {
		t.Skip("the broker under test was not started here")
	}
	spec := suite.spec
	spec.Dir = filepath.Join(suite.work, uniqueName(t))
	change(&spec)
	b, err := broker.Start(testContext(t), spec)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if b.Running() {
			if err := b.Kill(); err != nil {
				t.Error(err)
			}
		}
		if !t.Failed() {
			os.RemoveAll(spec.Dir)
		}
	})
	return b
}

// javaTools skips the test when Kafka's tools cannot run here, unless INTEROP_REQUIRE_ALL is set.
func javaTools(t *testing.T) *tools.Java {
	t.Helper()
	java, err := tools.Locate()
	if errors.Is(err, tools.ErrUnavailable) && os.Getenv("INTEROP_REQUIRE_ALL") == "" {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return java
}

// wantCode compares a Kafka error code with the one expected.
func wantCode(t *testing.T, what string, got, want int16) {
	t.Helper()
	if got != want {
		t.Errorf("%s: error code %d (%v), want %d (%v)", what, got, kerr.TypedErrorForCode(got), want, kerr.TypedErrorForCode(want))
	}
}
