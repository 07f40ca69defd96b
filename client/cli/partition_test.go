package cli

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/internal/placement"
)

const twoEntries = `{"version": 1, "partitions": [
  {"topic": "t", "partition": 1, "replicas": [2, 0], "log_dirs": ["any", "/b"]},
  {"topic": "t", "partition": 0, "replicas": [3]}
]}
`

func TestPartitionFile(t *testing.T) {
	want := []fileEntry{{topicPartition{"t", 0}, []int32{3}, nil}, {topicPartition{"t", 1}, []int32{2, 0}, []string{"any", "/b"}}}
	written, err := json.Marshal(partitionFile{1, want})
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		twoEntries, "\ufeff" + strings.ReplaceAll(twoEntries, "\n", "\r\n"), strings.Replace(twoEntries, `"version": 1,`, "", 1), string(written),
	} {
		if got, err := parsePartitionFile(strings.NewReader(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}

func TestInvalidPartitionFile(t *testing.T) {
	edited := func(old, replacement string) string { return strings.Replace(twoEntries, old, replacement, 1) }
	for text, want := range map[string]string{
		"":                                     "the file is empty",
		"\xff\xfe{\x00}\x00":                   "lists no partitions",
		"[]":                                   "expected a JSON object, found array",
		"null":                                 "lists no partitions",
		twoEntries[:40]:                        "ends in the middle",
		twoEntries + twoEntries:                "more text after",
		strings.Repeat("[", 1<<20):             "exceeded max depth",
		`{"topics": [{"topic": "t"}]}`:         `unknown field "topics"`,
		`{"partitions": [null]}`:               `"topic" and "partition" are required`,
		edited("[3]}", "[3]},"):                "line 4: invalid character ']'",
		edited(`"version": 1`, `"version": 2`): "only 1 is supported",
		edited(`"partition": 0, `, ""):         `"partition" are required, in the entry {"topic": "t", "replicas": [3]}`,
		edited(`: 0,`, `: 1,`):                 "t/1 is listed twice",
		edited("[3]", "[null]"):                "contains null",
		edited("[3]", `["3"]`):                 `unexpected string in "replicas"`,
		edited("[3]", "[4294967299]"):          `unexpected number 4294967299 in "replicas"`,
		edited(`"any", `, ""):                  "for each replica",
		edited("log_dirs", "logdirs"):          `unknown field "logdirs"`,

		edited("[3]", "["+strings.Repeat("3,", maxFileEntry)+"3]"): "too much text",
	} {
		if _, err := parsePartitionFile(strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 400 {
			t.Errorf("%.100q: %.500v, want %q", text, err, want)
		}
	}
	if _, err := parsePartitionFile(endless{}); err == nil || !strings.Contains(err.Error(), "larger than") {
		t.Errorf("endless input: %v", err)
	}
}

type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

func TestReview(t *testing.T) {
	roomy := []kadm.DescribedLogDir{disk(1, 1000*mib, 100*mib, 100*mib), disk(2, 1000*mib), disk(3, 1000*mib, 100*mib, 100*mib)}
	for name, c := range map[string]struct {
		to          []int32
		prepare     func(*layout)
		disk4       []kadm.DescribedLogDir
		dir         string // of the replica on broker 4
		error, risk string
	}{
		"valid":           {to: []int32{2, 4}},
		"more replicas":   {to: []int32{1, 2, 3}},
		"no replica":      {error: "t/0: the list of replicas is empty", risk: "fewer than min.insync.replicas"},
		"broker twice":    {to: []int32{1, 3, 1}, error: "t/0: a broker is listed twice"},
		"unknown broker":  {to: []int32{1, 9}, error: "the cluster has no broker 9; the running brokers are 1,2,3,4"},
		"draining":        {to: []int32{1, 4}, prepare: func(l *layout) { l.draining = []int32{4} }, error: "broker 4 is draining"},
		"maintenance":     {to: []int32{1, 4}, prepare: func(l *layout) { l.inMaintenance = []int32{4} }, risk: "broker 4 is in maintenance"},
		"down":            {to: []int32{1, 4}, prepare: func(l *layout) { l.stop(4) }, risk: "broker 4 is down"},
		"down, but stays": {to: []int32{2, 3}, prepare: func(l *layout) { l.stop(3) }},
		"one rack":        {to: []int32{1, 2}, risk: "t/0 would have its replicas (1,2) in 1 rack instead of 2"},
		"rack is leaving": {to: []int32{1, 2}, prepare: func(l *layout) { l.draining = []int32{3, 4} }},
		"no racks": {to: []int32{1, 2}, prepare: func(l *layout) {
			l.brokers = []placement.Broker{{ID: 1}, {ID: 2}, {ID: 3}}
		}},
		"min ISR": {to: []int32{1}, risk: "t/0 would have 1 replica, fewer than min.insync.replicas=2"},
		"no leader": {to: []int32{1, 4}, risk: "t/0 has no leader", prepare: func(l *layout) {
			l.topics["t"].Partitions[0] = kadm.PartitionDetail{Topic: "t", Leader: -1, Replicas: []int32{1, 3}}
		}},
		"second operator": {to: []int32{1, 4}, prepare: func(l *layout) { l.begin(0, 2, 3) }, risk: "t/0 is already being reassigned, to 2,3"},
		"fits":            {to: []int32{1, 4}, disk4: []kadm.DescribedLogDir{disk(4, 150*mib)}},
		"unknown space":   {to: []int32{1, 4}, disk4: []kadm.DescribedLogDir{disk(4, -1)}},
		"full disk":       {to: []int32{1, 4}, disk4: []kadm.DescribedLogDir{disk(4, 0)}, risk: "broker 4 has no free disk space"},
		"cordoned": {to: []int32{1, 4}, disk4: []kadm.DescribedLogDir{{Broker: 4, Dir: "/a", UsableBytes: 900 * mib, IsCordoned: true}},
			error: "broker 4 takes no new replicas, because it is cordoned"},
		"small disk": {to: []int32{1, 4}, disk4: []kadm.DescribedLogDir{disk(4, 105*mib)},
			risk: "broker 4 has 105 MiB of free disk space, too little for 100 MiB"},
		"space is promised": {to: []int32{1, 4}, disk4: []kadm.DescribedLogDir{disk(4, 150*mib, -1, 20*mib)},
			prepare: func(l *layout) { l.begin(1, 1, 4) }, risk: "too little for 180 MiB"},
		"two small disks": {to: []int32{1, 4}, disk4: []kadm.DescribedLogDir{disk(4, 80*mib), disk(4, 80*mib)},
			risk: "no log directory with room"},
		"small named disk": {to: []int32{1, 4}, dir: "/b", risk: "broker 4 /b has 1.0 MiB of free disk space",
			disk4: []kadm.DescribedLogDir{disk(4, 1000*mib), {Broker: 4, Dir: "/b", UsableBytes: mib}}},
		"unknown directory": {to: []int32{1, 4}, dir: "/c", disk4: []kadm.DescribedLogDir{disk(4, 1000*mib)},
			error: `broker 4 has no usable log directory "/c"; it has /a`, risk: "no free disk space"},
	} {
		l, dirs := twoRacks([]int32{1, 3}, []int32{1, 3}), map[replica]string{}
		if c.prepare != nil {
			c.prepare(l)
		}
		m := move{topicPartition{"t", 0}, []int32{1, 3}, c.to}
		if c.dir != "" {
			dirs[replica{m.topicPartition, 4}] = c.dir
		}
		r := l.review([]move{m}, dirs, newDisks(slices.Concat(roomy, c.disk4)), map[string]int{"t": 2})
		has := func(found []string, want string) bool {
			return len(found) == 0 && want == "" || len(found) == 1 && want != "" && strings.Contains(found[0], want)
		}
		if !has(r.errors, c.error) || !has(r.risks, c.risk) {
			t.Errorf("%s: %q", name, r)
		}
	}
}

// A partition that was in one rack before may stay in one.
func TestReviewAcceptsOldRackViolation(t *testing.T) {
	l := twoRacks([]int32{1, 2})
	if risks := l.weakened([]move{{topicPartition{"t", 0}, []int32{1, 2}, []int32{3, 4}}}, nil); len(risks) > 0 {
		t.Error(risks)
	}
}

func TestGoalsOnBrokers(t *testing.T) {
	l := twoRacks([]int32{1, 3}, []int32{2, 4}, []int32{7, 2})
	all := l.partitions(func(kadm.PartitionDetail) bool { return true })
	goals, _, err := (&reassignOptions{brokers: []int32{2, 4}}).goals(l, all)
	if err != nil {
		t.Fatal(err)
	}
	wantMoves(t, goals, "t/0:4,2 t/1:2,4 t/2:4,2")
	for want, brokers := range map[string][]int32{"need as many brokers": {2}, "broker 9 is unknown": {2, 9}} {
		if _, _, err := (&reassignOptions{brokers: brokers}).goals(l, all); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v", brokers, err)
		}
	}
}
