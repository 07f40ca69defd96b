package record

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"kserver/cmd/kbench/traffic"
	"kserver/protocol/recordbatch"
)

const (
	// Up to maxAlone topics get lines of their own, if each has aloneShare of the records, the batches or the bytes.
	maxAlone   = 12
	aloneShare = 0.01
	// minClassShare is the share of a set's batches below which a class of producers is added to the largest one.
	minClassShare = 0.01
	// requestsPerProducer is what a producer without an id is assumed to send in a second, at most. A broker may serve
	// the requests of a connection one by one, so too few connections would limit the replay.
	requestsPerProducer = 50
	// assumedBytes is the size of the records of a topic without a sample, and assumedKeys their keys if it is compacted.
	assumedBytes, assumedKeys = 1000, 10_000
)

// scale returns the factor from the sums of a topic's tallies to the whole recording.
func (t *topic) scale() float64 { return float64(t.total()) / t.offsets }

// load returns the records, the batches and the bytes of the whole recording.
func (t *topic) load() (load [3]float64) {
	for _, counted := range t.tallies {
		for i, n := range []float64{counted.records, counted.batches, counted.plain} {
			load[i] += n * t.scale()
		}
	}
	return load
}

// lacksSample reports whether a topic has got records, of which none was read.
func (t *topic) lacksSample() bool {
	maps.DeleteFunc(t.tallies, func(_ class, counted *tally) bool { return counted.records == 0 })
	return t.total() > 0 && len(t.tallies) == 0
}

// assumeSamples gives each topic that lacks a sample that of a topic with a similar rate. One that the user may not read is
// probably unlike the others, and gets a record of assumedBytes.
func (r *recorder) assumeSamples() {
	plain := newTally()
	plain.sums = sums{records: 1, batches: 1, plain: assumedBytes, packed: assumedBytes}
	plain.sizes.add(assumedBytes, 1)
	plain.batchSizes.add(1, 1)
	models := slices.DeleteFunc(slices.Clone(r.topics), func(t *topic) bool { return t.lacksSample() || t.total() == 0 })
	byTotal := func(a, b *topic) int { return cmp.Compare(a.total(), b.total()) }
	slices.SortStableFunc(models, byTotal)
	for _, t := range r.topics {
		switch {
		case !t.lacksSample():
		case t.denied || len(models) == 0:
			t.tallies, t.offsets = map[class]*tally{{}: plain}, 1
		default:
			i, _ := slices.BinarySearchFunc(models, t, byTotal)
			model := models[min(i, len(models)-1)]
			t.tallies, t.offsets = model.tallies, model.offsets
		}
	}
}

// joinBursts adds the sample of the bursts to the other one, so that each stands for the offsets of its own rounds.
func (t *topic) joinBursts() {
	weight := 1.0
	if t.offsets > 0 && t.burstOffsets > 0 {
		weight = t.burstTotal / t.burstOffsets * t.offsets / (float64(t.total()) - t.burstTotal)
	}
	t.offsets += weight * t.burstOffsets
	for c, counted := range t.tallies {
		if c.burst {
			delete(t.tallies, c)
			c.burst = false
			t.tallies[c] = cmp.Or(t.tallies[c], newTally())
			t.tallies[c].merge(counted, weight)
		}
	}
}

// joinUncompressed adds uncompressed batches to the compressed ones of the same producers. Clients send whichever is smaller.
func (t *topic) joinUncompressed() {
	for c, compressed := range t.tallies {
		none := class{recordbatch.CodecNone, c.idempotent, c.transactional, false}
		if plain := t.tallies[none]; c != none && plain != nil && compressed.sharesProducers(plain) {
			compressed.merge(plain, 1)
			delete(t.tallies, none)
		}
	}
}

// sets divides the topics into those that matter alone, and sets of similar ones. The busiest come first.
func (r *recorder) sets() (sets [][]*topic) {
	var sum [3]float64
	for _, t := range r.topics {
		for i, n := range t.load() {
			sum[i] += n
		}
	}
	shares := map[*topic]float64{}
	for _, t := range r.topics {
		for i, n := range t.load() {
			shares[t] = max(shares[t], n/max(sum[i], 1))
		}
	}
	type likeness struct {
		compacted, read     bool
		replicas, magnitude int
	}
	similar := map[likeness]int{}
	for _, t := range slices.SortedStableFunc(slices.Values(r.topics), func(a, b *topic) int { return cmp.Compare(shares[b], shares[a]) }) {
		if len(sets) < maxAlone && shares[t] >= aloneShare {
			sets = append(sets, []*topic{t})
			continue
		}
		like := likeness{strings.Contains(t.config["cleanup.policy"], "compact"), len(t.readers) > 0, t.replicas, math.MaxInt}
		if shares[t] > 0 {
			like.magnitude = int(-math.Log10(shares[t]) / 2)
		}
		if _, known := similar[like]; !known {
			similar[like], sets = len(sets), append(sets, nil)
		}
		sets[similar[like]] = append(sets[similar[like]], t)
	}
	return sets
}

