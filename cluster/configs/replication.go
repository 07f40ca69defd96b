package configs

import (
	"strconv"

	"kserver/protocol"
)

// The defaults of these keys depend on the cluster, so setting one differs from leaving it at the same value.
const (
	keyDefaultFactor = "default.replication.factor"
	keyMinISR        = "min.insync.replicas"
)

// minISR returns min.insync.replicas of a topic with the given overrides, or 0 if neither it nor the broker sets the key.
func (b *Broker) minISR(overrides map[string]string) int {
	if own, err := topicTable.byName[keyMinISR].Parse(overrides[keyMinISR]); err == nil {
		return int(own.(int64))
	}
	if b.synonyms(keyMinISR)[0].Source != SourceDefault {
		return int(b.values[keyMinISR].parsed.(int64))
	}
	return 0
}

// FitReplication shows, in the entries of a broker or a topic, the defaults that apply with the given number of brokers or
// replicas. Tools create topics with the factor that they read here.
func FitReplication(entries []Entry, replicas int) []Entry {
	for i := range entries {
		e := &entries[i]
		if e.Source != SourceDefault || e.Name != keyDefaultFactor && e.Name != keyMinISR {
			continue
		}
		n := protocol.DefaultMinISR(replicas)
		if e.Name == keyDefaultFactor {
			n, _ = strconv.Atoi(*e.Value) // it is from the table
			n = max(1, min(n, replicas))
		}
		e.Value = new(strconv.Itoa(n))
		e.Synonyms = []EntrySynonym{{e.Name, e.Value, SourceDefault}}
	}
	return entries
}
