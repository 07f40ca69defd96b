//go:build e2e

package main

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/metrics"
	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
	"kserver/internal/testkit/testport"
	"kserver/protocol/operations"
)

func expectHTTP(t *testing.T, url string, code int, text string) {
	t.Helper()
	resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	named := strings.Contains(string(body), "orders") && !strings.HasSuffix(url, metrics.Path)
	if resp.StatusCode != code || !strings.Contains(string(body), text) || named {
		t.Errorf("%s: %s, want %d, %q and no topic name:\n%.500s", url, resp.Status, code, text, body)
	}
}

// The commands and the HTTP checks follow a cluster that loses one node, gets it back, and then loses its quorum.
func TestClusterHealth(t *testing.T) {
	t.Parallel()
	slowtest.SkipIfShort(t)
	var settings [4][]string
	var stop [4]func()
	var brokers, endpoints [4]string
	layout := testkit.NewLayout(t, testkit.AllCombined(3)...)
	for id := 1; id <= 3; id++ {
		brokers[id], endpoints[id] = layout.Nodes[id-1].BrokerAddress, "http://"+testport.Address(t)
		settings[id] = layout.Settings(id, "metrics.listeners", endpoints[id],
			"broker.session.timeout.ms", "60000", "controller.quorum.election.timeout.ms", "1000")
	}
	start := func(id int) { _, stop[id] = serveWith(t, settings[id]...) }
	var starting sync.WaitGroup
	for id := 1; id <= 3; id++ {
		starting.Go(func() { start(id) })
	}
	starting.Wait()
	u := user{t, []string{cli.EnvBootstrap + "=" + brokers[1]}}
	const wait = "cluster health --wait --timeout 2m"
	u.contains(exitOK, wait, "the cluster is healthy")
	u.run(exitOK, "topic", "create", "orders", "-p", "3", "-r", "3", "-c", "min.insync.replicas=2")
	u.contains(exitOK, wait+" --node 2", "node 2 is safe to stop")
	u.contains(client.ExitNotFound, wait+" --node 7", "the cluster has no node 7")
	u.contains(client.ExitUsage, "cluster health --node -1", "is not a node ID")
	expectHTTP(t, endpoints[1]+metrics.ClusterPath, http.StatusOK, "ok\n")
	expectHTTP(t, endpoints[1]+metrics.SafeToStopPath, http.StatusOK, "ok\n")
	expectHTTP(t, endpoints[1]+metrics.InSyncPath, http.StatusOK, "ok\n")

	var overview struct{ Controller int }
	text, _ := u.run(exitOK, "cluster", "-o", "json")
	if err := json.Unmarshal([]byte(text), &overview); err != nil {
		t.Fatal(err)
	}
	active := overview.Controller
	for id := 1; id <= 3; id++ {
		u.contains(exitOK, "cluster -b "+brokers[id], fmt.Sprint("controller broker ", active), "3 (ok)")
	}
	expectHTTP(t, endpoints[active]+metrics.Path, http.StatusOK, `kserver_controller_voters{status="up"} 3`)

	// The active controller stays up, so that the answers do not depend on the duration of an election.
	down, other := active%3+1, (active+1)%3+1
	u.environ = []string{cli.EnvBootstrap + "=" + brokers[other]}
	u.run(exitOK, "config", "set", "broker", fmt.Sprint(down), "follower.replication.throttled.rate=1")
	u.run(exitOK, "config", "set", "topic", "orders", "follower.replication.throttled.replicas=*")
	stop[down]()
	u.contains(exitFailed, "cluster health", "3 partitions are under-replicated", fmt.Sprint("problem: broker ", down, " is"),
		"under-replicated: orders/0, orders/1, orders/2", "the cluster is not healthy")
	u.contains(exitFailed, fmt.Sprint("cluster health --node ", other), "risk: 3 partitions would be below min.insync.replicas")
	if code, _, _ := u.execute("cluster", "health", "--wait", "--timeout", "500ms"); code == exitOK {
		t.Error("the wait succeeds while a node is down")
	}
	u.contains(exitOK, fmt.Sprint("cluster health --node ", down), "is safe to stop")
	u.contains(exitOK, "cluster", "(3 under-replicated)", strings.Replace(brokers[down], ":", " ", 1)+" - 0 3 down")
	expectHTTP(t, endpoints[other]+metrics.ClusterPath, http.StatusServiceUnavailable, "[-]3 partitions are under-replicated")
	expectHTTP(t, endpoints[other]+metrics.SafeToStopPath, http.StatusServiceUnavailable, "[-]the quorum would lose its majority")
	expectHTTP(t, endpoints[other]+metrics.InSyncPath, http.StatusOK, "ok\n")
	expectReducedStatus(t, brokers[other], int32(active), int32(down))

	// The node comes back, but the throttle keeps it from catching up.
	noise := make([]byte, 256<<10)
	rand.Read(noise)
	u.run(exitOK, "produce", "orders", "-p", "0", "-f", u.file(strings.Repeat(hex.EncodeToString(noise)+"\n", 20)))
	start(down)
	expectHTTP(t, endpoints[down]+metrics.ReadyPath, http.StatusOK, "ok\n")
	expectHTTP(t, endpoints[down]+metrics.InSyncPath, http.StatusServiceUnavailable, "[-]replicas failed: ")
	u.run(exitOK, "config", "set", "topic", "orders", "follower.replication.throttled.replicas=")
	u.contains(exitOK, wait+" -o json", `"healthy": true, "problems": [],`)

	stop[down]()
	stop[active]()
	testkit.Slow.Eventually(t, "the leader to notice", func() error {
		if text, _ := u.run(exitFailed, "cluster", "health"); !strings.Contains(text, "no active controller responds") {
			return errors.New(text)
		}
		return nil
	})
	u.contains(exitOK, "cluster", "controller none", "may be out of date")
}

