package controller

import "time"

// inquiryTimeout is how long an unclean election waits for an answer. A broker may have to recover the log first.
const inquiryTimeout = 15 * time.Second

// recovering is the leader recovery state after an unclean election (KIP-704).
const recovering = 1

// electUnclean compares the logs like electByComparison, but waits for no missing replica, and for an answer only
// until inquiryTimeout. It returns false if no replica is eligible, or if answers are due; it is then tried again.
func (pc *partitionChange) electUnclean() bool {
	running := selected(pc.Replicas, pc.eligible)
	if len(running) > 1 {
		q := pc.inquiry()
		ends := pc.ask(q, running)
		if q.waits(pc.c.awake.Now()) {
			pc.c.sessions.deferred++
			return false
		}
		unknown := selected(running, func(id int32) bool { _, answered := ends[id]; return !answered })
		running = append(selected(pc.longest(ends), func(id int32) bool { return ends[id].Offset > 0 || len(unknown) == 0 }), unknown...)
	}
	return pc.electInDoubt(pc.likeliest(running), false)
}
