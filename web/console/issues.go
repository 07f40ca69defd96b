package console

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// trouble is something that a person should look at.
type trouble struct {
	Grave bool // something does not work, or records may be lost
	Text  string
	Path  string // where to see or mend it
	Link  string
}

const (
	// certificateNotice is how long before the end of a certificate the console tells of it.
	certificateNotice = 30 * 24 * time.Hour
	// maxMinISR bounds the topics whose min.insync.replicas is looked up for one page.
	maxMinISR = 200
)

// troubles lists what is wrong, grave things first. disks is nil if they are not known.
func (v *visit) troubles(m *metadata, brokers []brokerRow, disks *storage, groups []groupRow) (list []trouble) {
	add := func(grave bool, path, link, format string, args ...any) {
		list = append(list, trouble{grave, fmt.Sprintf(format, args...), path, link})
	}
	for _, b := range brokers {
		if b.Fenced {
			add(true, "/brokers", "Brokers", "Broker %d is fenced: it serves nobody.", b.ID)
		}
	}
	var sum topicRow
	var behind []string // topics with replicas that are not in sync
	for _, t := range m.Topics {
		row := newTopicRow(t)
		sum.Leaderless += row.Leaderless
		sum.UnderReplicated += row.UnderReplicated
		if row.UnderReplicated > 0 {
			behind = append(behind, row.Name)
		}
	}
	const worst = "/topics?internal=1&sort=state"
	if sum.Leaderless > 0 {
		add(true, worst, "Topics", "%s without a leader: nobody can read or write there. A broker or a disk with their replicas is down.", partitions(sum.Leaderless))
	}
	if n := v.underMinISR(m, behind); n > 0 {
		add(true, worst, "Topics", "%s with fewer replicas in sync than min.insync.replicas: writes with acks=all are refused.", partitions(n))
	}
	if sum.UnderReplicated > 0 {
		add(false, worst, "Topics", "%s with replicas that are not in sync.", partitions(sum.UnderReplicated))
	}
	if n := singleReplicas(m); n > 0 && len(brokers) > 1 {
		add(false, "/topics?internal=1&sort=replicas", "Topics", "%s left with a single replica, and offline while that broker is down. "+
			"To add replicas: kserver topic alter --all --replicas %d", partitions(n), min(len(brokers), 3))
	}
	if disks != nil {
		for _, d := range disks.Dirs {
			switch {
			case d.Failure != nil:
				add(true, "/brokers#disks", "Disks", "The disk of %s of broker %d has failed.", d.Path, d.Broker)
			case d.Full():
				add(true, "/brokers#disks", "Disks", "The disk of %s of broker %d is full: it takes no records.", d.Path, d.Broker)
			case d.Scarce():
				add(false, "/brokers#disks", "Disks", "The disk of %s of broker %d has only %s left.", d.Path, d.Broker, byteSize(d.VolumeFree))
			}
		}
	}
	if f, _, ok := v.handler.history.current(); ok {
		for _, resource := range f.Saturated {
			add(false, "/node", "This broker", "Broker %d is at its limit, and clients wait for it: %s.", f.ID, saturated(resource))
		}
		if left := time.Until(f.CertificatesExpire); !f.CertificatesExpire.IsZero() && left < certificateNotice {
			if left < 0 {
				add(true, "/node", "This broker", "A certificate of broker %d has expired: clients refuse it.", f.ID)
			} else {
				add(false, "/node", "This broker", "A certificate of broker %d expires in %s.", f.ID, span(left))
			}
		}
	}
	far := 0
	for _, g := range groups {
		if g.Lag.Far() {
			far++
		}
	}
	if far == 1 {
		add(false, "/groups?sort=-behind", "Groups", "A group is more than %s behind.", span(farBehind))
	} else if far > 1 {
		add(false, "/groups?sort=-behind", "Groups", "%d groups are more than %s behind.", far, span(farBehind))
	}
	slices.SortStableFunc(list, func(a, b trouble) int {
		switch {
		case a.Grave == b.Grave:
			return 0
		case a.Grave:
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

// partitions is a count with its noun and verb.
func partitions(n int) string {
	if n == 1 {
		return "1 partition is"
	}
	return count(n) + " partitions are"
}

// saturated says in words what the broker calls a resource.
func saturated(resource string) string {
	switch resource {
	case "disk":
		return "the disk takes long to store what is written"
	case "request_memory":
		return "the memory for requests is used up (queued.max.request.bytes)"
	case "workers":
		return "all workers are busy (num.io.threads)"
	case "event_loops":
		return "the event loops are busy without a pause (num.network.threads)"
	}
	return strings.ReplaceAll(resource, "_", " ")
}

// underMinISR counts the partitions that take no records with acks=all, among topics with replicas that are not in sync.
func (v *visit) underMinISR(m *metadata, topics []string) (n int) {
	if len(topics) == 0 {
		return 0
	}
	configs, err := v.cluster.Admin.DescribeTopicConfigs(v.ctx, topics[:min(len(topics), maxMinISR)]...)
	if err != nil {
		return 0 // who may not see settings sees the replicas that are not in sync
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
