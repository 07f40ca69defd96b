//go:build e2e

package chart

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// period is how often the kubelet looks at pods, probes them and restarts their containers.
const period = 300 * time.Millisecond

// kubelet runs the pods of a namespace; see the package comment.
type kubelet struct {
	*namespace
	dir     string
	workers sync.WaitGroup

	mu       sync.Mutex
	pods     map[string]*runningPod // by name
	services []service
	held     []string // the pods that are not started
}

// runningPod is a pod from its scheduling to its deletion.
type runningPod struct {
	pod
	ip       string
	stop     context.CancelFunc
	ready    atomic.Bool
	probes   atomic.Int32 // counts the readiness probes
	log      string       // the file with the output of all containers
	sandbox  atomic.Pointer[sandbox]
	finished chan struct{}
}

var addresses atomic.Int32

// newAddress returns a loopback address that no other pod or test process uses.
func newAddress() string {
	return fmt.Sprintf("127.%d.%d.%d", 1+addresses.Add(1)%250, os.Getpid()>>8&0xff, os.Getpid()&0xff)
}

func startKubelet(n *namespace) *kubelet {
	if *program == "" {
		n.t.Skip("needs -kserver")
	}
	k := &kubelet{namespace: n, dir: n.t.TempDir(), pods: map[string]*runningPod{}}
	binary, err := os.ReadFile(*program)
	must(n.t, err)
	must(n.t, os.WriteFile(filepath.Join(k.dir, "kserver"), binary, 0o755))
	k.workers.Go(func() {
		for pause(n.t.Context()) {
			if err := k.sync(); err != nil { // usually a conflict with a controller; the next round repeats the change
				n.t.Log(err)
			}
		}
	})
	n.t.Cleanup(func() {
		k.workers.Wait()
		if logs, _ := filepath.Glob(filepath.Join(k.dir, "*.log")); n.t.Failed() {
			for _, path := range logs {
				text, _ := os.ReadFile(path)
				n.t.Logf("%s:\n%s", filepath.Base(path), tail(string(text)))
			}
		}
	})
	return k
}

// pause waits for one period, and returns false if ctx has ended.
func pause(ctx context.Context) bool {
	select {
	case <-ctx.Done():
	case <-time.After(period):
	}
	return ctx.Err() == nil
}

