//go:build e2e

package console

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/testkit"
)

// twoBrokers is a browser whose cluster has a second broker.
type twoBrokers struct {
	*browser
	other string // the address of that broker
}

// openTwo starts a cluster of a voter, which has the console, and a second broker, which stop stops.
func openTwo(t *testing.T) (_ twoBrokers, stop func()) {
	t.Helper()
	const listeners = "PLAINTEXT://127.0.0.1:0"
	first, cfg, _ := startBroker(t, "node.id", "1", "process.roles", "broker,controller", "controller.listener.names", "CONTROLLER",
		"listeners", listeners+",CONTROLLER://127.0.0.1:0", "auto.leader.rebalance.enable", "false", "balancer.enable", "false")
	second, _, stop := startBroker(t, "node.id", "2", "process.roles", "broker", "controller.listener.names", "CONTROLLER",
		"listeners", listeners, "controller.quorum.bootstrap.servers", addressOf(first, "CONTROLLER"))
	return twoBrokers{consoleOf(t, first, cfg), addressOf(second, "PLAINTEXT")}, stop
}

// awaitTopicOnOther waits until the second broker knows a new topic, because the console may ask either broker.
func (b twoBrokers) awaitTopicOnOther(topic string) {
	b.t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.other))
	if err != nil {
		b.t.Fatal(err)
	}
	defer cl.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	testkit.Slow.Eventually(b.t, "topic "+topic+" on the second broker", func() error {
		resp, err := req.RequestWith(b.t.Context(), cl.SeedBrokers()[0])
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	})
}

func TestTwoBrokers(t *testing.T) {
	b, stop := openTwo(t)
	b.await("/health", "The cluster is healthy.", "2 of 2", "<dt>Active controller</dt><dd>node 1</dd>")
	b.change("/topic/create", url.Values{"topic": {"t"}, "partitions": {"1"}, "replicas": {"1"}}, nil)
	b.awaitTopicOnOther("t")
	b.change("/partition/reassign", url.Values{"topic": {"t"}, "partition": {"0"}, "to": {"2, 1"}}, nil, "--to=2,1")
	b.await("/topic?name=t", "<td>2, 1</td>", `<span class="good">ok</span>`)
	b.change("/partition/elect", url.Values{"topic": {"t"}}, nil, "kserver partition elect")
	b.await("/topic?name=t", "<td>2</td>\n<td>2, 1</td>")

	shows(t, b.get(http.StatusOK, "/health/stop?node=2"), "May node 2 be stopped now?", ">yes")
	b.get(http.StatusNotFound, "/health/stop?node=9")
	b.get(http.StatusBadRequest, "/health/stop?node=x")
	b.await("/cluster/metrics", ">Cluster: last 5 min</h1>", "Produce latency of the slowest broker")
	shows(t, b.get(http.StatusOK, "/node?id=2"), ">Broker 2: last 5 min</h1>")
	b.get(http.StatusNotFound, "/node?id=9")
	shows(t, b.get(http.StatusOK, "/node"), ">Broker 1: last 5 min</h1>", "Saturated resources")

	b.change("/node/maintenance", url.Values{"node": {"2"}, "mode": {"on"}}, nil, "Turn maintenance of node 2 on")
	b.await("/", "Node 2 is in maintenance.")
	end := follow(t, b.await("/brokers", "in maintenance"), `End maintenance<span class="unseen"> of broker 2</span>`)
	shows(t, b.get(http.StatusOK, end), "<td>maintenance</td><td>in-service</td>")
	b.change("/node/maintenance", url.Values{"node": {"2"}, "mode": {"off"}}, nil)
	b.await("/moves", "<dt>Balancer</dt><dd>", `href="/balancer/unpin?unpin=t"`)
	b.change("/balancer/unpin", url.Values{"unpin": {"t"}}, nil, "--unpin=t")
	shows(t, b.get(http.StatusOK, "/balancer/run"), "planned", "kserver cluster balance")

	stop()
	b.await("/health", "The cluster is not healthy.", "Broker 2 is down: start it", "kserver cluster decommission 2", "1 of 2",
		`<a href="/topic?name=t">t</a>/0`, "last in-sync replica")
	b.await("/brokers", `<span class="bad">down</span>`, "active controller")
	b.await("/", "Broker 2 is down")
	shows(t, b.get(http.StatusNotFound, "/broker/settings?id=2"), "Broker 2 is down, or does not exist")
	shows(t, b.get(http.StatusOK, "/health/stop?node=1"), `<span class="bad">no</span>`)
}

func TestDrainForms(t *testing.T) {
	b, stop := openTwo(t)
	node := url.Values{"node": {"2"}}
	b.await("/health", "2 of 2")
	b.change("/node/drain", node, nil)
	b.await("/brokers", ">drained<", "Cancel drain")
	b.change("/node/drain/cancel", node, nil, "--cancel")
	b.await("/brokers", `href="/node/drain?node=2"`)
	stop()
	b.await("/health", "Broker 2 is down:")
	b.change("/node/decommission", node, url.Values{"typed": {"2"}}, "could be decommissioned")
	b.await("/health", "The cluster is healthy.", "1 of 1")
}

func TestEveryPageNamesALostQuorum(t *testing.T) {
	voter, _, stop := startBroker(t, "node.id", "1", "process.roles", "broker,controller", "controller.listener.names", "CONTROLLER",
		"listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0")
	second, cfg, _ := startBroker(t, "node.id", "2", "process.roles", "broker", "controller.listener.names", "CONTROLLER",
		"listeners", "PLAINTEXT://127.0.0.1:0", "controller.quorum.bootstrap.servers", addressOf(voter, "CONTROLLER"),
		"controlled.shutdown.enable", "false")
	b := consoleOf(t, second, cfg)
	b.await("/health", "2 of 2")
	stop()
	for _, path := range []string{"/health", "/topics", "/brokers"} {
		b.await(path, "may be out of date: a majority of the voters must run", "<code>kserver cluster recover</code>")
	}
	shows(t, b.get(http.StatusNotFound, "/broker/settings?id=9"), "a majority of the voters must run")
}
