package share

import "testing"

func TestSessionsAreBoundedTogether(t *testing.T) {
	m := NewManager(Config{MaxSessions: func() int { return 1000 }})
	add := make([]PartitionID, maxSessionPartitions)
	for i := range add {
		add[i].Partition = int32(i)
	}
	open := func(member int) bool {
		_, err := m.Session(&SessionRequest{Group: "g", Member: string(rune('a' + member)), Add: add})
		return err == nil
	}
	n := 0
	for ; open(n); n++ {
		if n > 60 {
			t.Fatalf("%d sessions of %d partitions", n, len(add))
		}
	}
	if !open(0) {
		t.Error("a session cannot be replaced")
	}
	if m.CloseSession("g", "a"); !open(n) {
		t.Error("a closed session leaves no room")
	}
}
