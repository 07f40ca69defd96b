// Package traffic describes the traffic of a cluster without its contents: topics, and the producers and consumer groups of each.
// kbench record writes such a description into a scenario file, and kbench generates its load again. Syntax is the reference.
//
// Concurrency: values are plain data.
package traffic

import (
	"maps"
	"math"
	"slices"
	"strings"
	"time"
)

// Traffic lists sets of topics.
type Traffic []*Topics

// Topics is one topic, or several similar ones that share their producers and groups.
type Topics struct {
	Name              string // only for reports
	Count, Partitions int    // Partitions is that of each topic
	Replicas          int    // 0 is the cluster's default
	// Skew holds the rates of the partitions, in any unit. Without it they are equal.
	Skew Distribution
	// Bursts holds the rates that follow each other in every Period of seconds, in any unit. Without it the rate is steady.
	Bursts    Distribution
	Period    float64
	Groups    []Group
	Config    map[string]string
	Producers []*Producers
}

// Group is a consumer group that reads all topics of a set, and those of the other sets that have its Name, unless that is empty.
type Group struct {
	Name    string
	Members int
	Percent float64 // of the records, which it reads; below 100 it falls behind
}

// Producers are the producers of a set of topics that have the same codec and guarantee.
type Producers struct {
	// Lines with the same Name, unless that is empty, are the same producers. Their requests and transactions span the lines.
	Name  string
	Count int
	Rate  float64 // records per second, of all together
	// Size holds the bytes of a value, where 0 is a tombstone, and Batch the records of a batch.
	Size, Batch Distribution
	// Request is the mean number of batches that a producer sends at once, each to another partition.
	Request float64
	Codec   string
	Ratio   float64 // of the bytes before and after compression
	Acks    string
	// Idempotent is implied by Transaction, the mean number of records of one. That is 0 without transactions.
	Idempotent  bool
	Transaction float64
	// Keys is the number of distinct keys, or 0. KeySkew is their exponent in Zipf's law, which is 0 for equal frequencies.
	Keys, KeySize int
	KeySkew       float64
	// Headers is the mean number of headers of a record, and HeaderSize the bytes of one with its name.
	Headers    float64
	HeaderSize int
}

// AllPartitions counts the partitions of all topics of the set.
func (t *Topics) AllPartitions() int { return t.Count * t.Partitions }

// MaxMessageBytes returns a value of max.message.bytes with which the topics accept every batch of their producers.
func (t *Topics) MaxMessageBytes() int {
	limit := 1048588 // Kafka's default
	for _, p := range t.Producers {
		limit = max(limit, p.batchBytes()+p.batchBytes()/32) // a batch can grow when the broker compresses it
	}
	return limit
}

// Compacted reports whether the topics are compacted, and so refuse records without a key.
func (t *Topics) Compacted() bool { return strings.Contains(t.Config["cleanup.policy"], "compact") }

// RecordBytes returns the mean bytes of a value with its key and headers.
func (p *Producers) RecordBytes() float64 {
	return p.Size.Mean() + float64(p.KeySize) + p.Headers*float64(p.HeaderSize)
}

// batchBytes returns a size in which the producers' largest batch fits before compression, unless no request could hold it.
func (p *Producers) batchBytes() int {
	const usual, most = 1_000_000, 96 << 20 // Kafka accepts requests of 100 MiB
	const batchOverhead, recordOverhead, headerOverhead = 1024, 16, 8
	besideValue := float64(recordOverhead+p.KeySize) + math.Ceil(p.Headers)*float64(headerOverhead+p.HeaderSize)
	largest := batchOverhead + p.Size.Max() + (p.Batch.Max()-1)*p.Size.Mean() + p.Batch.Max()*besideValue
	return int(min(max(usual, largest), most))
}

// Transactional reports whether any producer of the topics uses transactions.
func (t *Topics) Transactional() bool {
	return slices.ContainsFunc(t.Producers, func(p *Producers) bool { return p.Transaction > 0 })
}

// When returns the second at which the topics get the record that a steady rate would bring at another. Bursts begin at second 0.
func (t *Topics) When(steady float64) float64 {
	if len(t.Bursts) == 0 || steady <= 0 {
		return steady
	}
	periods, left := math.Modf(steady / t.Period)
	total, mean := t.Bursts.total(), t.Bursts.Mean()
	for _, b := range t.Bursts {
		length, speed := b.Weight/total, b.Value/mean
		if left < length*speed {
			return t.Period * (periods + left/speed)
		}
		periods, left = periods+length, left-length*speed
	}
	return t.Period * periods
}

