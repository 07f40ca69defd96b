package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
)

const (
	// maxFindings limits the lines of a refusal.
	maxFindings = 10
	// usablePercent is how much of a disk's free space a plan may take. Producers need the rest.
	usablePercent = 90
)

// review holds what is wrong with a plan, before anything has changed.
type review struct {
	errors []string // the plan is impossible
	risks  []string // --force accepts these
}

// all returns every finding, for a plan that is only a forecast: the balancer may choose other brokers.
func (r review) all() []string { return slices.Concat(r.errors, r.risks) }

// verdict returns the refusal of the plan, or prints the risks as warnings if force is true.
func verdict(out *output, r review, force bool) error {
	switch {
	case len(r.errors) > 0:
		return client.Failf(client.ExitFailed, "%s\nkserver: nothing was changed", lines(r.errors))
	case len(r.risks) > 0 && !force:
		return client.Failf(client.ExitFailed, "%s\nkserver: nothing was changed; give --force to continue anyway", lines(r.risks))
	}
	warnAll(out, r.risks)
	return nil
}

func warnAll(out *output, findings []string) {
	for _, line := range abridge(findings) {
		out.note("warning: %s", line)
	}
}

// lines joins findings into the message of one error.
func lines(findings []string) string { return strings.Join(abridge(findings), "\nkserver: ") }

func abridge(findings []string) []string {
	if len(findings) <= maxFindings {
		return findings
	}
	return append(findings[:maxFindings:maxFindings], "and "+count(len(findings)-maxFindings, "more problem"))
}

// review runs all checks on a plan that an operator has written. dirs has the log directories that it names.
func (l *layout) review(moves []move, dirs map[replica]string, d disks, minISR map[string]int) review {
	r, space := l.reviewTargets(moves), l.reviewDisks(moves, dirs, d)
	r.errors = slices.Concat(r.errors, d.unknownDirs(dirs), space.errors)
	r.risks = slices.Concat(r.risks, l.leaderless(moves), l.weakened(moves, minISR), space.risks)
	return r
}

