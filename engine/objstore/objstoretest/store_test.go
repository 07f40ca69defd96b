package objstoretest

import (
	"errors"
	"testing"

	"kserver/engine/objstore"
)

func TestStore(t *testing.T) {
	TestContract(t, func(*testing.T) objstore.Store { return New(nil) })
}

func TestFaults(t *testing.T) {
	for fault, want := range map[Fault][2]string{FailBefore: {"old", "old"}, FailAfter: {"new", "new"}, Late: {"old", "new"}} {
		s := New(nil)
		c := contract{t, s}
		version := c.mustPut("k", "old", objstore.Condition{})
		s.SetFaults(func(Op, string) Fault { return fault })
		_, putErr := c.put("k", "new", objstore.Condition{Version: version})
		if _, _, err := objstore.ReadAll(t.Context(), s, "k", 10); !errors.Is(err, ErrInjected) || !errors.Is(putErr, ErrInjected) {
			t.Errorf("fault %d: put %v, get %v", fault, putErr, err)
		}
		s.SetFaults(nil)
		c.expect("k", want[0])
		s.DeliverLate()
		c.expect("k", want[1])
	}
}

func TestLateWriteIsFenced(t *testing.T) {
	s := New(nil)
	c := contract{t, s}
	only := objstore.Condition{Version: c.mustPut("k", "old", objstore.Condition{})}
	s.SetFaults(func(Op, string) Fault { return Late })
	if _, err := c.put("k", "late", only); err == nil {
		t.Fatal("a late write succeeded")
	}
	s.SetFaults(nil)
	c.mustPut("k", "fence", only)
	s.DeliverLate()
	c.expect("k", "fence")
}
