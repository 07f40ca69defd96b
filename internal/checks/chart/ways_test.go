//go:build e2e

package chart

import (
	"strings"
	"testing"

	"kserver/internal/checks/waystest"
)

// No way into the chart's cluster serves a client without a credential, or a user without ACLs.
func TestWaysIntoTheChartsCluster(t *testing.T) {
	c := newStandIn(t)
	c.secure(c.dial, c.serviceName("kafka"), c.serviceName("*.kafka-nodes"))
	c.secret("admin", map[string]string{"password": "hush"})
	c.secret("users", map[string]string{"password": waystest.Password})
	c.change(`{controllers: {dedicated: true, replicas: 1}, tls: {secretName: tls}, external: {type: NodePort, host: kafka.example},
		auth: {secretName: admin, users: [{name: ` + waystest.Stranger + `, secretName: users}]}, monitoring: {secretName: users},
		brokers: {config: {console.listeners: "https://:9080", schema.registry.listeners: "https://:8081"}}}`)
	c.kserver("topic create " + waystest.Topic)

	metrics := func(ip string) []string { return []string{"http://" + ip + ":9404", "https://" + ip + ":9405"} }
	ip := c.pod("kafka-controller-0").ip
	waystest.Try(t, waystest.Node{Controller: ip + ":9093", Metrics: metrics(ip)})
	for _, name := range []string{"kafka-0", "kafka-1", "kafka-2"} {
		c.await(name+" knows the users, which are older than the topic", func() bool {
			out, _ := c.exec(name, "topic list")
			return strings.Contains(out, waystest.Topic)
		})
		ip := c.pod(name).ip
		waystest.Try(t, waystest.Node{
			Clients: []string{ip + ":9091", ip + ":9092", ip + ":9094"}, Metrics: metrics(ip),
			Console: "https://" + ip + ":9080", Registry: "https://" + ip + ":8081",
		})
	}
}

func TestServiceMonitorLogsIn(t *testing.T) {
	const monitor = "monitoring: {serviceMonitor: {enabled: true}, secretName: scraper}"
	for values, want := range map[string][]string{
		"{auth: {secretName: a}, " + monitor + "}": {"port: http-metrics", "password: {name: \"scraper\", key: password}"},
		"{auth: {secretName: a}, tls: {secretName: b}, " + monitor + "}": {
			"port: https-metrics", "scheme: https", "serverName: kafka-0.kafka-nodes.default.svc.cluster.local",
		},
		"{auth: {secretName: a}, config: {metrics.allow.anonymous: true}, monitoring: {serviceMonitor: {enabled: true}}}": {"port: http-metrics"},
	} {
		out, err := render(t, values, "--show-only", "templates/monitoring.yaml")
		must(t, err)
		for _, text := range want {
			if !strings.Contains(out, text) {
				t.Errorf("%s: no %s in\n%s", values, text, out)
			}
		}
	}
}
