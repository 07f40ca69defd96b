//go:build e2e

package chart

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/cluster/configs"
)

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// anonymous lets a test run the chart without logins.
const anonymous = "auth: {allowAnonymous: true}"

func render(t *testing.T, values string, flags ...string) (string, error) {
	t.Helper()
	return helm(t, append([]string{"template", release, chart}, flags...), anonymous, values)
}

func refused(t *testing.T, what string, err error, reason string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("%s: want a refusal with %q, got %v", what, reason, err)
	}
}

func TestLint(t *testing.T) {
	for _, values := range []string{anonymous, readFile(t, "testdata/everything.yaml")} {
		_, err := helm(t, []string{"lint", "--strict", "--kube-version", "1.35.0", chart}, values)
		must(t, err)
	}
}

func TestClusterWithoutLoginsNeedsConsent(t *testing.T) {
	template := []string{"template", release, chart}
	// With --reuse-values, an upgrade from an earlier chart lacks the key.
	for _, values := range []string{"", "tls: {secretName: a}", "auth: {allowAnonymous: null}"} {
		_, err := helm(t, template, values)
		refused(t, values, err, "auth.allowAnonymous=true")
	}
	for _, values := range []string{anonymous, "auth: {secretName: a}"} {
		_, err := helm(t, template, values)
		must(t, err)
	}
}

func TestServiceHasTheRegistrysPorts(t *testing.T) {
	out, err := render(t, `config: {schema.registry.listeners: "http://127.0.0.1:8080, HTTPS://:8081"}`, "--show-only", "templates/services.yaml")
	must(t, err)
	if !strings.Contains(out, "- {name: https-registry-8081, port: 8081}\n") || strings.Contains(out, "8080") {
		t.Error(out)
	}
}

// Anything random would restart the pods at each upgrade.
func TestRenderingIsRepeatable(t *testing.T) {
	values := readFile(t, "testdata/everything.yaml")
	first, err := render(t, values)
	must(t, err)
	if second, _ := render(t, values); second != first {
		t.Errorf("two renderings differ:\n%s\n%s", first, second)
	}
}

// The values in the manual are valid.
func TestManual(t *testing.T) {
	var values []string
	for _, block := range strings.Split(readFile(t, filepath.Join(chart, "../../docs/kubernetes.md")), "```yaml\n")[1:] {
		text, _, _ := strings.Cut(block, "```")
		values = append(values, text)
		_, err := helm(t, []string{"template", release, chart}, values...)
		must(t, err)
	}
	if len(values) == 0 {
		t.Error("the manual has no values")
	}
}

