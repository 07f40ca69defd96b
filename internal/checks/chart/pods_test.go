//go:build e2e

package chart

import (
	"flag"
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"
)

var lastChart = flag.String("last-chart", "", "the `directory` with the chart of the last release, whose image is kserver:last")

var brokerPods = []string{"kafka-0", "kafka-1", "kafka-2"}

// routine runs a step that must neither fail a record nor alarm the operator. Its times are reported, and decide nothing.
func (p *realPods) routine(l *load, name string, step func()) {
	p.t.Helper()
	begun := time.Now()
	step()
	took := time.Since(begun).Round(time.Second)
	p.t.Logf("%s: took %v; the slowest write waited %v", name, took, l.await())
	p.checkCalm(name)
}

// install installs the release, and creates the topic.
func (p *realPods) install(values string) {
	p.t.Helper()
	p.change(values)
	p.kserver("topic create " + topic + " --partitions 6")
}

// replaceLostVolume follows the manual for a broker whose volumes are lost.
func (p *realPods) replaceLostVolume(name string) {
	p.t.Helper()
	p.loseVolumes(name)
	p.begin("config: {lost.log.dirs: '" + p.awaitLine(`lost\.log\.dirs=([\w-]+)`)[1] + "'}")
	p.replace(name)
	p.awaitReplicasOn(0, 1, 2)
	p.kserver("cluster health")
	p.newLines()
}

// The default chart goes through what operators do, and then loses one volume, and two.
func TestPods(t *testing.T) {
	p := newRealPods(t, "plain")
	p.install("brokers: {replicas: 3}")
	l := p.startLoad()
	p.routine(l, "install", func() {})
	p.routine(l, "one pod", func() { t.Log("a replaced pod was ready after", p.replace("kafka-1")) })
	p.routine(l, "update", func() { p.change("config: {num.partitions: 2}") })
	p.routine(l, "all pods", func() { t.Log("all pods were ready after", p.replace(brokerPods...)) })
	p.routine(l, "grow", func() {
		p.change("brokers: {replicas: 4}")
		p.awaitReplicasOn(0, 1, 2, 3)
	})
	p.routine(l, "shrink", func() {
		p.change("brokers: {replicas: 3}")
		p.awaitReplicasOn(0, 1, 2)
	})

	// Not even a new active controller, or a node that replays its metadata, misses the removed broker.
	p.change("config: {num.partitions: 3}")
	removed := regexp.MustCompile(`level=(WARN|ERROR).*(kafka-3|\b(node|broker)=3\b)`)
	for _, line := range p.newLines() {
		if removed.MatchString(line) || alarming.MatchString(line) {
			t.Error("an update after the removal of broker 3:", line)
		}
	}

	p.replaceLostVolume("kafka-0")
	l.await()
	l.finish() // a recovery may lose what the survivor had not copied yet

	p.loseVolumes("kafka-0", "kafka-2")
	p.await("doctor suggests the recovery", func() bool {
		out, _ := p.exec("kafka-1", "doctor")
		return strings.Contains(out, "kserver cluster recover")
	})
	p.begin("recovery: {pod: kafka-1}")
	p.remove("kafka-1")
	p.awaitLine("Nothing was changed")
	p.begin("recovery: {confirm: true}")
	p.remove("kafka-1")
	p.awaitVoters(3)
	p.change("recovery: {pod: '', confirm: false}")
	p.awaitReplicasOn(0, 1, 2)
	p.produce(100)
	p.checkRecords()
}

// A cluster with TLS, users, ACLs from a file, dedicated controllers, racks and journal volumes.
func TestPodsSecured(t *testing.T) {
	p := newRealPods(t, "secured")
	p.secure(new(net.Dialer).DialContext, p.serviceName("*"))
	p.secret("admin", map[string]string{"password": "first"})
	p.secret("alice", map[string]string{"password": "hush"})
	p.options = append(p.options, login("alice", "hush"))
	p.install(`{stableAddresses: true, controllers: {dedicated: true}, racks: {enabled: true}, brokers: {journal: {enabled: true}},
		tls: {secretName: tls}, auth: {secretName: admin, users: [{name: alice, secretName: alice}]},
		apply: {file: "topics: [{name: applied}]"}}`)
	p.kserver("topic describe applied")
	p.kserver("acl add --user alice --topic " + topic + " read write")
	if _, err := p.exec("kafka-controller-0", "acl add --user alice --group readers read"); err != nil {
		t.Fatal(err)
	}
	if out := p.kserver("cluster"); !strings.Contains(out, "zone-0") {
		t.Errorf("the brokers have no rack:\n%s", out)
	}
	l := p.startLoad()
	p.routine(l, "install", func() {})
	p.routine(l, "update", func() { p.change("config: {num.partitions: 2}") })
	p.routine(l, "password", func() {
		must(t, p.call("PATCH", p.path("secrets/admin"), `{"stringData": {"password": "second"}}`, nil))
		all := append([]string{"kafka-controller-0", "kafka-controller-1", "kafka-controller-2"}, brokerPods...)
		t.Log("all pods were ready after", p.replace(all...))
	})
	p.routine(l, "a controller's volume", func() {
		p.awaitSuccessors(p.loseVolumes("kafka-controller-1"))
		p.kserver("cluster health")
	})
	p.replaceLostVolume("kafka-2")
	l.await()
	l.finish()
}

// A cluster of the last release gets today's chart and image with the same Secrets, and can be rolled back.
func TestPodsUpgrade(t *testing.T) {
	for _, secured := range []bool{false, true} {
		t.Run(fmt.Sprint("tls=", secured), func(t *testing.T) {
			p, values := newRealPods(t, fmt.Sprint("upgrade-", secured)), "image: {tag: last}"
			if secured {
				p.secure(new(net.Dialer).DialContext, p.serviceName("kafka"), p.serviceName("*.kafka-nodes"))
				values += "\ntls: {secretName: tls}"
			}
			p.chart = *lastChart
			p.change(values)
			p.kserver("topic create " + topic + " --partitions 6 --command-config /etc/kserver/client.properties")
			l := p.startLoad()
			l.await()
			p.chart = chart
			p.change("image: {tag: test}")
			t.Log("the slowest write waited", l.await())
			p.newLines() // they include those of the last release
			p.routine(l, "all pods", func() { t.Log("all pods were ready after", p.replace(brokerPods...)) })
			if !secured {
				_, err := p.helm("rollback " + release + " 1")
				must(t, err)
				p.settle()
				t.Log("in the rollback, the slowest write waited", l.await())
			}
			l.finish()
		})
	}
}
