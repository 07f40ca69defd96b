//go:build e2e

package chart

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
	"kserver/internal/testkit/testport"
	"kserver/security/certificates/certificatestest"
)

var (
	tools   = flag.String("tools", "", "the `directory` with helm, etcd, kube-apiserver and kube-controller-manager")
	program = flag.String("kserver", "", "the static kserver `program` that pods run")
)

const (
	chart   = "../../../release/chart"
	release = "kafka"
	// machines is the number of Kubernetes nodes. Each is in a zone of its own.
	machines = 3
	// timeout limits every wait. It is reached only when a test fails.
	timeout = 5 * time.Minute
)

// tool returns a command that runs one of the tools, and ends with the test's process at the latest.
func tool(t *testing.T, name string, args ...string) *exec.Cmd {
	t.Helper()
	slowtest.SkipIfShort(t)
	if *tools == "" {
		t.Skip("needs -tools; .ci/run helm installs them")
	}
	cmd := exec.CommandContext(t.Context(), filepath.Join(*tools, name), args...)
	home := t.TempDir() // so that no tool finds the user's own cluster
	cmd.Env = []string{"HOME=" + home}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// helm runs helm with the values of some YAML texts, and returns its output. The error includes stderr.
func helm(t *testing.T, args []string, values ...string) (string, error) {
	t.Helper()
	cmd := tool(t, "helm", args...)
	for _, text := range values {
		cmd.Args = append(cmd.Args, "--values", certificatestest.File(t, t.TempDir(), "values.yaml", text))
	}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("helm %s: %w\n%s%s", args[0], err, out, &stderr)
	}
	return string(out), err
}

// eventually waits until check returns nil. It gives up if the test has failed meanwhile.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	testkit.Poll{Timeout: timeout, Interval: 250 * time.Millisecond}.Eventually(t, "the cluster", func() error {
		err := check()
		if err != nil && t.Failed() {
			t.Fatal(err)
		}
		return err
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// kubernetes is a control plane on loopback.
type kubernetes struct {
	url, kubeconfig string
	client          *http.Client
}

