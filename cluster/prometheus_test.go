//go:build e2e

package cluster

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/testkit"
)

// startPrometheus runs Prometheus with our alerts until the test ends, and returns its address. It
// scrapes the nodes every second.
func startPrometheus(t *testing.T, program string, nodes []*Broker) string {
	t.Helper()
	alerts, err := filepath.Abs("../monitoring/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var targets []string
	for _, b := range nodes {
		u, err := url.Parse(b.Metrics()[0])
		if err != nil {
			t.Fatal(err)
		}
		targets = append(targets, `"`+u.Host+`"`)
	}
	dir := t.TempDir()
	config := fmt.Sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs: [{job_name: kserver, static_configs: [{targets: [%s]}]}]
`, alerts, strings.Join(targets, ", "))
	if err := os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o644); err != nil {
		t.Fatal(err)
	}
	address := freeAddresses(t, 1)[0]
	cmd := exec.Command(program, "--config.file", filepath.Join(dir, "prometheus.yml"), "--storage.tsdb.path", filepath.Join(dir, "data"),
		"--web.listen-address", address, "--log.level", "warn")
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	server := testkit.Run(t, cmd)
	t.Cleanup(func() {
		if err := server.Terminate(time.Minute); err != nil || server.Wait() != 0 {
			t.Errorf("prometheus: %v, %v", err, server.Err())
		}
	})
	return address
}

// asked is a response from Prometheus.
type asked struct {
	Status, Error string
	Data          struct {
		Result []json.RawMessage
		Groups []struct {
			Rules []struct{ Name, Health, LastError string }
		}
	}
}

func askPrometheus(t *testing.T, address, path string) (answer asked) {
	t.Helper()
	resp, err := http.Get("http://" + address + "/api/v1/" + path)
	if err != nil {
		return asked{Status: err.Error()} // it has just started
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &answer); err != nil {
		answer.Status = string(text)
	}
	return answer
}

// Each dashboard expression has data when Prometheus scrapes a cluster, and each alert can be evaluated.
func TestPrometheus(t *testing.T) {
	program, err := exec.LookPath("prometheus")
	if err != nil {
		t.Skip("there is no prometheus in the PATH; .ci/run monitoring brings it")
	}
	text, err := os.ReadFile("../monitoring/grafana.json")
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &dashboard); err != nil {
		t.Fatal(err)
	}

	nodes := startNodes(t, 3, "metrics.listeners", "http://127.0.0.1:0", "broker.session.timeout.ms", "2000", "broker.heartbeat.interval.ms", "200",
		"remote.log.storage.url", "file://"+t.TempDir())
	prometheus := startPrometheus(t, program, nodes)
	ctx := testContext(t)
	cl := client(t, nodes[0], kgo.DefaultProduceTopic("t"))
	admin := kadm.NewClient(cl)
	createOnNodes(t, nodes, cl, "t", 3, 3, nil)
	produce := func() {
		t.Helper()
		if err := cl.ProduceSync(ctx, kgo.StringRecord("v")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	produce()
	offsets := make(kadm.Offsets)
	for p := range int32(3) {
		offsets.Add(kadm.Offset{Topic: "t", Partition: p, LeaderEpoch: -1})
	}
	if err := admin.CommitAllOffsets(ctx, "g", offsets); err != nil {
		t.Fatal(err)
	}
	missing := kmsg.NewPtrDeleteTopicsRequest()
	missing.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: kmsg.StringPtr("none")}}
	if _, err := missing.RequestWith(ctx, cl); err != nil {
		t.Fatal(err)
	}
	stopBroker(t, nodes[2]) // so that something is wrong
	nodes[2] = nil

	grafana := strings.NewReplacer("$__rate_interval", "5s", "$job", "kserver", "$instance", ".*", "$group", ".*")
	exprs := 0
	for _, p := range dashboard.Panels {
		for _, target := range p.Targets {
			exprs++
			var answer asked
			testkit.Slow.WaitFor(t, "data of the panel "+p.Title, func() bool {
				produce() // rates need ongoing traffic
				answer = askPrometheus(t, prometheus, "query?query="+url.QueryEscape(grafana.Replace(target.Expr)))
				if answer.Status == "error" {
					t.Fatalf("%s: %s\n%s", p.Title, answer.Error, target.Expr)
				}
				return len(answer.Data.Result) > 0
			})
		}
	}
	if exprs < 30 {
		t.Errorf("the dashboard has %d expressions", exprs)
	}
	testkit.Slow.WaitFor(t, "the alerts", func() bool {
		rules := 0
		for _, g := range askPrometheus(t, prometheus, "rules").Data.Groups {
			for _, r := range g.Rules {
				if r.LastError != "" {
					t.Fatalf("%s: %s", r.Name, r.LastError)
				}
				if r.Health != "ok" {
					return false
				}
				rules++
			}
		}
		return rules > 10
	})
}
