package metrics

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	selector = regexp.MustCompile(`\b(kserver_[a-z_]+)(\{[^}]*\})?`)
	matcher  = regexp.MustCompile(`([a-z_]+) ?(?:=~|!~|!=|=) ?\\*["']`)
	grouping = regexp.MustCompile(`\bby \(([^)]*)\)`)
	legend   = regexp.MustCompile(`\{\{ ?(?:\$labels\.)?([a-z_]+) ?\}\}`)
)

// scraped are the labels that Prometheus adds, and the bucket label of histograms.
var scraped = []string{"job", "instance", "le"}

// The dashboard and the alerts use only metrics and labels that exist.
func TestMonitoring(t *testing.T) {
	families := make(map[string]*family)
	for _, f := range newCatalogue(nil).families {
		families[f.name] = f
		if f.kind == timing {
			for _, suffix := range []string{"_bucket", "_sum", "_count"} {
				families[f.name+suffix] = f
			}
		}
	}
	for _, name := range []string{"grafana.json", "alerts.yaml", "alerts_test.yaml", "jmx_names.yaml", "jmx_names_test.yaml"} {
		text, err := os.ReadFile("../../monitoring/" + name)
		if err != nil {
			t.Fatal(err)
		}
		uses := 0
		for i, line := range strings.Split(string(text), "\n") {
			line = strings.ReplaceAll(line, `\"`, `"`)
			var labels []string // of the metrics in this line
			for _, use := range selector.FindAllStringSubmatch(line, -1) {
				f := families[use[1]]
				if f == nil {
					t.Errorf("%s:%d: there is no metric %s", name, i+1, use[1])
					continue
				}
				uses++
				labels = append(labels, f.labels...)
				for _, m := range matcher.FindAllStringSubmatch(use[2], -1) {
					if !slices.Contains(f.labels, m[1]) && !slices.Contains(scraped, m[1]) {
						t.Errorf("%s:%d: %s has no label %s", name, i+1, use[1], m[1])
					}
				}
			}
			if len(labels) == 0 {
				continue
			}
			var named []string
			for _, g := range grouping.FindAllStringSubmatch(line, -1) {
				named = append(named, strings.Split(strings.ReplaceAll(g[1], " ", ""), ",")...)
			}
			for _, l := range legend.FindAllStringSubmatch(line, -1) {
				named = append(named, l[1])
			}
			for _, label := range named {
				if !slices.Contains(labels, label) && !slices.Contains(scraped, label) {
					t.Errorf("%s:%d: no metric there has a label %s", name, i+1, label)
				}
			}
		}
		if uses < 10 {
			t.Errorf("%s names %d metrics", name, uses)
		}
	}
}

// Each alert has a severity, says what it means, and has a test in which it fires.
func TestAlerts(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile("../../monitoring/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	tests := read("alerts_test.yaml")
	alerts := strings.Split(read("alerts.yaml"), "- alert: ")[1:]
	if len(alerts) == 0 {
		t.Fatal("there are no alerts")
	}
	severity := regexp.MustCompile(`severity: (critical|warning|info)\}`)
	for _, alert := range alerts {
		name, rest, _ := strings.Cut(alert, "\n")
		if !severity.MatchString(rest) || !strings.Contains(rest, "summary: ") || !strings.Contains(rest, "description: ") {
			t.Errorf("%s lacks a severity, summary or description", name)
		}
		if !strings.Contains(tests, `{alertname="`+name+`"}`) {
			t.Errorf("no test has %s fire", name)
		}
	}
}
