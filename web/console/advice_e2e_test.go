//go:build e2e

package console

import (
	"net/http"
	"net/url"
	"regexp"
	"testing"

	"kserver/cluster"
)

// growing is a browser whose cluster gets more brokers. It begins with one voter that has the console.
type growing struct {
	*browser
	voter *cluster.Broker
}

func openGrowing(t *testing.T) growing {
	t.Helper()
	voter, cfg, _ := startBroker(t, "node.id", "1", "process.roles", "broker,controller", "controller.listener.names", "CONTROLLER",
		"listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0")
	return growing{consoleOf(t, voter, cfg), voter}
}

// add starts a broker with its data in dir.
func (b growing) add(id, dir string) (stop func()) {
	b.t.Helper()
	_, _, stop = startBroker(b.t, "node.id", id, "process.roles", "broker", "controller.listener.names", "CONTROLLER", "log.dirs", dir,
		"listeners", "PLAINTEXT://127.0.0.1:0", "controller.quorum.bootstrap.servers", addressOf(b.voter, "CONTROLLER"))
	return stop
}

// advice waits until Health says these words, and returns the command that follows them.
func (b growing) advice(words string) string {
	b.t.Helper()
	found := regexp.MustCompile(regexp.QuoteMeta(words) + ` <code>kserver ([^<]*)</code>`).FindStringSubmatch(b.await("/health", words))
	if found == nil {
		b.t.Fatalf("no command follows %q", words)
	}
	return found[1]
}

func TestAdviceForADeadBrokerWorks(t *testing.T) {
	b := openGrowing(t)
	b.add("2", t.TempDir())
	stop := b.add("3", t.TempDir())
	b.await("/health", "3 of 3")
	b.kserver("topic create t --partitions=1 --replicas=3")
	stop()
	command := b.advice("Broker 3 is down: start it, or if it is gone for good, add a broker to take its replicas, and then run")
	shows(t, b.post(http.StatusUnprocessableEntity, "/node/decommission", url.Values{"node": {"3"}}), "cannot move")
	b.add("4", t.TempDir())
	b.advice("Broker 3 is down: start it, or if it is gone for good, run")
	b.kserver(command)
	b.await("/health", "The cluster is healthy.", "3 of 3")
}

func TestAdviceDuringMaintenanceWorks(t *testing.T) {
	b, dir := openGrowing(t), t.TempDir()
	b.kserver("topic create single --partitions=1 --replicas=1")
	b.add("2", t.TempDir())
	stop := b.add("3", dir)
	b.await("/health", "3 of 3")
	b.kserver("cluster maintenance 3 on")
	stop()
	command := b.advice("Broker 3 is down: it is in maintenance, so start it when the work is done, and then run")
	replicate := b.advice("lost with its disk: when all brokers are up and in service, run")
	b.add("3", dir)
	b.await("/health", "3 of 3")
	b.kserver(command)
	b.await("/health", "lost with its disk: run")
	b.kserver(replicate)
	b.await("/", "No problems found.")
}