// sync starts new pods, stops deleted ones, and updates the host names.
func (k *kubelet) sync() error {
	pods, err := list[pod](k.namespace, "pods")
	services, other := list[service](k.namespace, "services")
	if err != nil || other != nil {
		return errors.Join(err, other)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.services = services
	for _, p := range pods {
		switch r := k.pods[p.Metadata.Name]; {
		case slices.Contains(k.held, p.Metadata.Name) && r == nil:
		case p.Spec.NodeName == "":
			err = errors.Join(err, k.schedule(p))
		case p.Metadata.DeletionTimestamp != "":
			err = errors.Join(err, k.remove(p, r))
		case r == nil || r.Metadata.UID != p.Metadata.UID:
			k.start(p)
		}
	}
	hosts := k.hosts()
	for _, r := range k.pods {
		if s := r.sandbox.Load(); s != nil {
			err = errors.Join(err, s.setHosts(hosts))
		}
	}
	return err
}

// schedule binds a pod to a machine. The API server then copies the machine's zone to the pod.
func (k *kubelet) schedule(p pod) error {
	index, _ := strconv.Atoi(p.Metadata.Labels["apps.kubernetes.io/pod-index"])
	binding := fmt.Sprintf("{metadata: {name: %s}, target: {kind: Node, name: machine-%d}}", p.Metadata.Name, index%machines)
	return k.call("POST", k.path("pods/"+p.Metadata.Name+"/binding"), binding, nil)
}

// remove stops the containers of a deleted pod, and confirms the deletion once they have exited.
func (k *kubelet) remove(p pod, r *runningPod) error {
	if r != nil {
		r.stop()
		select {
		case <-r.finished:
			delete(k.pods, p.Metadata.Name)
		default:
			return nil
		}
	}
	return k.call("DELETE", k.path("pods/"+p.Metadata.Name), "{gracePeriodSeconds: 0, preconditions: {uid: "+p.Metadata.UID+"}}", nil)
}

func (k *kubelet) start(p pod) {
	ctx, stop := context.WithCancel(k.t.Context())
	r := &runningPod{pod: p, ip: newAddress(), stop: stop, finished: make(chan struct{}), log: filepath.Join(k.dir, p.Metadata.Name+".log")}
	k.pods[p.Metadata.Name] = r
	k.workers.Go(func() {
		defer close(r.finished)
		if p.Spec.RestartPolicy == "Never" {
			k.runToCompletion(ctx, r)
			return
		}
		for _, c := range p.Spec.InitContainers {
			for k.run(ctx, r, c) != nil && pause(ctx) {
			}
		}
		k.workers.Go(func() { k.watchReadiness(ctx, r) })
		for running := true; running; running = pause(ctx) {
			_ = k.run(ctx, r, p.Spec.Containers[0]) // the log has the reason
		}
	})
}

// runToCompletion runs the pod of a Job.
func (k *kubelet) runToCompletion(ctx context.Context, r *runningPod) {
	phase, results := "Succeeded", make(chan error)
	for _, containers := range [][]container{r.Spec.InitContainers, r.Spec.Containers} {
		for _, c := range containers {
			go func() { results <- k.run(ctx, r, c) }()
		}
		for range containers {
			if <-results != nil {
				phase = "Failed"
			}
		}
		if phase == "Failed" {
			break
		}
	}
	for k.setStatus(r, fmt.Sprintf(`{"phase": %q}`, phase)) != nil && pause(ctx) {
	}
}

// watchReadiness reports the result of the probes. A pod counts as ready only if all three pass.
func (k *kubelet) watchReadiness(ctx context.Context, r *runningPod) {
	c := r.Spec.Containers[0]
	for pause(ctx) {
		ready := r.passes(c.StartupProbe) && r.passes(c.LivenessProbe) && r.passes(c.ReadinessProbe)
		status := map[bool]string{false: "False", true: "True"}[ready]
		if ready != r.ready.Load() && k.setStatus(r, `{"phase": "Running", "conditions": [{"type": "Ready", "status": "`+status+`"}]}`) == nil {
			r.ready.Store(ready)
		}
		r.probes.Add(1)
	}
	r.ready.Store(false)
}

func (k *kubelet) setStatus(r *runningPod, status string) error {
	patch := fmt.Sprintf(`{"metadata": {"uid": %q}, "status": %s}`, r.Metadata.UID, status)
	return k.call("PATCH", k.path("pods/"+r.Metadata.Name+"/status"), patch, nil)
}

var prober = &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

func (r *runningPod) passes(p *probe) bool { return r.serves(p.HTTPGet.Port, p.HTTPGet.Path) }

// serves reports whether a path on a named port returns 200.
func (r *runningPod) serves(port, path string) bool {
	resp, err := prober.Get(fmt.Sprintf("http://%s:%d%s", r.ip, r.Spec.Containers[0].port(port), path))
	return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}

// pod returns a running pod, or nil.
func (k *kubelet) pod(name string) *runningPod {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.pods[name]
}

// hold keeps pods from starting, until hold is called again without their names.
func (k *kubelet) hold(names ...string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.held = names
}

// hosts returns the addresses of the pods that have a name in DNS. The caller holds mu.
func (k *kubelet) hosts() map[string]string {
	hosts := map[string]string{}
	for _, s := range k.services {
		for _, r := range k.pods {
			if r.Spec.Subdomain == s.Metadata.Name && s.reaches(r.pod, r.ready.Load()) {
				hosts[r.Spec.Hostname+"."+k.serviceName(s.Metadata.Name)] = r.ip
			}
			if s.Metadata.Name == r.Metadata.Name && s.reaches(r.pod, r.ready.Load()) { // without kube-proxy, it has the pod's address
				hosts[k.serviceName(s.Metadata.Name)] = r.ip
			}
		}
	}
	return hosts
}

// dial connects to a pod as a client would: by the pod's name, through a Service, or through a node port.
func (k *kubelet) dial(ctx context.Context, network, address string) (net.Conn, error) {
	target, ok := k.route(address)
	if !ok {
		return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("no pod has the address %s", address)}
	}
	return new(net.Dialer).DialContext(ctx, network, target)
}

func (k *kubelet) route(address string) (target string, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	host, port, _ := strings.Cut(address, ":")
	if ip, ok := k.hosts()[host]; ok {
		return ip + ":" + port, true
	}
	for _, s := range k.services {
		p := s.Spec.Ports[0]
		if address != fmt.Sprint(k.serviceName(s.Metadata.Name), ":", p.Port) && port != fmt.Sprint(p.NodePort) {
			continue
		}
		for _, r := range k.pods {
			if s.reaches(r.pod, r.ready.Load()) {
				return fmt.Sprint(r.ip, ":", r.Spec.Containers[0].port(fmt.Sprint(p.TargetPort))), true
			}
		}
	}
	return "", false
}
