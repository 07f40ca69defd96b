package purgatory

import "sync/atomic"

// Delayed is the state of one delayed operation, which goes from pending to completed once. Signals,
// the deadline and a closing connection race to call Complete; only the winner sends the response. The
// zero value is pending.
type Delayed struct{ completed atomic.Bool }

// Complete moves to completed and reports whether this call did it.
func (d *Delayed) Complete() bool { return d.completed.CompareAndSwap(false, true) }

// Completed reports whether Complete has succeeded.
func (d *Delayed) Completed() bool { return d.completed.Load() }
