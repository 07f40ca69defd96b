package main

import (
	"strings"
	"testing"
)

// harmless returns a result without losses, in which every client stopped for 2 s.
func harmless() *result {
	r := &result{Lost: &losses{}, Stopped: map[role]map[string]stop{}}
	for _, role := range roles {
		r.Stopped[role] = map[string]stop{java: {2, true}, librdkafka: {2, true}, franz: {2, true}}
	}
	return r
}

func TestEachClientHasItsOwnLimit(t *testing.T) {
	const seconds = 190
	for _, in := range incidents {
		if !strings.HasPrefix(in.name, "vanish") {
			continue
		}
		for _, client := range clientNames {
			for _, role := range in.roles() {
				r := harmless()
				r.Stopped[role][client] = stop{seconds, true}
				if err, allowed := r.check(in), client == franz && role != consumer; (err == nil) != allowed {
					t.Errorf("%s: %s, %s stops for %d s, and the check returns %v", in.name, client, role, seconds, err)
				}
			}
		}
	}
}

func TestSavedResultsAreCompared(t *testing.T) {
	for name, c := range map[string]struct {
		change       func(ours, theirs *result)
		shows        string
		worse, fails bool
	}{
		"lost before":      {func(r, _ *result) { r.Lost.AcksOneBefore = 3 }, "| 3 / 0 |", false, false},
		"lost later":       {func(r, _ *result) { r.Lost.AcksOneLater = 1 }, "| 0 / **1** |", true, false},
		"Kafka loses more": {func(r, k *result) { r.Lost.AcksOneLater, k.Lost.AcksOneLater = 1, 2 }, "| 0 / 1 |", false, false},
		"lost acks=all":    {func(r, _ *result) { r.Lost.AcksAll = 1 }, "| **1** |", true, true},
		"noise":            {func(r, _ *result) { r.Stopped[consumer][java] = stop{2.9, true} }, "| 2.9 / 2.0", false, false},
		"slower":           {func(r, _ *result) { r.Stopped[consumer][franz] = stop{3.1, true} }, "2.0 / **3.1** |", true, false},
		"never resumed":    {func(r, _ *result) { r.Stopped[acksAll][java] = stop{} }, "| **never** /", true, true},
		"no read-back":     {func(r, _ *result) { r.Lost, r.Error = nil, "read-back" }, "**failed** | ? | ? / ? | 2.0", false, true},
		"Kafka failed":     {func(_, k *result) { *k = result{Error: "a\nb"} }, "| ? / ? / ? | a; b |", false, false},
	} {
		dir, ours, theirs := t.TempDir(), harmless(), harmless()
		c.change(ours, theirs)
		for system, r := range map[string]*result{kserver: ours, kafka: theirs} {
			if err := r.save(dir, runID{Incident: "kill", System: system}); err != nil {
				t.Fatal(err)
			}
		}
		results, err := loadResults(dir)
		if err != nil {
			t.Fatal(err)
		}
		if got := table(results); !strings.Contains(got, c.shows) || strings.Contains(got, "**worse**") != c.worse {
			t.Errorf("%s: want %q and worse=%v in\n%s", name, c.shows, c.worse, got)
		}
		if err := ours.check(incident{}); (err != nil) != c.fails {
			t.Errorf("%s: the check returns %v", name, err)
		}
	}
}
