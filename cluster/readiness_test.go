//go:build e2e

package cluster

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/cluster/metrics"
	"kserver/engine/vfs"
	"kserver/internal/testkit"
	"kserver/protocol"
)

// get sends a GET request to an endpoint, and returns the status code and the body.
func get(t *testing.T, address, path string) (code int, text string) {
	t.Helper()
	req, err := http.NewRequestWithContext(testContext(t), http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// A broker that waits for its cluster is live, and reports what it waits for.
func TestLiveBeforeReady(t *testing.T) {
	t.Parallel()
	layout, endpoint := newLayout(t, testkit.AllCombined(3)...), freeAddresses(t, 1)[0]
	node := attemptStart(t, configure(t, Config{}, layout.Settings(1, "io.backend", "epoll", "metrics.listeners", "http://"+endpoint)...))
	waitFor(t, "the endpoint", func() bool {
		resp, err := http.Get("http://" + endpoint + metrics.ReadyPath)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return strings.Contains(string(text), "[+]log-dirs ok\n[-]cluster failed: no controller has been found yet: waiting for a majority") &&
			strings.Count(string(text), "does not answer") == 2
	})
	if code, text := get(t, endpoint, metrics.LivePath); code != http.StatusOK || text != "ok\n" {
		t.Errorf("live: %d, %q", code, text)
	}
	if code, text := get(t, endpoint, metrics.ReadyPath); code != http.StatusServiceUnavailable {
		t.Errorf("ready: %d, %q", code, text)
	}
	if err := node.giveUp(); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

// A broker is ready while it serves, but not during shutdown. A node that is alone has no session that could expire.
func TestReadyWhileServing(t *testing.T) {
	t.Parallel()
	b := start(t, Config{}, "metrics.listeners", "http://127.0.0.1:0")
	defer stopBroker(t, b)
	address := strings.TrimSuffix(strings.TrimPrefix(b.Metrics()[0], "http://"), metrics.Path)
	if code, text := get(t, address, metrics.ReadyPath); code != http.StatusOK || text != "ok\n" {
		t.Errorf("ready: %d, %q", code, text)
	}
	if _, text := get(t, address, metrics.ReadyPath+"?verbose"); text != "[+]log-dirs ok\n[+]cluster ok\n[+]listeners ok\nreadyz check passed\n" {
		t.Errorf("verbose: %q", text)
	}
	b.readiness.phase.Store(stopping)
	if code, text := get(t, address, metrics.ReadyPath); code != http.StatusServiceUnavailable || !strings.Contains(text, "[-]listeners failed: this broker is shutting down\n") {
		t.Errorf("stopping: %d, %q", code, text)
	}
	if code, _ := get(t, address, metrics.LivePath); code != http.StatusOK {
		t.Errorf("live: %d", code)
	}
}

func TestNotReadyWithoutAController(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		nodes, network := startWithoutSockets(t)
		var r readiness
		r.node.Store(nodes[0])
		r.phase.Store(accepting)
		problems := func() (text string) {
			for _, c := range r.conditions() {
				text += c.Problem
			}
			return text
		}
		session := nodes[0].cfg.Broker.Session.Timeout
		time.Sleep(2 * session)
		network.Isolate(1)
		defer network.Heal()
		time.Sleep(session / 2)
		if text := problems(); text != "" {
			t.Errorf("within the session: %s", text)
		}
		time.Sleep(3 * session) // if the node is the active controller, it first has to resign
		if text := problems(); !strings.HasPrefix(text, "no controller has responded for ") {
			t.Errorf("after the session: %q", text)
		}
	})
}

// A broker is ready while one of its log directories works.
func TestReadyWithOneOfTwoDirectories(t *testing.T) {
	t.Parallel()
	fault := vfs.NewFault(vfs.NewMem())
	b := serveOn(t, fault, "/one,/two")
	createTopic(t, client(t, b), "t", 4, nil)
	inOne, inTwo := split(t, b)
	for _, partition := range []int32{inOne, inTwo} {
		if code, message := produceCode(t, b, partition); code != protocol.None {
			t.Fatal(code, message)
		}
	}
	for _, lost := range []struct {
		dir       string
		partition int32
		want      string
	}{{"/two", inTwo, ""}, {"/one", inOne, "/one is offline: "}} {
		for _, glob := range []string{lost.dir + "/*/*", lost.dir + "/*", lost.dir} {
			fault.AddRule(vfs.Rule{Glob: glob, Err: syscall.EIO})
		}
		if code, _ := produceCode(t, b, lost.partition); code != protocol.KafkaStorageError {
			t.Fatal(code)
		}
		if got := b.readiness.conditions()[0].Problem; !strings.HasPrefix(got, lost.want) || (got == "") != (lost.want == "") {
			t.Errorf("without %s: %q", lost.dir, got)
		}
	}
	_ = b.Close() // returns the errors of the failed directories
}

// freezingFS blocks writes below /meta while frozen is locked.
type freezingFS struct {
	vfs.FS
	frozen sync.RWMutex
}

func (f *freezingFS) wrap(path string, file vfs.File) vfs.File {
	if file == nil || !strings.HasPrefix(path, "/meta/") {
		return file
	}
	return freezingFile{file, &f.frozen}
}

func (f *freezingFS) Create(path string) (vfs.File, error) {
	file, err := f.FS.Create(path)
	return f.wrap(path, file), err
}

func (f *freezingFS) OpenReadWrite(path string, create bool) (vfs.File, error) {
	file, err := f.FS.OpenReadWrite(path, create)
	return f.wrap(path, file), err
}

type freezingFile struct {
	vfs.File
	frozen *sync.RWMutex
}

func (f freezingFile) WriteAt(p []byte, off int64) (int, error) {
	f.frozen.RLock()
	defer f.frozen.RUnlock()
	return f.File.WriteAt(p, off)
}

func TestUnreadyWhileTheMetadataDirHangs(t *testing.T) {
	fsys := &freezingFS{FS: vfs.NewMem()}
	b := serveOn(t, fsys, "/data", "metadata.log.dir", "/meta", "log.dir.stall.timeout.ms", "500")
	defer stopBroker(t, b)
	admin, ctx := kadm.NewClient(client(t, b)), testContext(t)
	var change sync.WaitGroup
	defer change.Wait()

	fsys.frozen.Lock()
	defer fsys.frozen.Unlock()
	change.Go(func() { _, _ = admin.CreateTopic(ctx, 1, 1, nil, "t") }) // a single node probes only while it writes
	testkit.Slow.WaitFor(t, "the directory is stalled", b.logs.Stalled)
	if got := b.readiness.conditions()[0].Problem; !strings.HasPrefix(got, "/meta is stalled") {
		t.Errorf("readiness of the log directories: %q", got)
	}
}