// expectReducedStatus asks as a client that is not told the private APIs, which is how Apache Kafka looks.
func expectReducedStatus(t *testing.T, address string, active, down int32) {
	t.Helper()
	cl, err := kgo.NewClient(append(client.PrivateAPIs(), kgo.SeedBrokers(address), kgo.SoftwareNameAndVersion("other", "1"))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := client.AlterNodeState(t.Context(), cl, operations.AlterNodeState{Node: 1}); !errors.Is(err, client.ErrUnsupported) {
		t.Errorf("AlterNodeState: %v", err)
	}
	s, err := client.Status(t.Context(), cl)
	if err != nil {
		t.Fatal(err)
	}
	if !s.Reduced || s.Controller != active || s.Health.UnderReplicated.Total != 3 || s.Node(down).AsBroker != operations.RoleDown ||
		!strings.Contains(fmt.Sprint(s.Node(active).StopRisks), "3 partitions would be below") || len(s.Health.Unchecked) != 1 {
		t.Errorf("%+v", s)
	}
}

// No other broker can lead, so the metadata does not show that a partition is offline.
func TestSingleNodeWithAMissingPartition(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	u, stop := serveWith(t, "log.dirs", dir)
	u.run(exitOK, "produce", "t", "--value", "v")
	stop()
	if err := os.RemoveAll(filepath.Join(dir, "t-0")); err != nil {
		t.Fatal(err)
	}
	u, _ = serveWith(t, "log.dirs", dir)
	u.contains(client.ExitFailed, "cluster health", "1 partition is offline")
}

// The controller learns the same of another node from its heartbeats.
func TestBrokerWithAMissingPartition(t *testing.T) {
	t.Parallel()
	layout, dir := testkit.NewLayout(t, testkit.Controller, testkit.Broker), t.TempDir()
	serveWith(t, layout.Settings(1)...)
	settings := layout.Settings(2, "log.dirs", dir)
	u, stop := serveWith(t, settings...)
	u.run(exitOK, "produce", "t", "--value", "v")
	stop()
	if err := os.RemoveAll(filepath.Join(dir, "t-0")); err != nil {
		t.Fatal(err)
	}
	u, _ = serveWith(t, settings...)
	u.contains(client.ExitFailed, "cluster health", "1 partition is offline")
}

// A single node may be stopped, with a warning. While no broker responds, --wait keeps trying until its timeout.
func TestClusterHealthOfASingleNode(t *testing.T) {
	t.Parallel()
	u, stop := serveWith(t, "log.dirs", t.TempDir())
	u.run(exitOK, "topic", "create", "t")
	u.contains(exitOK, "cluster health", "the cluster is healthy", "1 up active in-service yes, with an outage")
	u.contains(exitOK, "cluster health --node 1", "node 1 is safe to stop", "warning: 1 partition with a single replica will be offline")
	stop()
	u.contains(client.ExitUnreachable, "cluster health --wait --timeout 1s")
}