func TestBadValues(t *testing.T) {
	const open = "allowAnonymous: true, type: "
	for values, reason := range map[string]string{
		"replicas: 3":                                                "'replicas' not allowed",
		"brokers: {storage: {sise: 1Gi}}":                            "'sise' not allowed",
		"brokers: {storage: {size: 100}}":                            "/brokers/storage/size",
		"brokers: {journal: {size: 1}}":                              "/brokers/journal/size",
		"controllers: {journal: {enabled: true}}":                    "'journal' not allowed",
		"brokers: {replicas: 0}":                                     "/brokers/replicas",
		"controllers: {replicas: 2}":                                 "/controllers/replicas",
		"controllers: {replicas: 5}":                                 "needs as many brokers",
		"controllers: {config: {num.partitions: 3}}":                 "controllers.config needs controllers.dedicated",
		"recovery: {confirm: true}":                                  "must name a surviving controller",
		"{controllers: {dedicated: true}, recovery: {pod: kafka-0}}": "one of kafka-controller-0,",
		"fullnameOverride: a.b":                                      "set fullnameOverride",

		"auth: {users: [{name: a, secretName: a}]}":                      "need auth.secretName",
		"auth: {secretName: a, users: [{name: admin, secretName: a}]}":   "user of the nodes",
		"auth: {secretName: a, users: [{name: $(HOME), secretName: a}]}": "/auth/users/0/name",
		"auth: {secretName: a, users: [{name: a, password: a}]}":         "'password' not allowed",
		"auth: {secretName: a, superUsers: ['User:a;User:b']}":           "/auth/superUsers/0",
		"tls: {externalSecretName: a}":                                   "needs tls.secretName",

		"monitoring: {secretName: a}":                                                "needs auth.secretName",
		"{auth: {secretName: a}, monitoring: {serviceMonitor: {enabled: true}}}":     "set monitoring.secretName",
		"{auth: {secretName: a, username: prometheus}, monitoring: {secretName: a}}": "user of the scraper",

		"external: {type: NodePort}":                                      "open the cluster to anyone",
		"external: {host: a}":                                             "need external.type",
		"external: {" + open + "NodePort, host: 'a,b'}":                   "/external/host",
		"external: {" + open + "LoadBalancer, host: a}":                   "a host name for each broker",
		"external: {" + open + "NodePort, loadBalancerSourceRanges: [a]}": "need external.type=LoadBalancer",
		"external: {" + open + "NodePort, host: a, trafficPolicy: Local}": "only through its own machine",
		"{tls: {secretName: a}, external: {" + open + "NodePort}}":        "in their certificate",

		"config: {node.id: 1}":                                     "the chart sets node.id",
		"config: {log.journal.dir: /a}":                            "the chart sets log.journal.dir",
		"config: {controller.quorum.voters: a}":                    "the chart sets controller.quorum.voters",
		"{racks: {enabled: true}, config: {broker.rack: a}}":       "the chart sets broker.rack",
		"{auth: {secretName: a}, config: {super.users: 'User:a'}}": "the chart sets super.users",
		"brokers: {config: {listeners: a}}":                        "the chart sets listeners",
		`config: {"a=b\nnode.id": 1}`:                              "invalid propertyName",
		"config: {log: {retention: 1}}":                            "/config/log",
		"config: {log.retention.ms: 9223372036854775807}":          "put it in quotes",
		"config: {offsets.topic.replication.factor: 4}":            "needs more brokers",
		"config: {min.insync.replicas: 4}":                         "needs more brokers",
		"extraEnv: [{name: KSERVER_NODE_ID, value: '1'}]":          "could override",
	} {
		_, err := render(t, values)
		refused(t, values, err, reason)
	}
	_, err := render(t, "racks: {enabled: true}", "--kube-version", "1.33.0")
	refused(t, "racks on an old version", err, "needs Kubernetes 1.34")
}

// The chart knows every key that holds a secret.
func TestSecretsStayOutOfConfigMaps(t *testing.T) {
	for _, d := range configs.BrokerDefs() {
		if certificates := strings.Contains(d.Name, "certificate"); d.Sensitive() && !certificates {
			_, err := render(t, fmt.Sprintf("config: {listener.name.client.%s: hush}", d.Name))
			refused(t, d.Name, err, "would put a secret into a ConfigMap")
		}
	}
}

func TestUsersJob(t *testing.T) {
	out, err := render(t, "{auth: {secretName: a, users: [{name: '12', secretName: s, key: word}]}, monitoring: {secretName: m}}")
	must(t, err)
	for _, want := range []string{
		`{name: \"12\", password_file: \"user-0/word\"`, `{principal: \"User:prometheus\", resource: cluster`,
		`["apply","--file=/etc/kserver/users.yaml",`, "mountPath: /run/secrets/kserver/users/user-1",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("no %s in\n%s", want, out)
		}
	}
}

func TestApplyJob(t *testing.T) {
	out, err := render(t, "apply: {file: \"topics:\\n- name: orders\\n\", prune: [acls]}")
	must(t, err)
	for _, want := range []string{`apply.yaml: "topics:\n- name: orders\n"`, `["apply","--file=/etc/kserver/apply.yaml","--prune=acls",`} {
		if !strings.Contains(out, want) {
			t.Errorf("no %s in\n%s", want, out)
		}
	}
}
