package registry

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/sr"

	"kserver/interop/broker"
)

// ledger holds what the registry has acknowledged.
type ledger struct {
	t *testing.T

	mu       sync.Mutex
	texts    map[int]string            // by id
	versions map[string]map[string]int // the ids of the versions that were not deleted, by subject and text
	byNode   [3]int                    // registrations
}

// TestKilledNodes registers through all nodes at once, while the leader of _schemas, another node, or all
// nodes are killed. No id may be given to two schemas, and no acknowledged version may be lost.
func TestKilledNodes(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3, broker.Spec{Settings: map[string]string{}})
	l := &ledger{t: t, texts: map[int]string{}, versions: map[string]map[string]int{}}
	ctx, stop := context.WithCancel(testContext(t))
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for writer := range 3 * len(nodes) {
		writers.Go(func() { l.write(ctx, writer, nodes) })
	}
	admin := kadm.NewClient(newClient(t, nodes))
	for round := range 9 {
		l.awaitProgress()
		leader := schemasLeader(t, admin)
		victims := [][]*broker.Broker{{nodes[leader-1]}, {nodes[leader%3]}, nodes}[round%3]
		must(0, broker.KillAll(victims))
		if len(victims) == 1 {
			l.awaitProgress(victims[0])
		}
		for _, node := range victims {
			must(0, node.Launch())
		}
	}
	l.awaitProgress()
	stop()
	writers.Wait()
	t.Logf("%d ids, registrations by node: %v", len(l.texts), l.byNode)
	for _, node := range nodes {
		l.compare(node)
	}
}

// schemasLeader returns the id of the leader of _schemas, once all its replicas are in sync.
func schemasLeader(t *testing.T, admin *kadm.Client) (leader int32) {
	eventually(t, "the replicas of _schemas", func() error {
		m, err := admin.Metadata(testContext(t), "_schemas")
		p := m.Topics["_schemas"].Partitions[0]
		if leader = p.Leader; err == nil && (leader <= 0 || len(p.ISR) != 3) {
			err = fmt.Errorf("the partition is %+v", p)
		}
		return err
	})
	return leader
}

// write registers schemas until ctx ends. Writers share subjects, and sometimes texts. Some schemas are
// deleted for good at once, so that theirs is the highest id.
func (l *ledger) write(ctx context.Context, writer int, nodes []*broker.Broker) {
	node, random := writer%len(nodes), rand.New(rand.NewPCG(1, uint64(writer)))
	registry, other := newFranz(nodes[node].RegistryURL(), ""), newFranz(nodes[(node+1)%len(nodes)].RegistryURL(), "")
	for n := 0; ctx.Err() == nil; n++ {
		subject, doc, temporary := fmt.Sprint("subject-", random.IntN(5)), fmt.Sprint(random.IntN(3), "-", n), n%4 == 0
		if temporary {
			subject, doc = fmt.Sprint("temporary-", writer, "-", n), fmt.Sprint("t", writer, "-", n)
		}
		text := `{"type":"record","name":"R","doc":"` + doc + `","fields":[]}`
		id, err := registry.RegisterSchema(ctx, subject, sr.Schema{Schema: text}, -1, -1)
		if err != nil {
			time.Sleep(20 * time.Millisecond) // the node is down, or has no leader
			continue
		}
		l.record(node, subject, text, id, temporary)
		found, err := other.LookupSchema(ctx, subject, sr.Schema{Schema: text})
		if err == nil && found.ID != id || err != nil && strings.Contains(err.Error(), "not found") {
			l.t.Errorf("%s has id %d in %s, but the next node answers %d: %v", text, id, subject, found.ID, err)
		}
		if temporary { // a failure leaves the subject, which is allowed
			_, _ = registry.DeleteSubject(ctx, subject, sr.SoftDelete)
			_, _ = registry.DeleteSubject(ctx, subject, sr.HardDelete)
		}
	}
}

func (l *ledger) record(node int, subject, text string, id int, temporary bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if earlier, ok := l.texts[id]; ok && earlier != text {
		l.t.Errorf("id %d is given to %s and to %s", id, earlier, text)
	}
	l.texts[id] = text
	l.byNode[node]++
	if temporary {
		return
	}
	if l.versions[subject] == nil {
		l.versions[subject] = map[string]int{}
	}
	l.versions[subject][text] = id
}

// awaitProgress waits until each node but the given ones has acknowledged further registrations.
func (l *ledger) awaitProgress(down ...*broker.Broker) {
	counts := func() [3]int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.byNode
	}
	before := counts()
	eventually(l.t, "registrations", func() error {
		for i, now := range counts() {
			if now < before[i]+20 && (len(down) == 0 || int(down[0].ID()) != i+1) {
				return fmt.Errorf("node %d has acknowledged %d", i+1, now-before[i])
			}
		}
		return nil
	})
}

// compare checks all versions on a node against the ledger.
func (l *ledger) compare(node *broker.Broker) {
	found, last := map[[2]string]int{}, map[string]int{}
	for _, s := range must(newFranz(node.RegistryURL(), "").AllSchemas(testContext(l.t))) {
		if text, ok := l.texts[s.ID]; ok && text != s.Schema.Schema {
			l.t.Errorf("node %d has %s for id %d, which was given to %s", node.ID(), s.Schema.Schema, s.ID, text)
		}
		if last[s.Subject]++; s.Version != last[s.Subject] {
			l.t.Errorf("node %d has version %d of %s, want %d", node.ID(), s.Version, s.Subject, last[s.Subject])
		}
		l.texts[s.ID], found[[2]string{s.Subject, s.Schema.Schema}] = s.Schema.Schema, s.ID
	}
	for subject, ids := range l.versions {
		for text, id := range ids {
			if got := found[[2]string{subject, text}]; got != id {
				l.t.Errorf("node %d has id %d for %s in %s, want %d", node.ID(), got, text, subject, id)
			}
		}
	}
}