// WholePeriods lengthens a duration until it holds whole periods of all bursts, within a tenth, so that it has the mean rates. It
// leaves out sets that are a small share of the records and of the bytes even with the whole of their last burst.
func (all Traffic) WholePeriods(d time.Duration) time.Duration {
	const rounding, smallShare = 1e-6, 0.05
	sum, ignored := all.Totals(), 0.0
	for _, t := range all {
		periods, own := d.Seconds()/t.Period, Traffic{t}.Totals()
		if t.Period == 0 || math.Ceil(periods-rounding) <= 1.1*periods {
			continue
		}
		ignored += max(own.Rate/sum.Rate, own.Bytes/max(sum.Bytes, rounding)) * math.Ceil(periods) / periods
		if ignored > smallShare {
			return all.WholePeriods(time.Duration(math.Ceil(periods) * t.Period * float64(time.Second)))
		}
	}
	return d
}

// Totals holds the sums of a Traffic.
type Totals struct {
	Topics, Partitions, Producers, Groups, Members int
	// Rate and Consumed are records per second, and Bytes is the bytes of values per second.
	Rate, Consumed, Bytes float64
}

// Totals returns the sums.
func (all Traffic) Totals() (sum Totals) {
	groups, producers := map[string]bool{}, map[string]bool{} // the names that are counted
	for _, t := range all {
		sum.Topics, sum.Partitions = sum.Topics+t.Count, sum.Partitions+t.AllPartitions()
		copies := 0.0
		for _, g := range t.Groups {
			if !groups[g.Name] {
				sum.Groups, sum.Members = sum.Groups+1, sum.Members+g.Members
			}
			groups[g.Name], copies = g.Name != "", copies+g.Percent/100
		}
		for _, p := range t.Producers {
			if !producers[p.Name] {
				sum.Producers += p.Count
			}
			producers[p.Name], sum.Rate = p.Name != "", sum.Rate+p.Rate
			sum.Consumed, sum.Bytes = sum.Consumed+p.Rate*copies, sum.Bytes+p.Rate*p.Size.Mean()
		}
	}
	return sum
}

func (t *Topics) clone() *Topics {
	c := *t
	c.Groups, c.Config, c.Producers = slices.Clone(t.Groups), maps.Clone(t.Config), nil
	for _, p := range t.Producers {
		c.Producers = append(c.Producers, new(*p))
	}
	return &c
}

// Scaled returns a copy in which the rates, the producers and the members of groups are multiplied by factors. No count falls below 1.
func (all Traffic) Scaled(rate, producers, members float64) (scaled Traffic) {
	for _, t := range all {
		t = t.clone()
		t.scale(rate, producers, members)
		scaled = append(scaled, t)
	}
	return scaled
}

func (t *Topics) scale(rate, producers, members float64) {
	const rounding = 1e-9
	for _, p := range t.Producers {
		p.Rate, p.Count = p.Rate*rate, max(1, int(float64(p.Count)*producers+rounding))
	}
	for i := range t.Groups {
		t.Groups[i].Members = max(1, int(float64(t.Groups[i].Members)*members+rounding))
	}
}

// Divide returns n parts that add up to the traffic, for load machines that share no topic. Each set is divided by its topics, or
// by its partitions if those are more. A part is empty if there are too few.
func (all Traffic) Divide(n int) []Traffic {
	parts, next := make([]Traffic, n), 0 // next gets the first of the items that are left over
	for _, whole := range all {
		byTopics := whole.Count >= min(n, whole.Partitions)
		items := whole.Partitions
		if byTopics {
			items = whole.Count
		}
		for i := range min(n, items) {
			t, own := whole.clone(), Share(items, i, n)
			if byTopics {
				t.Count = own
			} else {
				t.Partitions = own
			}
			fraction := float64(own) / float64(items)
			for j, p := range t.Producers {
				p.Rate, p.Count = p.Rate*fraction, max(1, Share(whole.Producers[j].Count, i, min(n, items)))
				p.Keys = min(p.Keys, max(1, int(float64(p.Keys)*fraction)))
			}
			for j, g := range t.Groups {
				t.Groups[j].Members = max(1, Share(g.Members, i, min(n, items)))
			}
			parts[(next+i)%n] = append(parts[(next+i)%n], t)
		}
		next = (next + items) % n
	}
	return parts
}

// Share returns the ith of n nearly equal parts of a total. The first parts are the larger ones.
func Share(total, i, n int) int { return (total + n - 1 - i) / n }
