//go:build e2e

package chart

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var keptLogs = flag.String("logs", "", "a `directory` for what the real pods log in each routine step")

// small lets several releases share one small machine.
const small = `{image: {tag: test, pullPolicy: Never}, config: {balancer.delay.ms: 1000, log.dir.reserve.bytes: 0},
	brokers: {storage: {size: 1Gi}, resources: {requests: {cpu: 50m, memory: 256Mi}}},
	controllers: {storage: {size: 1Gi}, resources: {requests: {cpu: 50m}}}}`

// realPods is a cluster on the node of .ci/pods.sh. The test runs on that node, so its clients use the cluster's DNS and Services.
type realPods struct {
	*cluster

	mu   sync.Mutex
	logs map[string]*os.File // of all containers so far, by path: Kubernetes removes the file with its pod
}

func newRealPods(t *testing.T, name string) *realPods {
	dir := os.Getenv("PODS_DIR")
	if host, _ := os.Hostname(); dir == "" || host != "node" {
		t.Skip("needs the node of .ci/pods.sh; .ci/run pods starts it")
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(readFile(t, dir+"/api.crt")))
	k := &kubernetes{url: "https://10.77.0.1:6443", kubeconfig: dir + "/kubeconfig"}
	k.client = &http.Client{Timeout: timeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	n := k.namespace(t, fmt.Sprint(name, "-", os.Getpid()))
	p := &realPods{logs: map[string]*os.File{}}
	p.cluster = &cluster{
		namespace: n, values: []string{small}, options: []kgo.Opt{kgo.SeedBrokers(n.serviceName(release) + ":9092")},
		command: func(command string) (string, error) { return p.exec("kafka-0", command) },
	}
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for pause(t.Context()) {
			p.openLogs()
		}
	})
	t.Cleanup(func() {
		watcher.Wait()
		if t.Failed() {
			t.Logf("the pods have logged:\n%s", strings.Join(p.newLines(), "\n"))
		}
		for _, f := range p.logs {
			f.Close()
		}
		must(t, n.call("DELETE", "/api/v1/namespaces/"+n.name, "", nil))
	})
	return p
}

// exec runs a kserver command in a pod, as the manual does.
func (p *realPods) exec(pod, command string) (string, error) {
	args := []string{"--kubeconfig", p.kubeconfig, "--namespace", p.name, "exec", pod, "--container", "kserver", "--", "kserver"}
	out, err := tool(p.t, "kubectl", append(args, strings.Fields(command)...)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("kserver %s: %w\n%s", command, err, out)
	}
	return string(out), err
}

func (p *realPods) openLogs() {
	paths, _ := filepath.Glob("/var/log/pods/" + p.name + "_*/*/*.log") // the pattern is valid
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, path := range paths {
		if p.logs[path] == nil {
			if f, err := os.Open(path); err == nil {
				p.logs[path] = f
			}
		}
	}
}

// newLines returns what the containers have logged since the last call, in the order of time. Each line names its pod.
func (p *realPods) newLines() (lines []string) {
	p.openLogs()
	p.mu.Lock()
	defer p.mu.Unlock()
	for path, f := range p.logs {
		text, err := io.ReadAll(f)
		must(p.t, err)
		for line := range strings.Lines(string(text)) {
			at, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
			lines = append(lines, fmt.Sprint(at, " ", strings.Split(path, "_")[1], " ", rest))
		}
	}
	slices.Sort(lines)
	return lines
}

// awaitLine waits for a line that matches, and returns its submatches.
func (p *realPods) awaitLine(pattern string) (match []string) {
	p.t.Helper()
	p.await("a pod logs "+pattern, func() bool {
		match = regexp.MustCompile(pattern).FindStringSubmatch(strings.Join(p.newLines(), "\n"))
		return match != nil
	})
	return match
}

// alarming matches errors, crashes, and advice that can destroy data.
var alarming = regexp.MustCompile(`\bERROR\b|panic|cluster recover|lost\.log\.dirs[^=]|empty (log\.dirs|director)`)

// checkCalm fails if a pod has logged anything alarming since the last look at the logs, and shows the kinds of warnings.
func (p *realPods) checkCalm(step string) {
	p.t.Helper()
	warnings, lines := map[string]int{}, p.newLines()
	for _, line := range lines {
		if alarming.MatchString(line) {
			p.t.Errorf("%s: %s", step, line)
		}
		if m := regexp.MustCompile(`level=WARN msg="([^"]*)`).FindStringSubmatch(line); m != nil {
			warnings[m[1]]++
		}
	}
	for _, text := range slices.Sorted(maps.Keys(warnings)) {
		p.t.Logf("%s: %d warnings: %s", step, warnings[text], text)
	}
	if *keptLogs != "" {
		name := strings.ReplaceAll(p.t.Name(), "/", " ") + " " + step
		must(p.t, os.WriteFile(filepath.Join(*keptLogs, name), []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	}
}

// replace deletes pods at once, and calls awaitSuccessors.
func (p *realPods) replace(names ...string) time.Duration {
	p.t.Helper()
	return p.awaitSuccessors(p.remove(names...))
}

// awaitSuccessors waits until the successors of removed pods are ready. It returns how long the slowest took from its creation.
func (p *realPods) awaitSuccessors(old map[string]string) (slowest time.Duration) {
	p.t.Helper()
	created := map[string]time.Time{}
	p.await(fmt.Sprint(slices.Sorted(maps.Keys(old)), " are ready again"), func() bool {
		for name, uid := range old {
			var next pod
			if p.get("pods/"+name, &next) != nil || next.Metadata.UID == uid {
				continue
			}
			if created[name] = cmp.Or(created[name], time.Now()); slices.Contains(next.Status.Conditions, condition{"Ready", "True"}) {
				slowest = max(slowest, time.Since(created[name]))
				delete(old, name)
			}
		}
		return len(old) == 0
	})
	return slowest.Round(100 * time.Millisecond)
}

// remove deletes pods, and returns their UIDs by name.
func (p *realPods) remove(names ...string) map[string]string {
	p.t.Helper()
	uids := map[string]string{}
	for _, name := range names {
		var deleted pod
		must(p.t, p.call("DELETE", p.path("pods/"+name), "", &deleted))
		uids[name] = deleted.Metadata.UID
	}
	return uids
}

// loseVolumes is like remove, and deletes the claims too. The successors get empty volumes.
func (p *realPods) loseVolumes(names ...string) map[string]string {
	p.t.Helper()
	for _, name := range names {
		must(p.t, p.call("DELETE", p.path("persistentvolumeclaims?fieldSelector=metadata.name%3Ddata-"+name), "", nil))
		must(p.t, p.call("DELETE", p.path("persistentvolumeclaims?fieldSelector=metadata.name%3Djournal-"+name), "", nil))
	}
	return p.remove(names...)
}