// describe describes a set of topics.
func (r *recorder) describe(name string, set []*topic) *traffic.Topics {
	out := &traffic.Topics{Name: name, Count: len(set), Replicas: set[0].replicas, Groups: groupsOf(set), Config: map[string]string{}}
	maps.Copy(out.Config, set[0].config)
	delete(out.Config, tiered)
	rates := histogram{}
	var partitions, total float64
	for _, t := range set {
		partitions, total = partitions+float64(len(t.partitions)), total+float64(t.total())
		maps.DeleteFunc(out.Config, func(key, value string) bool { return t.config[key] != value && key != "cleanup.policy" })
	}
	out.Partitions = int(math.Round(partitions / float64(len(set))))
	if total == 0 {
		return out
	}
	for _, t := range set {
		for _, p := range t.partitions {
			rates.add(100*float64(p.total)*partitions/total, 1)
		}
	}
	if skew := rates.summary(); skew.Max() > 115 { // in percent of the mean
		out.Skew = skew
	}
	out.Producers = r.producersOf(set)
	grown := make([]float64, len(r.seconds))
	for _, t := range set {
		for i, n := range t.grown {
			grown[i] += n
		}
	}
	out.Bursts, out.Period = estimateBursts(grown, r.seconds)
	keysAssumed := false
	for _, p := range out.Producers {
		if out.Compacted() && p.Keys == 0 { // such a topic refuses records without a key
			p.Keys, keysAssumed = assumedKeys, true
		}
	}
	if keysAssumed {
		r.keyless += len(set)
	}
	return out
}

// groupsOf returns the groups that read most of a set. The others become as many groups as read the mean record.
func groupsOf(set []*topic) (groups []traffic.Group) {
	reads, weight := map[*group]float64{}, 0.0
	for _, t := range set {
		w := 1 + t.load()[2]
		weight += w
		for _, g := range t.readers {
			reads[g] += w
		}
	}
	copies, other := 0.0, traffic.Group{Percent: 100}
	for g, w := range reads {
		copies += w / weight
		if w <= weight/2 {
			other.Members = max(other.Members, g.Members)
			continue
		}
		own := g.Group
		if len(g.topics) == 1 {
			own.Name = ""
		}
		groups = append(groups, own)
	}
	slices.SortFunc(groups, func(a, b traffic.Group) int { return cmp.Compare(b.String(), a.String()) })
	return append(groups, slices.Repeat([]traffic.Group{other}, max(0, int(math.Round(copies))-len(groups)))...)
}

// merged holds one class of the topics of a set.
type merged struct {
	class
	*tally
	// These add up over the topics. atOnce is the most batches of a request, and exponent has the weight of the keyed records.
	atOnce, keys, exponent float64
	line                   *traffic.Producers
}

func (m *merged) add(t *topic, counted *tally) {
	m.merge(counted, t.scale())
	atOnce := 1.0
	if len(counted.keys) > 0 {
		var shares []float64
		total, sampled := float64(t.total()), 0.0
		for _, p := range t.partitions {
			shares = append(shares, float64(p.total)/total)
			if p.sampled {
				sampled++
			}
		}
		keys, exponent := estimateKeys(counted.keys)
		m.keys, m.exponent = m.keys+keys*float64(len(t.partitions))/max(sampled, 1), m.exponent+exponent*counted.keyed*t.scale()
		atOnce = batchesAtOnce(counted.batchKeys/counted.batches, shares)
	}
	m.atOnce += atOnce
}

func (r *recorder) producersOf(set []*topic) (all []*traffic.Producers) {
	classes, batches := map[class]*merged{}, 0.0
	for _, t := range set {
		for c, counted := range t.tallies {
			if classes[c] == nil {
				classes[c] = &merged{class: c, tally: newTally()}
			}
			classes[c].add(t, counted)
			batches += counted.batches * t.scale()
		}
	}
	sorted := slices.SortedFunc(maps.Values(classes), func(a, b *merged) int { return cmp.Compare(b.plain, a.plain) })
	for i, m := range sorted {
		// Clients leave a batch uncompressed if that is smaller, so a rare class is often no producer of its own.
		if i > 0 && m.batches < minClassShare*batches && m.plain < minClassShare*sorted[0].plain {
			all[0].Rate += m.records / r.elapsed.Seconds()
			continue
		}
		m.line = m.describe(r.elapsed.Seconds())
		all, r.lines = append(all, m.line), append(r.lines, m)
	}
	return all
}