// reviewTargets checks the brokers that the moves name, and that no move collides with another.
func (l *layout) reviewTargets(moves []move) (r review) {
	gain := map[int32]bool{}
	for _, m := range moves {
		if len(m.to) == 0 {
			r.errors = append(r.errors, fmt.Sprintf("%s: the list of replicas is empty", m))
		} else if len(slices.Compact(slices.Sorted(slices.Values(m.to)))) < len(m.to) {
			r.errors = append(r.errors, fmt.Sprintf("%s: a broker is listed twice", m))
		}
		p := l.detail(m.topicPartition)
		for _, id := range m.to {
			gain[id] = gain[id] || !slices.Contains(p.Replicas, id)
		}
		if l.isMoving(p) {
			r.risks = append(r.risks, fmt.Sprintf("%s is already being reassigned, to %s; wait for that, or cancel it: %s --partition %d",
				m, ids(l.target(p)), cancelCommand([]string{m.topic}), m.index))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(gain)) {
		switch {
		case !l.has(id):
			r.errors = append(r.errors, fmt.Sprintf("the cluster has no broker %d; the running brokers are %s", id, ids(l.running())))
		case !gain[id]:
		case slices.Contains(l.draining, id):
			r.errors = append(r.errors, fmt.Sprintf("broker %d is draining; to use it again: kserver cluster drain %d --cancel", id, id))
		case !l.runs(id):
			r.risks = append(r.risks, fmt.Sprintf("broker %d is down: a move to it cannot complete until it is back", id))
		case slices.Contains(l.inMaintenance, id):
			r.risks = append(r.risks, fmt.Sprintf("broker %d is in maintenance", id))
		}
	}
	return r
}

// leaderless returns a finding for each move that has no leader to copy from.
func (l *layout) leaderless(moves []move) (risks []string) {
	for _, m := range moves {
		if p := l.detail(m.topicPartition); p.Leader < 0 {
			risks = append(risks, fmt.Sprintf("%s has no leader to copy from; first start a broker that has a replica (%s)", m, ids(p.Replicas)))
		}
	}
	return risks
}

// weakened returns a finding for each move after which a partition tolerates fewer failures than it
// should: it has fewer replicas than min.insync.replicas, or more of them share a rack than before
// although there are other racks.
func (l *layout) weakened(moves []move, minISR map[string]int) (risks []string) {
	rackOf, available := map[int32]string{}, map[string]bool{}
	for _, b := range l.brokers {
		rackOf[b.ID] = b.Rack
		if !slices.Contains(l.draining, b.ID) {
			available[b.Rack] = true
		}
	}
	// racks returns the number of racks that the replicas are in, and the number they could be in.
	racks := func(replicas []int32) (used, possible int) {
		in := map[string]bool{}
		for _, id := range replicas {
			in[rackOf[id]] = true
		}
		return len(in), min(len(replicas), len(available))
	}
	for _, m := range moves {
		if n := len(m.to); n < len(m.from) && n < minISR[m.topic] {
			risks = append(risks, fmt.Sprintf("%s would have %s, fewer than min.insync.replicas=%d", m, count(n, "replica"), minISR[m.topic]))
		}
		usedBefore, possibleBefore := racks(m.from)
		if used, possible := racks(m.to); possible-used > max(0, possibleBefore-usedBefore) {
			risks = append(risks, fmt.Sprintf("%s would have its replicas (%s) in %s instead of %d", m, ids(m.to), count(used, "rack"), possible))
		}
	}
	return risks
}

// reviewDisks finds the brokers and log directories that are cordoned, or have no room for their new replicas. It
// also counts the reassignments in progress, so d must describe those partitions too. It does not count
// the space that moves free, because a replica is deleted only after its successor is complete.
func (l *layout) reviewDisks(moves []move, dirs map[replica]string, d disks) review {
	var cordons, risks []string
	type space struct {
		broker int32
		dir    string // empty for any
	}
	type demand struct{ total, largest int64 }
	needs := map[space]demand{}
	need := func(at space, bytes int64) {
		needs[at] = demand{needs[at].total + bytes, max(needs[at].largest, bytes)}
	}
	for _, m := range moves {
		p := l.detail(m.topicPartition)
		for _, id := range without(m.to, p.Replicas) {
			need(space{broker: id}, d.partitionSize(p))
		}
	}
	for name, adding := range l.adding {
		for _, id := range adding {
			if _, used := needs[space{broker: id}]; used {
				need(space{broker: id}, max(0, d.partitionSize(l.detail(name))-d.replicas[replica{name, id}].Size))
			}
		}
	}
	for r, dir := range dirs {
		if d.replicas[r].Dir != dir && d.futures[r].Dir != dir {
			need(space{r.broker, dir}, d.partitionSize(l.detail(r.topicPartition)))
		}
	}
	for at, n := range needs {
		where := strings.TrimSpace(fmt.Sprintf("broker %d %s", at.broker, at.dir))
		switch free, largest, known := d.free(at.broker, at.dir); {
		case !known:
		case d.cordoned(at.broker, at.dir):
			cordons = append(cordons, where+" takes no new replicas, because it is cordoned (cordoned.log.dirs)")
		case free == 0:
			risks = append(risks, where+" has no free disk space for new replicas")
		case n.total > free/100*usablePercent:
			risks = append(risks, fmt.Sprintf("%s has %s of free disk space, too little for %s of new replicas",
				where, byteSize(free), byteSize(n.total)))
		case n.largest > largest/100*usablePercent:
			risks = append(risks, fmt.Sprintf("%s has no log directory with room for a replica of %s", where, byteSize(n.largest)))
		}
	}
	slices.Sort(cordons)
	slices.Sort(risks)
	return review{cordons, risks}
}

// cordoned reports whether a broker's log directory is cordoned or, if dir is empty, all that are online.
func (d disks) cordoned(broker int32, dir string) bool {
	online := slices.DeleteFunc(slices.Clone(d.dirs[broker]), func(one kadm.DescribedLogDir) bool {
		return (dir != "" && one.Dir != dir) || one.Err != nil
	})
	return len(online) > 0 && !slices.ContainsFunc(online, func(one kadm.DescribedLogDir) bool { return !one.IsCordoned })
}

// free returns the space for new replicas in a broker's log directory, or in all of them if dir is
// empty, and the most that a single directory has.
func (d disks) free(broker int32, dir string) (total, largest int64, known bool) {
	for _, one := range d.dirs[broker] {
		switch {
		case dir != "" && one.Dir != dir, one.Err != nil, one.IsCordoned:
		case one.UsableBytes < 0:
			return 0, 0, false
		default:
			total, largest = total+one.UsableBytes, max(largest, one.UsableBytes)
		}
	}
	return total, largest, len(d.dirs[broker]) > 0
}

// involved returns the partitions of the moves, and those that are being reassigned already.
func (l *layout) involved(moves []move) []kadm.PartitionDetail {
	list := l.partitions(l.isMoving)
	for _, m := range moves {
		list = append(list, l.detail(m.topicPartition))
	}
	return list
}

// toCopy formats the bytes that the moves have to copy.
func (l *layout) toCopy(moves []move, d disks) string {
	var bytes int64
	for _, m := range moves {
		p := l.detail(m.topicPartition)
		added := len(without(m.to, p.Replicas))
		if added > 0 && !d.knowsSize(p) {
			return unknownValue
		}
		bytes += int64(added) * d.partitionSize(p)
	}
	return "about " + byteSize(bytes)
}
