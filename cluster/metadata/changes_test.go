package metadata

import "testing"

// TestChangesNameTheCluster: a node that starts from a snapshot learns the id of its cluster. A
// controller without it would give the cluster a second one.
func TestChangesNameTheCluster(t *testing.T) {
	for _, c := range []struct{ from, to, want string }{{"", "a", "a"}, {"a", "a", "a"}, {"a", "", "a"}} {
		d := NewDelta(NewImage(c.from))
		if err := d.ApplyAll(Changes(NewImage(c.from), NewImage(c.to))); err != nil || d.Image().ClusterID != c.want {
			t.Errorf("from %q to %q: cluster %q, error %v", c.from, c.to, d.Image().ClusterID, err)
		}
	}
}
