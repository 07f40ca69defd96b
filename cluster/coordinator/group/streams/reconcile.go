package streams

// State is a member's reconciliation state (Kafka's MemberState, with the same values):
//
//	            the target removes tasks               tasks are revoked
//	Stable ----------------------------> Unrevoked ---------------------+
//	  ^  |                                    ^                         |
//	  |  | the target adds tasks              | the target              |
//	  |  | that others still own              | removes tasks           |
//	  |  +----------------------------> Unreleased <--------------------+ others still own some
//	  |            others revoke them       |                           |
//	  +-------------------------------------+---------------------------+
type State int8

const (
	Stable     State = 1
	Unrevoked  State = 2 // has not yet revoked the tasks it was asked to revoke
	Unreleased State = 3 // waits for tasks that other members still own
)

// Current is a member's current assignment at its member epoch.
type Current struct {
	Epoch, PreviousEpoch int32
	State                State
	Assigned             Assignment
	Revoking             Assignment // pending revocation: the member may still run these tasks
}

// Target is a member's target assignment at an assignment epoch.
type Target struct {
	Epoch int32
	Assignment
}

// Step reconciles a member with its target as far as is possible now. reported holds the tasks that
// the member reports as owned, or nil if it sent none. holders tracks the tasks of all members,
// including this one.
func (c Current) Step(process string, target Target, reported *Assignment, holders *Holders) Current {
	runs := func(tasks Assignment) bool { return reported == nil || reported.intersects(tasks) }
	epoch := c.Epoch
	var released Assignment // revoked, but still counted in holders
	switch {
	case c.State == Stable && c.Epoch == target.Epoch, c.State == Unrevoked && runs(c.Revoking):
		return c
	case c.State == Unrevoked:
		epoch++ // as in Kafka, a completed revocation bumps the member epoch
		released = c.Revoking
	}
	keeps, loses := c.Assigned.split(target.Assignment)
	if !loses.Empty() {
		if runs(loses) {
			return c.become(Current{Epoch: epoch, State: Unrevoked, Assigned: keeps, Revoking: loses})
		}
		released = released.union(loses)
	}
	_, lacks := target.split(keeps)
	gets := holders.free(process, lacks, released)
	for i := range gets.Active {
		gets.Active[i].Epoch = target.Epoch
	}
	state := Stable
	if !gets.SameTasks(lacks) {
		state = Unreleased
	}
	return c.become(Current{Epoch: target.Epoch, State: state, Assigned: keeps.union(gets)})
}

// become returns next with its PreviousEpoch set. The member still sends that epoch if it missed a
// response.
func (c Current) become(next Current) Current {
	next.PreviousEpoch = c.Epoch
	if next.Epoch == c.Epoch {
		next.PreviousEpoch = c.PreviousEpoch
	}
	return next
}

// Same reports whether c and o have the same epochs, state and tasks.
func (c Current) Same(o Current) bool {
	return c.Epoch == o.Epoch && c.PreviousEpoch == o.PreviousEpoch && c.State == o.State &&
		c.Assigned.SameTasks(o.Assigned) && c.Revoking.SameTasks(o.Revoking)
}

// Holders counts the owners of each task, including tasks pending revocation. A task may be active
// on only one member, and a process may have only one copy of it, in any role.
type Holders struct {
	active  map[TaskID]int
	process map[copyOf]int
}

type copyOf struct {
	process string
	task    TaskID
}

// NewHolders returns an index without tasks.
func NewHolders() *Holders {
	return &Holders{active: make(map[TaskID]int), process: make(map[copyOf]int)}
}

// Add counts the tasks of a member of the given process.
func (h *Holders) Add(process string, c Current) { h.count(process, c, +1) }

// Remove undoes Add.
func (h *Holders) Remove(process string, c Current) { h.count(process, c, -1) }

func (h *Holders) count(process string, c Current, by int) {
	for _, a := range []Assignment{c.Assigned, c.Revoking} {
		for _, t := range a.Active {
			add(h.active, t.TaskID, by)
		}
		for t := range a.All() {
			add(h.process, copyOf{process, t.TaskID}, by)
		}
	}
}

func add[K comparable](counts map[K]int, k K, by int) {
	if counts[k] += by; counts[k] == 0 {
		delete(counts, k)
	}
}

// free returns the wanted tasks that the process can take now. released holds tasks that the member
// has just revoked, possibly the same tasks in another role; they do not count as owned.
func (h *Holders) free(process string, wanted, released Assignment) Assignment {
	available := func(wanted Tasks, active bool) (out Tasks) {
		for _, t := range wanted {
			var wasActive, had int
			if released.Active.Has(t.TaskID) {
				wasActive, had = 1, 1
			}
			if released.Standby.Has(t.TaskID) || released.Warmup.Has(t.TaskID) {
				had++
			}
			if h.process[copyOf{process, t.TaskID}] <= had && (!active || h.active[t.TaskID] <= wasActive) {
				out = append(out, t)
			}
		}
		return out
	}
	return Assignment{available(wanted.Active, true), available(wanted.Standby, false), available(wanted.Warmup, false)}
}
