package metadata

import "testing"

// TestChangesNameTheCluster checks that a node that starts from a snapshot learns the cluster id. A
// controller without the id would generate a second one.
func TestChangesNameTheCluster(t *testing.T) {
	for _, c := range []struct{ from, to, want string }{{"", "a", "a"}, {"a", "a", "a"}, {"a", "", "a"}} {
		d := NewDelta(NewImage(c.from))
		if err := d.ApplyAll(Changes(NewImage(c.from), NewImage(c.to))); err != nil || d.Image().ClusterID != c.want {
			t.Errorf("from %q to %q: cluster %q, error %v", c.from, c.to, d.Image().ClusterID, err)
		}
	}
}
