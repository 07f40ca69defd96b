package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// runID identifies one run of an incident.
type runID struct {
	Incident string
	System   string
	Tuned    bool
}

func (id runID) name() string {
	if id.Tuned {
		return id.Incident + ".tuned." + id.System
	}
	return id.Incident + "." + id.System
}

// result is the outcome of a run. What is missing in it is unknown.
type result struct {
	Error   string                   `json:",omitempty"`
	Lost    *losses                  `json:",omitempty"`
	Stopped map[role]map[string]stop `json:",omitempty"` // by client
	Extra   *float64                 `json:",omitempty"` // see incident.extra
}

// losses counts the acknowledged records of all clients, and those that were not read back.
type losses struct {
	Acknowledged  int
	AcksAll       int
	AcksOneBefore int // acknowledged just before a kill, pause or cut began
	AcksOneLater  int // all others
}

// stop is the longest time for which a client made no progress.
type stop struct {
	Seconds float64 // only a lower bound unless Resumed
	Resumed bool
}

// check returns an error for what is unacceptable whatever Kafka does.
func (r *result) check(in incident) error {
	switch {
	case r.Error != "" || r.Lost == nil:
		return fmt.Errorf("the run failed: %s", r.Error)
	case r.Lost.AcksAll > 0:
		return fmt.Errorf("%d records with acks=all are lost", r.Lost.AcksAll)
	}
	for _, role := range in.roles() {
		for _, client := range clientNames {
			stop := r.Stopped[role][client]
			if !stop.Resumed {
				return fmt.Errorf("%s, %s never resumed", client, role)
			}
			if in.longestStop != nil && stop.Seconds > in.longestStop(client, role).Seconds() {
				return fmt.Errorf("%s, %s stopped for %.0f s; its limit is %v", client, role, stop.Seconds, in.longestStop(client, role))
			}
		}
	}
	return nil
}

func (r *result) save(dir string, id runID) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, id.name()+".json"), append(text, '\n'), 0o644)
}

// loadResults reads the results that are saved in dir.
func loadResults(dir string) (map[runID]*result, error) {
	results := map[runID]*result{}
	for _, id := range append(runsOf(incidents, systems, false), runsOf(incidents, systems, true)...) {
		text, err := os.ReadFile(filepath.Join(dir, id.name()+".json"))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		results[id] = new(result)
		if err := json.Unmarshal(text, results[id]); err != nil {
			return nil, fmt.Errorf("result of %s: %w", id.name(), err)
		}
	}
	return results, nil
}

func runsOf(incidents []incident, systems []string, tuned bool) (ids []runID) {
	for _, system := range systems {
		for _, in := range incidents {
			ids = append(ids, runID{in.name, system, tuned})
		}
	}
	return ids
}
