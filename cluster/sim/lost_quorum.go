package sim

import (
	"slices"
	"time"

	"kserver/cluster/control/recovery"
)

// loseQuorum destroys the disks of two of three voters, whatever the partitions are doing, and follows
// docs/cluster/recover.md on the survivor. As the manual demands, all other nodes run. The survivor has the whole
// metadata log, so only the records that no surviving replica has may be lost.
func (w *world) loseQuorum(survivor *machine) bool {
	c := w.controller()
	unfit := func(m *machine) bool {
		return m.troubled() || !m.serves() || m.deadDir != "" || m.role.controller() && !m.Requests().Quorum().Voting
	}
	if w.procedure != "" || !w.connected() || len(w.voters()) != 3 || slices.ContainsFunc(w.machines, unfit) {
		return false
	}
	if !survivor.role.controller() || survivor.shown != w.checks.newest.Version ||
		survivor.Requests().Quorum().LogEnd != c.Requests().Quorum().LogEnd {
		return false
	}
	w.quorumRecovered = true
	lost := slices.DeleteFunc(w.withRole(controllerRole), func(m *machine) bool { return m == survivor })
	for _, m := range lost {
		m.replaceVolumes(m.dirs()...)
		m.cancelPendingStart()
	}
	owes := map[*committedLog]owed{}
	for name := range partitionsOf(w.checks.newest) {
		if known := w.checks.logNamed(name); !known.lost {
			for _, id := range known.state.Replicas {
				known.owe(w.machine(id), name, "when the quorum was lost")
			}
			owes[known] = known.owed
		}
	}
	survivor.die(true)
	survivor.cancelPendingStart()
	w.run(2*time.Second, nil) // for the brokers to notice
	for _, writes := range []int{w.rand.IntN(5), -1} {
		for _, p := range survivor.recoverQuorum(writes).AtRisk {
			if known := w.checks.logNamed(partition{p.Topic, p.Index}); known != nil {
				known.givenUp = true
			}
		}
	}
	for known, owed := range owes { // the survivor's crashes have not touched what it owes
		known.owed = owed
	}
	survivor.start()
	for _, m := range lost {
		m.startIn(w.upTo(maxDown))
	}
	return w.operate("replace the lost voters", func() bool { return w.addVoter(lost[0]) && w.addVoter(lost[1]) })
}

// recoverQuorum runs the recovery on a stopped node, and then cuts its power. If writes is not negative,
// the disk fails after that many operations.
func (m *machine) recoverQuorum(writes int) (plan *recovery.Plan) {
	w := m.w
	m.open()
	m.PlanRecovery(func(p *recovery.Plan, err error) {
		if plan = p; err != nil || len(p.Refusals) > 0 {
			w.failf("node %d: planning the recovery: %v, %+v", m.id, err, p)
		}
	})
	if !w.run(3*time.Minute, func() bool { return plan != nil }) {
		w.failf("node %d does not plan the recovery", m.id)
	}
	if writes >= 0 {
		m.fault.CrashAfter(writes)
	}
	if !plan.Recovered {
		if err := m.Recover(plan); err != nil && !m.fault.Crashed() {
			w.failf("node %d does not recover: %w", m.id, err)
		}
	}
	m.die(true)
	return plan
}