func (m *merged) describe(seconds float64) *traffic.Producers {
	p := traffic.NewProducers()
	p.Rate, p.Size, p.Batch = m.records/seconds, m.sizes.summary(), m.batchSizes.summary()
	p.Codec, p.Ratio, p.Idempotent = m.codec.String(), m.plain/m.packed, m.idempotent && !m.transactional
	for i := range p.Size {
		p.Size[i].Value = math.Round(p.Size[i].Value)
	}
	if m.keyed > m.records/2 {
		p.Keys, p.KeySize = int(math.Round(min(m.keys, maxDistinctKeys))), max(1, int(math.Round(m.keyBytes/m.keyed)))
		p.KeySkew = math.Round(20*m.exponent/m.keyed) / 20
	}
	if m.headers > m.records/100 {
		p.Headers, p.HeaderSize = m.headers/m.records, max(1, int(math.Round(m.headBytes/m.headers)))
	}
	return p
}

// describeClients finds the lines that have the same producers, and gives them their count, requests and transactions.
func (r *recorder) describeClients() {
	var clients [][]*merged
	for _, m := range r.lines {
		i := slices.IndexFunc(clients, func(lines []*merged) bool {
			return lines[0].transactional == m.transactional && (lines[0].sharesProducers(m.tally) || m.sharesProducers(lines[0].tally))
		})
		if i < 0 {
			i, clients = len(clients), append(clients, nil)
		}
		clients[i] = append(clients[i], m)
	}
	for i, lines := range clients {
		sum, atOnce := newTally(), 0.0
		for _, m := range lines {
			sum.merge(m.tally, 1)
			atOnce += m.atOnce
		}
		// Batches without an id have no company. Their usual client is librdkafka, which sends one batch in a request.
		request := min(atOnce, sum.inRequest.size())
		if r.SingleBatch {
			request = 1
		}
		count := cmp.Or(len(sum.producers), int(math.Ceil(sum.batches/r.elapsed.Seconds()/requestsPerProducer)))
		// Without a marker in the sample, a transaction is at least as long as a stage.
		commits := cmp.Or(sum.markers/sum.inTransaction.size(), float64(stages*count))
		for _, m := range lines {
			m.line.Count, m.line.Request = min(count, traffic.MaxClients), request
			if m.transactional {
				m.line.Transaction = sum.records / commits
			}
			if len(lines) > 1 {
				m.line.Name = fmt.Sprint("p", i+1)
			}
		}
	}
}

// file returns the scenario.
func (r *recorder) file() (string, error) {
	for _, t := range r.topics {
		t.joinBursts()
		t.joinUncompressed()
	}
	notes := r.notes()
	r.assumeSamples()
	var all traffic.Traffic
	for i, set := range r.sets() {
		name := fmt.Sprint("topic-", i+1)
		if len(set) > 1 {
			name = fmt.Sprint("similar-", i+1)
		} else if r.Names {
			name = set[0].name
		}
		all = append(all, r.describe(name, set))
	}
	r.describeClients()
	if r.keyless > 0 {
		notes = append(notes, fmt.Sprintf("Not seen: the keys of %d compacted topic(s); %d are assumed.", r.keyless, assumedKeys))
	}
	sum := all.Totals()
	if sum.Rate == 0 {
		return "", errors.New("no topic has got a record in that time: record for longer, or when there is traffic")
	}
	var b strings.Builder
	fmt.Fprintf(&b, "title     Recorded traffic: %s records (%s) a second in %s topic(s)\n",
		humanize.CommafWithDigits(sum.Rate, 0), humanize.Bytes(uint64(sum.Bytes)), humanize.Comma(int64(sum.Topics)))
	fmt.Fprintf(&b, "about     Recorded for %v from %s UTC, with a sample of %s.\n",
		r.elapsed.Round(time.Second), r.began.UTC().Format("2006-01-02 15:04"), humanize.Bytes(uint64(r.bytes)))
	for _, note := range notes {
		fmt.Fprintln(&b, "about    ", note)
	}
	fmt.Fprint(&b, "\n# kbench scenarios --help explains the fields.\n")
	for _, line := range all.Lines() {
		fmt.Fprintf(&b, "%-9s %s\n", line[0], strings.Join(line[1:], " "))
	}
	fmt.Fprintf(&b, runLines, all.WholePeriods(30*time.Second))
	if slices.ContainsFunc(all, func(t *traffic.Topics) bool { return len(t.Groups) > 0 && len(t.Producers) > 0 && !t.Transactional() }) {
		b.WriteString(consumerLines)
	}
	b.WriteString(costLines)
	return b.String(), nil
}

