package console

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// issue is a problem that the overview reports.
type issue struct {
	Critical bool // something is unavailable, or data is at risk
	Text     string
	Path     string // the page with details or the fix
	Link     string
}

const (
	// certificateNotice is how long before a certificate expires the console warns about it.
	certificateNotice = 30 * 24 * time.Hour
	// maxMinISR limits the number of topics whose min.insync.replicas is looked up for one page.
	maxMinISR = 200
)

// issues lists the cluster's problems, critical ones first. disks is nil if it is unknown.
func (v *visit) issues(m *metadata, brokers []brokerRow, disks *storage, groups []groupRow) (list []issue) {
	add := func(critical bool, path, link, format string, args ...any) {
		list = append(list, issue{critical, fmt.Sprintf(format, args...), path, link})
	}
	for _, b := range brokers {
		if b.Fenced {
			add(true, "/brokers", "Brokers", "Broker %d is fenced and serves no clients.", b.ID)
		}
	}
	var sum topicRow
	var underReplicated []string // names of under-replicated topics
	for _, t := range m.Topics {
		row := newTopicRow(t)
		sum.Leaderless += row.Leaderless
		sum.UnderReplicated += row.UnderReplicated
		if row.UnderReplicated > 0 {
			underReplicated = append(underReplicated, row.Name)
		}
	}
	const worst = "/topics?internal=1&sort=state"
	if sum.Leaderless > 0 {
		add(true, worst, "Topics", "%s offline, without a leader. A broker or disk with their replicas is down.",
			partitionsAre(sum.Leaderless))
	}
	if n := v.underMinISR(m, underReplicated); n > 0 {
		add(true, worst, "Topics", "%s under min ISR (min.insync.replicas): writes with acks=all are rejected.", partitionsAre(n))
	}
	if sum.UnderReplicated > 0 {
		add(false, worst, "Topics", "%s under-replicated.", partitionsAre(sum.UnderReplicated))
	}
	if n := singleReplicas(m); n > 0 && len(brokers) > 1 {
		add(false, "/topics?internal=1&sort=replicas", "Topics", "%s not replicated, and will be offline whenever the broker is down. "+
			"To add replicas: kserver topic alter --all --replicas %d", partitionsAre(n), min(len(brokers), 3))
	}
	if disks != nil {
		for _, d := range disks.Dirs {
			switch {
			case d.Failure != nil:
				add(true, "/brokers#disks", "Disks", "Log directory %s of broker %d has failed.", d.Path, d.Broker)
			case d.Full():
				add(true, "/brokers#disks", "Disks", "Log directory %s of broker %d is full: writes are rejected.", d.Path, d.Broker)
			case d.NearlyFull():
				add(false, "/brokers#disks", "Disks", "Log directory %s of broker %d has only %s free.", d.Path, d.Broker,
					byteSize(d.VolumeFree))
			}
		}
	}
	if f, _, ok := v.handler.history.current(); ok {
		for _, resource := range f.Saturated {
			add(false, "/node", "This broker", "Broker %d is saturated, which delays clients: %s.", f.ID, saturated(resource))
		}
		if left := time.Until(f.CertificatesExpire); !f.CertificatesExpire.IsZero() && left < certificateNotice {
			if left < 0 {
				add(true, "/node", "This broker", "A certificate of broker %d has expired: clients reject it.", f.ID)
			} else {
				add(false, "/node", "This broker", "A certificate of broker %d expires in %s.", f.ID, span(left))
			}
		}
	}
	lagging := 0
	for _, g := range groups {
		if g.Lag.High() {
			lagging++
		}
	}
	if lagging == 1 {
		add(false, "/groups?sort=-behind", "Groups", "A group has a lag of more than %s.", span(highLag))
	} else if lagging > 1 {
		add(false, "/groups?sort=-behind", "Groups", "%d groups have a lag of more than %s.", lagging, span(highLag))
	}
	slices.SortStableFunc(list, func(a, b issue) int {
		switch {
		case a.Critical == b.Critical:
			return 0
		case a.Critical:
			return -1
		}
		return 1
	})
	return list
}

// singleReplicas counts the partitions with one replica.
func singleReplicas(m *metadata) (n int) {
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			if len(p.Replicas) == 1 {
				n++
			}
		}
	}
	return n
}

// partitionsAre returns "1 partition is" or "N partitions are".
func partitionsAre(n int) string {
	if n == 1 {
		return "1 partition is"
	}
	return count(n) + " partitions are"
}

// saturated describes a saturated resource, given the broker's name for it.
func saturated(resource string) string {
	switch resource {
	case "disk":
		return "disk writes are slow"
	case "request_memory":
		return "request memory is exhausted (queued.max.request.bytes)"
	case "workers":
		return "all workers are busy (num.io.threads)"
	case "event_loops":
		return "the event loops are always busy (num.network.threads)"
	}
	return strings.ReplaceAll(resource, "_", " ")
}

// underMinISR counts the partitions of the given under-replicated topics that reject acks=all.
func (v *visit) underMinISR(m *metadata, topics []string) (n int) {
	if len(topics) == 0 {
		return 0
	}
	configs, err := v.cluster.Admin.DescribeTopicConfigs(v.ctx, topics[:min(len(topics), maxMinISR)]...)
	if err != nil {
		return 0 // without access to the configs, the user still sees the under-replicated count
	}
	for _, c := range configs {
		least := 0
		for _, entry := range c.Configs {
			if entry.Key == "min.insync.replicas" {
				least, _ = strconv.Atoi(entry.MaybeValue())
			}
		}
		for _, p := range m.partitionsOf(c.Name) {
			if p.Leader >= 0 && len(p.ISR) < least {
				n++
			}
		}
	}
	return n
}
