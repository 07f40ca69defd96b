package agreement

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/internal/retention"
	"kserver/protocol/operations"
)

// Minimum is what a broker must keep, whatever its own settings say. It is immutable. A nil Minimum demands nothing.
type Minimum struct{ brokers []broker }

// MinimumOf returns the Minimum of a broker, or nil if all brokers agree with it. A dynamic setting of that one broker is an
// administrator's order, which has passed the topic policy, so the others' values do not override it.
func MinimumOf(image *metadata.MetadataImage, id int32) *Minimum {
	if image.IsOnlyBroker(id) {
		return nil
	}
	var own broker
	if b, registered := image.Broker(id); registered {
		own = resolve(image, b, nil)
	}
	brokers := established(image, dynamic(image, id))
	if !slices.ContainsFunc(brokers, func(b broker) bool { return !b.agrees(own) }) {
		return nil
	}
	return &Minimum{brokers}
}

// Raise makes the log settings of a topic with these overrides keep the minimum.
func (m *Minimum) Raise(log *engine.LogConfig, overrides map[string]string) {
	if m == nil {
		return
	}
	least := keptByHalf(m.brokers, overrides)
	if log.Delete {
		log.RetentionMs, log.RetentionBytes = raiseLimit(log.RetentionMs, least.Ms), raiseLimit(log.RetentionBytes, least.Bytes)
		if _, own := overrides[retention.Ms]; !own && m.halfOf(func(b broker) bool { return b.unset.logRetention }) {
			log.RetentionFromAppend = true
		}
	}
	if log.Compact { // an unlimited lag stops the compaction, whereas the policy also decides how the topic is backed up
		log.MinCompactionLagMs = max(log.MinCompactionLagMs, least.CompactionLagMs)
		log.DeleteRetentionMs = max(log.DeleteRetentionMs, least.TombstoneMs)
	}
}

// keptByHalf returns what at least half of the brokers keep of a topic with these overrides.
func keptByHalf(brokers []broker, overrides map[string]string) retention.Limits {
	var ms, bytes, lags, tombstones []int64
	for _, b := range brokers {
		values := maps.Clone(b.values)
		maps.Copy(values, overrides)
		l := retention.Of(values)
		ms, bytes = append(ms, l.Ms), append(bytes, l.Bytes)
		lags, tombstones = append(lags, l.CompactionLagMs), append(tombstones, l.TombstoneMs)
	}
	return retention.Limits{Ms: median(ms), Bytes: median(bytes), CompactionLagMs: median(lags), TombstoneMs: median(tombstones)}
}

// LostWithout names the records that only stay because a broker is registered, or returns "".
func LostWithout(image *metadata.MetadataImage, id int32) string {
	if len(differences(image)) == 0 {
		return ""
	}
	leaves := func(b broker) bool { return b.id == id }
	remaining := slices.DeleteFunc(established(image, nil), leaves)
	released := len(remaining) == 0 // those that are held back take its place
	for _, b := range image.Brokers() {
		if released && image.HeldBack(b.ID) {
			remaining = append(remaining, resolve(image, b, nil))
		}
	}
	lost := retention.All
	for i, b := range remaining {
		orders := dynamic(image, b.id)
		same := func(other broker) bool {
			return maps.Equal(other.values, b.values) && maps.Equal(dynamic(image, other.id), orders)
		}
		if slices.ContainsFunc(remaining[:i], same) {
			continue
		}
		before := established(image, orders)
		after := slices.DeleteFunc(slices.Clone(before), leaves)
		if released {
			after = remaining
		}
		for t := range image.Topics() {
			lost = retention.Min(lost, retention.Lowered(b.keeps(before, t.Configs), b.keeps(after, t.Configs)))
		}
	}
	return lost.Removes()
}

// keeps returns what b keeps of a topic with these overrides, among the brokers that count.
func (b broker) keeps(brokers []broker, overrides map[string]string) retention.Limits {
	return retention.Max(keptByHalf([]broker{b}, overrides), keptByHalf(brokers, overrides))
}

// Overrules lists the values of a broker that do not apply, because at least half of the brokers keep more.
func Overrules(image *metadata.MetadataImage, id int32) (found []operations.Overruled) {
	registration, registered := image.Broker(id)
	if !registered || !registration.DeclaresDefaults() {
		return nil
	}
	own, brokers := resolve(image, registration, nil), established(image, dynamic(image, id))
	for _, key := range retention.Numbers {
		var limits []int64
		for _, b := range brokers {
			limits = append(limits, retention.Limit(b.values[key]))
		}
		if least := median(limits); least > retention.Limit(own.values[key]) {
			applies := strconv.FormatInt(raiseLimit(0, least), 10)
			found = append(found, operations.Overruled{Node: id, Key: configs.BrokerKey(key), Value: own.values[key], Applies: applies})
		}
	}
	return found
}

// raiseLimit returns the higher of two limits. As in own, -1 is no limit.
func raiseLimit(own, least int64) int64 {
	if own < 0 || least == retention.Unlimited {
		return -1
	}
	return max(own, least)
}

// OffsetsRetention raises the broker's offsets.retention.minutes to the minimum.
func (m *Minimum) OffsetsRetention(own time.Duration) time.Duration {
	return max(own, m.duration(configs.OffsetsRetention, time.Minute))
}

// KeepsUsableOffsets reports whether the broker, or at least half of the brokers, leave offsets.retention.minutes unset.
func (m *Minimum) KeepsUsableOffsets(own bool) bool {
	return own || (m != nil && m.halfOf(func(b broker) bool { return b.unset.offsetsRetention }))
}

// halfOf reports whether is holds for at least half of the brokers.
func (m *Minimum) halfOf(is func(broker) bool) bool {
	n := 0
	for _, b := range m.brokers {
		if is(b) {
			n++
		}
	}
	return n > 0 && 2*n >= len(m.brokers)
}

// GracePeriod raises the broker's remote.log.delete.grace.ms to the minimum.
func (m *Minimum) GracePeriod(own time.Duration) time.Duration {
	return max(own, m.duration(configs.RemoteGracePeriod, time.Millisecond))
}

// BackupRetention raises the broker's remote.log.backup.retention.ms, which is negative if it is not set, to the minimum. A broker
// without the key has byDefault.
func (m *Minimum) BackupRetention(own, byDefault time.Duration) time.Duration {
	if own < 0 {
		own = byDefault
	}
	if m == nil {
		return own
	}
	var values []int64
	for _, b := range m.brokers {
		n, err := strconv.ParseInt(b.values[configs.BackupRetention], 10, 64)
		if err != nil {
			n = int64(byDefault)
		} else {
			n = min(n, math.MaxInt64/int64(time.Millisecond)) * int64(time.Millisecond)
		}
		values = append(values, n)
	}
	return max(own, time.Duration(median(values)))
}

func (m *Minimum) duration(key string, unit time.Duration) time.Duration {
	if m == nil {
		return 0
	}
	var values []int64
	for _, b := range m.brokers {
		if n, err := strconv.ParseInt(b.values[key], 10, 64); err == nil { // a stored registration may lack it
			values = append(values, n)
		}
	}
	return min(time.Duration(median(values)), math.MaxInt64/unit) * unit
}

// median returns the highest value that at least half of the values reach, or 0 if there are none. It sorts them.
func median(values []int64) int64 {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[len(values)/2]
}
