package openmessaging

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/cmd/kbench/scenario"
)

const plain = `name: two topics
topics: 2
partitionsPerTopic: 3
messageSize: 200
subscriptionsPerTopic: 2
consumerPerSubscription: 3
producersPerTopic: 4
producerRate: 5000
testDurationMinutes: 5
`

func read(t *testing.T, text string) (*Workload, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "w.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	w, err := Read(file)
	if err != nil {
		return nil, err
	}
	if err := w.CheckLimits(100, 100); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return w, nil
}

func with(old, changed string) string { return strings.Replace(plain, old, changed, 1) }

func TestTranslates(t *testing.T) {
	for _, tt := range []struct{ text, flags, notHonoured string }{
		{plain, "topics=2 partitions=3 producers=4 rate=5000 record-size=200 groups=2 consumers=3 duration=5m0s warm-up=1m0s", ""},
		{"\ufeff" + strings.ReplaceAll(plain, "\n", "\r\n"), "topics=2", ""},
		{plain + "keyDistributor: KEY_ROUND_ROBIN", "keys=10000 key-distribution=round-robin", ""},
		{plain + "useRandomizedPayloads: true\nrandomBytesRatio: 0.5\nrandomizedPayloadPoolSize: 9", "random=0.5", "randomizedPayloadPoolSize"},
		{plain + "payloadFile: p.data", "record-size=200", "payloadFile"},
		{plain + "consumerBacklogSizeGB: 100\nbacklogDrainRatio: 0.9", "backlog=100GiB", "testDurationMinutes backlogDrainRatio"},
		{plain + "sampleRate: [1]", "topics=2", `"sampleRate"`},
		{with("Subscription: 3", "Subscription: 9"), "consumers=3", "consumerPerSubscription"},
		{with("subscriptionsPerTopic: 2", "subscriptionsPerTopic: 0"), "consumers=0", ""},
		{with("Size: 200", "Size: 1"), "record-size=40", "messageSize"},
		{with("Rate: 5000", "Rate: 10000000"), "rate=0 record-size=200 groups=2 consumers=3 duration=5m0s", ""},
		{with("Rate: 5000", "Rate: 2147483647"), "rate=0", ""},
		{with("Rate: 5000", "Rate: 0"), "rate=0", "testDurationMinutes"},
	} {
		w, err := read(t, tt.text)
		if err != nil {
			t.Fatalf("%s: %v", tt.text, err)
		}
		var flags, named []string
		for _, f := range w.Flags {
			flags = append(flags, f.Name+"="+f.Value)
		}
		for _, note := range w.NotHonoured {
			named = append(named, strings.TrimSuffix(strings.Fields(note)[0], ":"))
		}
		if !strings.Contains(strings.Join(flags, " "), tt.flags) || strings.Join(named, " ") != tt.notHonoured {
			t.Errorf("%s\nflags %s, not honoured %q", tt.text, flags, w.NotHonoured)
		}
		if _, err := scenario.Parse("w", w.Scenario()); err != nil {
			t.Errorf("%s: %v", w.Scenario(), err)
		}
	}
}

func TestRefuses(t *testing.T) {
	for text, want := range map[string]string{
		"": "no workload", "- a": "no workload", "topics: [": "line 1", plain + "---\ntopics: 1": "more than one document",
		plain + "topics: 3":              "already defined",
		plain + "keyDistributor: ZIPF":   "keyDistributor must be",
		"driverClass: x":                 "driver file",
		with("topics: 2", "topic: 2"):    `topics must be at least 1; these fields are unknown: ["topic"]`,
		with("topics: 2", "topics: 26"):  "topics times producersPerTopic",
		with("Rate: 5000", "Rate: 0.5"):  "line 8",
		with("Rate: 5000", "Rate: -1"):   "line 8",
		with("Rate: 5000", "Rate: fast"): "line 8",
		fmt.Sprintf("#%*s", maxFileBytes/2, "") + strings.Repeat(" ", maxFileBytes): "too large",
	} {
		if _, err := read(t, text); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "w.yaml") {
			t.Errorf("%.200s: %v, want %q", text, err, want)
		}
	}
}

// The name of a workload is text, and cannot add a directive.
func TestNameStaysOneLine(t *testing.T) {
	w, err := read(t, with("name: two topics", `name: "x\nsetup produce"`))
	if err != nil {
		t.Fatal(err)
	}
	if s, err := scenario.Parse("w", w.Scenario()); err != nil || len(s.Setup) > 0 {
		t.Errorf("%+v, %v", s, err)
	}
}