func startKubernetes(t *testing.T) *kubernetes {
	dir, authority := t.TempDir(), certificatestest.New(t, "Kubernetes")
	file := func(name, text string) string { return certificatestest.File(t, dir, name, text) }
	pair := authority.Issue(t, "kube-apiserver", nil, "127.0.0.1")
	key, roots := file("accounts.key", signingKey(t)), x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(authority.Certificate))

	etcd, peers, port := "http://127.0.0.1:"+freePort(t), "http://127.0.0.1:"+freePort(t), freePort(t)
	k := &kubernetes{url: "https://127.0.0.1:" + port}
	k.client = &http.Client{Timeout: timeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	k.kubeconfig = file("kubeconfig", fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: test,
		clusters: [{name: test, cluster: {server: %q, certificate-authority: %q}}], users: [{name: test, user: {token: test}}],
		contexts: [{name: test, context: {cluster: test, user: test}}]}`, k.url, file("ca.crt", authority.Certificate)))

	serve(t, "etcd", "--data-dir", filepath.Join(dir, "etcd"), "--listen-client-urls", etcd, "--advertise-client-urls", etcd,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers)
	serve(t, "kube-apiserver", "--etcd-servers", etcd, "--bind-address", "127.0.0.1", "--advertise-address", "127.0.0.1",
		"--secure-port", port, "--endpoint-reconciler-type", "none", "--feature-gates", "PodTopologyLabelsAdmission=true",
		"--tls-cert-file", file("server.crt", pair.Certificate), "--tls-private-key-file", file("server.key", pair.Key),
		"--token-auth-file", file("tokens.csv", "test,admin,1,system:masters\n"),
		"--service-account-issuer", "test", "--service-account-key-file", key, "--service-account-signing-key-file", key)
	eventually(t, func() error { return k.call("GET", "/readyz", "", nil) })
	serve(t, "kube-controller-manager", "--kubeconfig", k.kubeconfig, "--secure-port", "0", "--leader-elect=false",
		"--controllers", "statefulset,job,serviceaccount,disruption,garbagecollector")

	for i := range machines {
		node := fmt.Sprintf("metadata: {name: machine-%d, labels: {topology.kubernetes.io/zone: zone-%[1]d}}", i)
		must(t, k.call("POST", "/api/v1/nodes", node, nil))
	}
	return k
}

// signingKey returns a key for the tokens of service accounts, in a format that the API server reads.
func signingKey(t *testing.T) string {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
}

func freePort(t *testing.T) string {
	_, port, _ := strings.Cut(testport.Address(t), ":")
	return port
}

// serve runs a tool until the test ends, and shows its log if it exits earlier.
func serve(t *testing.T, name string, args ...string) {
	t.Helper()
	var log bytes.Buffer
	cmd, done := tool(t, name, args...), make(chan struct{})
	cmd.Stdout, cmd.Stderr = &log, &log
	must(t, cmd.Start())
	go func() {
		defer close(done)
		if err := cmd.Wait(); t.Context().Err() == nil {
			t.Errorf("%s exited: %v\n%s", name, err, tail(log.String()))
		}
	}()
	t.Cleanup(func() { <-done })
}

// tail returns the end of a log.
func tail(log string) string { return log[max(0, len(log)-6000):] }

// call sends a request with a body in YAML or JSON, and decodes the response into out unless that is nil.
func (k *kubernetes) call(method, path, body string, out any) error {
	req, err := http.NewRequest(method, k.url+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer test")
	req.Header.Set("Content-Type", "application/yaml")
	if method == "PATCH" {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := k.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	switch {
	case err == nil && resp.StatusCode >= 300:
		return fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, text)
	case err == nil && out != nil:
		return json.Unmarshal(text, out)
	}
	return err
}

// namespace holds one release of the chart, and admits only pods that meet the restricted security standard.
type namespace struct {
	*kubernetes
	t    *testing.T
	name string
	// chart is the directory of the chart that upgrade uses.
	chart string
}

func (k *kubernetes) namespace(t *testing.T, name string) *namespace {
	must(t, k.call("POST", "/api/v1/namespaces", "metadata: {labels: {pod-security.kubernetes.io/enforce: restricted}, name: "+name+"}", nil))
	return &namespace{k, t, name, chart}
}

func (n *namespace) serviceName(name string) string {
	return name + "." + n.name + ".svc.cluster.local"
}

// path returns the path of a resource such as "pods/kafka-0", or of one in an API group, such as "apps/v1 statefulsets".
func (n *namespace) path(resource string) string {
	if group, rest, ok := strings.Cut(resource, " "); ok {
		return "/apis/" + group + "/namespaces/" + n.name + "/" + rest
	}
	return "/api/v1/namespaces/" + n.name + "/" + resource
}

func (n *namespace) get(resource string, out any) error {
	return n.call("GET", n.path(resource), "", out)
}

func list[T any](n *namespace, resource string) ([]T, error) {
	var all struct{ Items []T }
	err := n.get(resource, &all)
	return all.Items, err
}

func (n *namespace) secret(name string, data map[string]string) {
	text, _ := json.Marshal(map[string]any{"metadata": map[string]string{"name": name}, "stringData": data})
	must(n.t, n.call("POST", n.path("secrets"), string(text), nil))
}

// helm runs a command on the namespace's release. Helm applies objects on the server, which refuses unknown fields.
func (n *namespace) helm(command string, values ...string) (string, error) {
	args := append(strings.Fields(command), "--kubeconfig", n.kubeconfig, "--namespace", n.name, "--timeout", timeout.String())
	if slices.Contains(args, chart) { // the chart of the last release may lack the value
		values = append([]string{anonymous}, values...)
	}
	return helm(n.t, args, values...)
}

// upgrade installs or upgrades the release, and waits for its hooks.
func (n *namespace) upgrade(values ...string) {
	n.t.Helper()
	_, err := n.helm("upgrade --install "+release+" "+n.chart, values...)
	must(n.t, err)
}