const (
	runLines = `
least     %v
temporary
run       load e2e
show      produce.p99
headline  produce p99 with the recorded traffic, ms
show      produce.p50
`
	consumerLines = `show      e2e.p99
`
	costLines = `show      broker.cpu_gb
headline  broker CPU with the recorded traffic, s/GB
show      broker.cores
show      client.cores
`
)

// notes says what was not seen, and what stands in its place. It names no topic and no group.
func (r *recorder) notes() []string {
	var denied, unsampled, unconfigured, inStore, recompressed, anonymous, recreated int
	for _, t := range r.topics {
		count := func(n *int, condition bool) {
			if condition {
				*n++
			}
		}
		count(&anonymous, slices.ContainsFunc(slices.Collect(maps.Keys(t.tallies)), func(c class) bool { return !c.idempotent }))
		count(&unsampled, t.lacksSample() && !t.denied)
		count(&denied, t.denied)
		count(&recreated, t.recreated)
		count(&unconfigured, t.config == nil)
		count(&inStore, t.config[tiered] != "")
		count(&recompressed, t.config["compression.type"] != "")
	}
	requests := "they are estimated from keys and times. For librdkafka, record with --one-batch-per-request."
	if r.SingleBatch {
		requests = "one is assumed, as --one-batch-per-request says."
	}
	notes := []string{
		"Not seen: acks; all is assumed. Transactions are counted by the times of their markers.",
		"Not seen: the batches of a request; " + requests,
		"Not seen: consumers without a group, and topics or groups that the user may not describe.",
		"Not seen: the settings of consumers, and offsets that transactions commit; the groups of a replay commit every second.",
		fmt.Sprintf("Not seen: peaks that are shorter than %.2g s.", r.elapsed.Seconds()/float64(max(1, len(r.seconds)))),
	}
	add := func(n int, format string, args ...any) {
		if n > 0 {
			notes = append(notes, fmt.Sprintf("Not seen: "+format+".", append([]any{n}, args...)...))
		}
	}
	add(r.missed, "%d of %d rounds, in which the cluster did not respond or the topics were gone; "+
		"the rates are means up to the last round that was seen", r.rounds)
	add(denied, "the records of %d topic(s), which the user may not read; single uncompressed records of %d bytes are assumed", assumedBytes)
	add(unsampled, "the records of %d topic(s), which were deleted at once, or exceed the time or --max-bytes; "+
		"those of a topic with a similar rate are assumed, or else records of %d bytes", assumedBytes)
	add(r.appeared, "the first records of %d partition(s) that appeared meanwhile; the rates are too low")
	add(recreated, "some records of %d topic(s) that were deleted and created again; the rates are too low, and mix both topics")
	add(r.throttled, "a part of the sample, because a quota throttled %d fetch(es); the rates do not depend on the sample")
	add(r.failed, "the batches of %d fetch(es) that failed; the rest of the sample stands for them")
	add(r.unreadable, "%d sampled batch(es), which are damaged, too large or in an old format")
	add(anonymous, "the number of producers without an id, in %d topic(s); one for every %d batches a second is assumed",
		requestsPerProducer)
	add(recompressed, "the producers' codec in %d topic(s) with compression.type; that of the topic is assumed")
	add(unconfigured, "the settings of %d topic(s), which need DescribeConfigs; the defaults are assumed")
	add(r.unlisted, "the end of a partition, %d time(s); its rate may be too low")
	add(r.groups, "the members of %d group(s), which could not be described")
	add(r.unmoved, "the progress of %d group(s), which committed nothing new; they are assumed to keep up")
	add(r.memberless, "the consumers of %d group(s) that only show their commits; one is assumed")
	if r.groupsErr {
		notes = append(notes, "Not seen: some groups, because the list of groups has failed or is too long.")
	}
	if r.shareGroups+inStore > 0 {
		notes = append(notes, fmt.Sprintf("Not replayed: tiered storage (%d topics). Share groups (%d) become consumer groups.",
			inStore, r.shareGroups))
	}
	return notes
}
