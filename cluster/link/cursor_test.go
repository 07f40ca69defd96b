package link

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/replica/replicatest"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// TestCursorScripts runs the scripts in testdata/cursor on a real log. The flag -rewrite updates the expected output.
//
//	new                  an empty mirror
//	seek start=N end=N   a new cursor, as after an interruption; first=N is where an empty mirror begins
//	take                 a response, with a line for each batch; see scriptBatch
//	idle                 a response without records; with "others", it had some of other partitions
//
// Each command also takes now=MS, and the terms of cursorScript.setTerms.
func TestCursorScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/cursor", func(t *testing.T, path string) {
		var s cursorScript
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "new" {
				topic := replicatest.NewTopic("t", metadata.UUID{1}, 1)
				s.mirror = replicatest.NewBroker(t).HostMirror(topic, metadata.Mirror{State: operations.Mirroring})[0].AsMirror(1)
				return ""
			}
			return s.describe(s.run(t, d))
		})
	})
}

type cursorScript struct {
	mirror *replica.Mirror
	cursor
}

func (s *cursorScript) run(t *testing.T, d *datadriven.TestData) (err error) {
	if d.Cmd == "seek" {
		s.cursor = cursor{log: s.mirror}
		s.safeUntilMs = math.MaxInt64
	}
	s.setTerms(t, d)
	nowMs, first := int64(1), s.start
	d.MaybeScanArgs(t, "now", &nowMs)
	d.MaybeScanArgs(t, "first", &first)
	var g replica.AppendGroup
	switch d.Cmd {
	case "seek":
		return s.seek(first)
	case "take":
		var batches []byte
		for line := range strings.Lines(d.Input) {
			batches = append(batches, scriptBatch(t, strings.Fields(line))...)
		}
		err = s.take(&g, batches, nowMs)
	case "idle":
		err = s.idle(&g, !d.HasArg("others"), nowMs)
	default:
		d.Fatalf(t, "unknown command")
	}
	g.Flush()
	done := make(chan error, 1)
	if already, err := s.mirror.WaitCommitted(s.mirror.Log().LogEndOffset(), committed(func(err error) { done <- err }), 0); !already {
		if err != nil || <-done != nil {
			d.Fatalf(t, "the mirror does not commit: %v", err)
		}
	}
	if err != nil {
		return err
	}
	return s.followStart()
}

func (s *cursorScript) setTerms(t *testing.T, d *datadriven.TestData) {
	for name, number := range map[string]*int64{
		"start": &s.start, "end": &s.end, "safe-until": &s.safeUntilMs, "first-end": &s.firstEnd, "noted-overtaken": &s.stored.OvertakenAt,
	} {
		d.MaybeScanArgs(t, name, number)
	}
	for name, flag := range map[string]*bool{
		"compacted": &s.compacted, "follower": &s.gapless, "skip-deleted": &s.skipDeleted, "first-copy": &s.firstCopy, "was-short": &s.wasShort,
	} {
		*flag = *flag || d.HasArg(name)
	}
	if d.HasArg("noted-late") {
		s.stored.Late = 1
	}
}

// scriptBatch builds a batch from its offsets, such as 3-5, and any of these words:
//
//	other     the records have other values       txn       they begin a transaction
//	corrupt   the checksum is wrong               emptied   compaction has removed them
func scriptBatch(t *testing.T, words []string) recordbatch.Batch {
	var from, to int64
	if _, err := fmt.Sscanf(words[0], "%d-%d", &from, &to); err != nil {
		t.Fatal(err)
	}
	cfg := recordbatch.BuilderConfig{BaseOffset: from}
	if slices.Contains(words, "txn") {
		cfg.Producer, cfg.Transactional = &recordbatch.Producer{ID: 7}, true
	}
	builder := recordbatch.NewBuilder(cfg)
	for offset := from; offset <= to; offset++ {
		builder.Append(1000, []byte("key"), fmt.Append(nil, offset, slices.Contains(words, "other")))
	}
	b, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	if slices.Contains(words, "emptied") {
		b = b.Empty()
	}
	if slices.Contains(words, "corrupt") {
		b[len(b)-1]++
	}
	return b
}

func (s *cursorScript) describe(err error) string {
	log := s.mirror.Log()
	parts := []string{fmt.Sprintf("mirror %d..%d", log.LogStartOffset(), log.LogEndOffset()), fmt.Sprint(s.phase(), " at ", s.offset())}
	for name, found := range map[string]bool{"unverified": s.unverified, "late": s.late, "short": s.wasShort, "overtaken": s.overtakenAt > 0} {
		if found {
			parts = append(parts, name)
		}
	}
	slices.Sort(parts[2:])
	text := strings.Join(parts, ", ")
	if err == nil {
		return text
	}
	kind := ""
	if stop, ok := err.(stop); ok {
		kind = map[bool]string{false: "stop", true: "final stop"}[stop.final]
	}
	reason, _, _ := strings.Cut(err.Error(), ": ") // without the advice
	return fmt.Sprintf("%s\n%s: %s", text, cmp.Or(kind, "error"), reason)
}
