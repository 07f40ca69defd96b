package quorum_test

import (
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"kserver/cluster/control/quorum"
	"kserver/cluster/control/snapshots"
	"kserver/cluster/metadata"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// TestSnapshots: the log is trimmed up to its snapshots. A restarted voter starts from a snapshot, and
// so do a voter that lags far behind, a voter with an empty disk, and a new controller.
func TestSnapshots(t *testing.T) {
	w := newWorld(t, 3, 3)
	for _, n := range w.nodes {
		n.snapshots = 3000
		n.start()
	}
	if !w.run(5*time.Second, w.settled) {
		t.Fatal("no cluster")
	}
	behind, empty := w.nodes[(w.leader().id+1)%3], w.nodes[(w.leader().id+2)%3]
	behind.kill()
	write := func() {
		for range 100 {
			w.propose(strings.Repeat("x", w.rnd.IntN(200)))
		}
	}
	write()
	if start := w.leader().log.Start(); start < 100 {
		t.Fatalf("the log begins at %d", start)
	}
	for _, c := range []struct {
		what string
		n    *testNode
		do   func(*testNode)
	}{
		{"far behind", behind, func(*testNode) {}},
		{"with an empty disk", empty, func(n *testNode) { n.kill(); n.newDisk() }},
		{"restarted", behind, func(n *testNode) { n.kill() }},
		{"new", nil, func(n *testNode) { n.snapshots = 3000 }},
	} {
		if c.n == nil {
			c.n = w.add(nil)
		}
		c.do(c.n)
		before := w.restored
		c.n.start()
		if !w.run(10*time.Second, c.n.caughtUp) {
			t.Fatalf("%s: it does not catch up: %+v", c.what, c.n.q.Status())
		}
		if w.restored == before || c.n.log.Start() == 0 {
			t.Errorf("%s: it has the log from %d on, and %d snapshots", c.what, c.n.log.Start(), w.restored-before)
		}
		write()
		if !w.run(10*time.Second, w.whole) {
			t.Fatalf("%s: not all have the metadata", c.what)
		}
	}
	files, err := behind.fs.List("/d")
	if err != nil {
		t.Fatal(err)
	}
	kept := 0
	for _, f := range files {
		if _, ok := metadata.ParseSnapshotName(f.Name); ok {
			kept++
		}
	}
	if kept < 1 || kept > 3 {
		t.Errorf("%d snapshots are kept", kept)
	}
}

// TestLargerThanARequest checks that batches and snapshots reach voters that read only smaller requests, also
// when fragments are lost.
func TestLargerThanARequest(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.maxMessage = 4000
	for _, n := range w.nodes {
		n.snapshots = 30_000
		n.start()
	}
	if !w.run(5*time.Second, w.settled) {
		t.Fatal("no cluster")
	}
	behind := w.nodes[(w.leader().id+1)%3]
	behind.kill()
	w.loss = 0.02
	for i := range 20 {
		w.propose(strings.Repeat(string(rune('a'+i)), 20_000))
	}
	w.heal()
	if !w.run(10*time.Second, w.settled) || w.restored == 0 || len(w.leaders) != 1 {
		t.Errorf("%+v after %d snapshots and %d elections", behind.q.Status(), w.restored, len(w.leaders))
	}
}

// TestVoterWithLowerLimit: fragments fit the limit of the voter that reads them.
func TestVoterWithLowerLimit(t *testing.T) {
	w := formed(t, 3, 3)
	w.maxMessage = 100 << 20
	small := w.nodes[(w.leader().id+1)%3]
	small.kill()
	small.maxMessage = 4000
	small.start()
	w.propose(strings.Repeat("a", 20_000))
	if !w.run(10*time.Second, w.settled) {
		t.Errorf("the voter has not caught up: %+v", small.q.Status())
	}
}

// behindSnapshot returns a voter that is down and needs the leader's snapshot. It has an older one of its own.
func behindSnapshot(t *testing.T) (*world, *testNode) {
	w := newWorld(t, 3, 3)
	for _, n := range w.nodes {
		n.snapshots = 3000
	}
	w.heal()
	if !w.run(5*time.Second, w.settled) {
		t.Fatal("no cluster")
	}
	n := w.nodes[(w.leader().id+1)%3]
	for i := range 120 {
		if w.propose(strings.Repeat("x", 100)); i == 20 {
			n.kill()
		}
	}
	n.snapshots = 0
	return w, n
}

// TestCrashWhileInstalling: a voter that was killed while a snapshot replaced its log finishes that at the next start, and
// keeps its new entries at the start after that.
func TestCrashWhileInstalling(t *testing.T) {
	w, n := behindSnapshot(t)
	var state []byte
	n.beforeReset = func() { state, _ = vfs.ReadFile(n.fs, "/d/quorum", 1<<20) }
	n.start()
	w.run(time.Minute, func() bool { return state != nil })
	n.kill()
	if err := vfs.ReplaceFileDurably(n.fs, "/d", "/d/quorum", state); err != nil {
		t.Fatal(err)
	}
	n.start()
	w.propose("confirmed")
	if !w.run(time.Minute, w.settled) {
		t.Fatal("the voter does not catch up")
	}
	end := n.log.End()
	n.kill()
	if n.start(); n.log.End() != end {
		t.Errorf("a restart cut the log from %d to %d", end, n.log.End())
	}
}

// TestOlderSnapshotBeforeLog: an older snapshot replaces a damaged one only if the log continues from
// it. Otherwise the voter would drop its log, and vote without entries that it has acknowledged.
func TestOlderSnapshotBeforeLog(t *testing.T) {
	w, n := behindSnapshot(t)
	n.start()
	w.propose("confirmed")
	if !w.run(time.Minute, w.settled) {
		t.Fatal("the voter does not catch up")
	}
	n.kill()
	dir := snapshots.Dir{FS: n.fs, Path: "/d"}
	ids, err := dir.List()
	if err != nil || len(ids) < 2 {
		t.Fatalf("snapshots %v: %v", ids, err)
	}
	if err := dir.Write(ids[len(ids)-1], []byte("damaged")); err != nil {
		t.Fatal(err)
	}
	end := n.log.End()
	if err := n.open(); err == nil || n.log.End() != end {
		t.Errorf("the log went from %d to %d: %v", end, n.log.End(), err)
	}
}

// TestLeaderReplacesDamagedSnapshot: a voter catches up although the leader's snapshot file is damaged, and no new record
// makes another snapshot due.
func TestLeaderReplacesDamagedSnapshot(t *testing.T) {
	for name, damage := range map[string]func(file []byte) []byte{
		"flipped bit": func(file []byte) []byte { file[len(file)/2] ^= 1; return file },
		"base offset": func(file []byte) []byte { file[7] ^= 1; return file },
		"cut":         func(file []byte) []byte { return file[:len(file)-1] },
		"empty":       func([]byte) []byte { return nil },
		"header only": func(file []byte) []byte { header, _, _ := recordbatch.Next(file); return header },
	} {
		t.Run(name, func(t *testing.T) {
			w, n := behindSnapshot(t)
			dir := snapshots.Dir{FS: w.leader().fs, Path: "/d"}
			ids, err := dir.List()
			if err != nil {
				t.Fatal(err)
			}
			newest := ids[len(ids)-1]
			file, err := dir.Read(newest)
			if err != nil {
				t.Fatal(err)
			}
			if err := dir.Write(newest, damage(file)); err != nil {
				t.Fatal(err)
			}
			n.start()
			if !w.run(time.Minute, w.settled) {
				t.Error("the voter does not catch up")
			}
		})
	}
}

// TestDamagedSnapshotIsIgnored: a voter that receives a damaged snapshot keeps running, and installs the next one.
func TestDamagedSnapshotIsIgnored(t *testing.T) {
	w, n := behindSnapshot(t)
	damaged := false
	n.start()
	w.drops = func(m quorum.Message) bool {
		for _, b := range m.Raft {
			var r pb.Message
			if proto.Unmarshal(b, &r) == nil && r.GetType() == pb.MsgSnap && !damaged {
				b[len(b)/2] ^= 1
				damaged = true
			}
		}
		return false
	}
	if !w.run(time.Minute, w.settled) || !damaged {
		t.Errorf("damaged: %v, the voter is at %+v", damaged, n.q.Status())
	}
}

// TestFullDiskWhileInstalling: whichever write of the state fails, the voter catches up, a restart keeps its log, and
// the state does not claim a replacement that did not happen.
func TestFullDiskWhileInstalling(t *testing.T) {
	for _, afterReset := range []bool{false, true} {
		w, n := behindSnapshot(t)
		disk, dir := vfs.NewFault(n.fs), snapshots.Dir{FS: n.fs, Path: "/d"}
		old, _ := dir.List()
		reset, failed := false, false
		n.fs, n.beforeReset = disk, func() { reset = true }
		disk.AddRule(vfs.Rule{Op: vfs.OpWrite, Glob: "quorum*", Err: syscall.ENOSPC, When: func() bool {
			ids, _ := dir.List()
			return len(ids) > len(old) && reset == afterReset
		}, Fired: func(vfs.Op, string) { failed = true }})
		n.start()
		if !w.run(time.Minute, func() bool { return failed }) {
			t.Fatal("no write failed")
		}
		disk.ClearRules()
		if !afterReset {
			heartbeat, err := proto.Marshal(&pb.Message{
				Type: pb.MsgHeartbeat.Enum(), From: new(uint64(w.leader().id) + 1), To: new(uint64(n.id) + 1),
				Term: new(uint64(w.leader().leading) + 1),
			})
			if err != nil {
				t.Fatal(err)
			}
			n.q.Receive(quorum.Message{From: w.leader().id, Raft: [][]byte{heartbeat}}, nil) // a new term is stored
			w.run(0, nil)
			if state, _ := vfs.ReadFile(disk, "/d/quorum", 1<<20); strings.Contains(string(state), "replaced") {
				t.Errorf("the log was not replaced, but the state is %s", state)
			}
		}
		w.run(time.Minute, w.settled)
		w.propose("confirmed")
		if !w.run(time.Minute, w.settled) {
			t.Fatalf("after reset %v: the voter does not catch up", afterReset)
		}
		end := n.log.End()
		n.kill()
		if n.start(); n.log.End() != end {
			t.Errorf("after reset %v: a restart cut the log from %d to %d", afterReset, end, n.log.End())
		}
	}
}

// TestReplaceSnapshot: a snapshot that is reported as damaged is written again although no record is new.
func TestReplaceSnapshot(t *testing.T) {
	w, _ := behindSnapshot(t)
	dir := snapshots.Dir{FS: w.leader().fs, Path: "/d"}
	newest := func() metadata.SnapshotID {
		ids, err := dir.List()
		if err != nil {
			t.Fatal(err)
		}
		return ids[len(ids)-1]
	}
	for range 2 { // the second time, the snapshot is at the end of the log
		w.run(time.Second, nil)
		if err := dir.Write(newest(), []byte("damaged")); err != nil {
			t.Fatal(err)
		}
		w.leader().q.ReplaceSnapshot(newest(), metadata.ErrSnapshot)
		w.run(time.Second, nil)
		if err := snapshots.CheckFile(dir.FS, dir.File(newest()), newest()); err != nil {
			t.Error(err)
		}
	}
}
