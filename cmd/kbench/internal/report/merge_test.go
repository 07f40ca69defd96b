package report

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cmd/kbench/internal/latency"
)

func TestMergeWarnsOfASharedTopic(t *testing.T) {
	for topics, want := range map[string]bool{"a b c": false, "a a": true, "a b a": true} {
		var results []byte
		for topic := range strings.FieldsSeq(topics) {
			r, _ := json.Marshal(Result{Command: "e2e", StartAt: time.Unix(1, 0), EndToEnd: new(latency.Summary), Endpoint: Endpoint{Topic: topic}})
			results = append(results, r...)
		}
		file := filepath.Join(t.TempDir(), "results.json")
		if err := os.WriteFile(file, results, 0o600); err != nil {
			t.Fatal(err)
		}
		sum, err := ReadMerged([]string{file})
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(sum.Warnings, func(w string) bool { return strings.HasPrefix(w, "shared topic") }); got != want {
			t.Errorf("topics %s: warnings %q", topics, sum.Warnings)
		}
	}
}
