// Package retention decides whether new settings let a topic lose records that its old settings keep. The controller
// refuses such a change of a protected topic, and the commands count the records that it affects.
package retention

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"kserver/internal/timespan"
)

// The topic settings that decide which records are kept.
const (
	Policy          = "cleanup.policy"
	Ms              = "retention.ms"
	Bytes           = "retention.bytes"
	CompactionLagMs = "min.compaction.lag.ms"
	TombstoneMs     = "delete.retention.ms"
	Tiered          = "remote.storage.enable"
)

// Keys lists these settings.
var Keys = []string{Policy, Ms, Bytes, CompactionLagMs, TombstoneMs, Tiered}

// Numbers lists those of them whose value is a Limit.
var Numbers = []string{Ms, Bytes, CompactionLagMs, TombstoneMs}

// Unlimited is the limit that removes nothing.
const Unlimited = math.MaxInt64

// Limits say what a topic keeps. Each belongs to one way in which records are removed, and a higher limit keeps more.
type Limits struct {
	Ms, Bytes       int64 // the age of a record and the size of a partition from which records are deleted
	CompactionLagMs int64 // the age from which a record gives way to a later one with its key
	TombstoneMs     int64 // the time for which compaction keeps a tombstone
	Tiered          bool  // whether records are kept that only the object store has
}

// All keeps every record.
var All = Limits{Unlimited, Unlimited, Unlimited, Unlimited, true}

// Of returns the limits of a topic with these effective values. A value that is missing or invalid removes nothing,
// as on a broker.
func Of(values map[string]string) Limits {
	l := All
	l.Tiered = strings.EqualFold(strings.TrimSpace(values[Tiered]), "true")
	if strings.Contains(values[Policy], "delete") {
		l.Ms, l.Bytes = Limit(values[Ms]), Limit(values[Bytes])
	}
	if strings.Contains(values[Policy], "compact") && !l.Tiered {
		l.CompactionLagMs, l.TombstoneMs = Limit(values[CompactionLagMs]), Limit(values[TombstoneMs])
	}
	return l
}

// Limit returns the limit that the value of a numeric setting stands for.
func Limit(value string) int64 {
	if n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64); err == nil && n >= 0 {
		return n
	}
	return Unlimited
}

// Union returns the changes with which a topic with the settings own also keeps every record that the settings other keep.
func Union(own, other map[string]string) map[string]string {
	both := slices.DeleteFunc(strings.Split(own[Policy], ","), func(p string) bool { return !strings.Contains(other[Policy], p) })
	changes := map[string]string{Policy: strings.Join(both, ",")}
	for _, key := range Numbers {
		if value, set := other[key]; set && Limit(value) > Limit(own[key]) {
			changes[key] = value
		}
	}
	return changes
}

// Lowered returns the limits that a change lowers, with their new values. The others are as in All.
func Lowered(before, after Limits) Limits {
	lowered := func(before, after int64) int64 {
		if after < before {
			return after
		}
		return Unlimited
	}
	return Limits{
		lowered(before.Ms, after.Ms), lowered(before.Bytes, after.Bytes), lowered(before.CompactionLagMs, after.CompactionLagMs),
		lowered(before.TombstoneMs, after.TombstoneMs), after.Tiered || !before.Tiered,
	}
}

// Max returns the limits that keep whatever a or b keeps.
func Max(a, b Limits) Limits {
	return Limits{
		max(a.Ms, b.Ms), max(a.Bytes, b.Bytes), max(a.CompactionLagMs, b.CompactionLagMs),
		max(a.TombstoneMs, b.TombstoneMs), a.Tiered || b.Tiered,
	}
}

// Min returns the limits that remove whatever a or b removes.
func Min(a, b Limits) Limits {
	return Limits{
		min(a.Ms, b.Ms), min(a.Bytes, b.Bytes), min(a.CompactionLagMs, b.CompactionLagMs),
		min(a.TombstoneMs, b.TombstoneMs), a.Tiered && b.Tiered,
	}
}

// Removes names the records that a result of Lowered removes, such as "records older than 7 ms".
func (l Limits) Removes() string {
	var kinds []string
	if l.Ms != Unlimited {
		kinds = append(kinds, "records older than "+timespan.Format(l.Ms))
	}
	if l.Bytes != Unlimited {
		kinds = append(kinds, "records beyond "+strconv.FormatInt(l.Bytes, 10)+" bytes in a partition")
	}
	if l.CompactionLagMs != Unlimited {
		kinds = append(kinds, "records that are not the latest of a key")
	} else if l.TombstoneMs != Unlimited {
		kinds = append(kinds, "tombstones older than "+timespan.Format(l.TombstoneMs))
	}
	if !l.Tiered {
		kinds = append(kinds, "records that only the object store has")
	}
	return strings.Join(kinds, ", and ")
}
