package launch

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// A caller removes the nodes' directories after Terminate, so all nodes must have exited by then.
func TestTerminateWaitsForAllNodes(t *testing.T) {
	const script = `trap 'sleep 0.2; rmdir "$0"; exit' TERM; mkdir -p "$0"; for i in $(seq 600); do sleep 0.1; done`
	dir := filepath.Join(t.TempDir(), "with space")
	nodes, err := (&Spec{Command: "sh -c {binary} {dir}", Binary: script, Dir: dir}).Nodes(2)
	if err != nil {
		t.Fatal(err)
	}
	p, err := StartTogether(nodes)
	if err != nil {
		t.Fatal(err)
	}
	for _, node := range nodes {
		if err := p.Until(t.Context(), time.Minute, func() error { _, err := os.Stat(node.Dir); return err }); err != nil {
			t.Error(err)
		}
	}
	if err := p.Terminate(time.Minute); err != nil {
		t.Error(err)
	}
	if running, err := os.ReadDir(dir); err != nil || len(running) > 0 {
		t.Errorf("still running: %v, %v", running, err)
	}
}
