package bucket

import (
	"errors"
	"fmt"
	"time"

	"kserver/engine/objstore"
)

// Cause is a kind of failure of the store.
type Cause struct {
	Name   string // the label in metrics
	Advice string // what the operator should do
	err    error
}

// Causes lists the kinds of failure. The last one stands for all other errors.
var Causes = [...]Cause{
	{"denied", "check the credentials, and that they may get, put, list and delete objects below the prefix", objstore.ErrDenied},
	{"no_bucket", "create the bucket or directory, or correct remote.log.storage.url", objstore.ErrNoBucket},
	{"conditions_ignored", "use a store that supports If-None-Match and If-Match on PUT", ErrIgnoresConditions},
	{"other_owner", "give each cluster a prefix of its own; to continue from this data, use kserver restore", ErrOtherOwner},
	{"wrong_store", "mount the store, or correct remote.log.storage.url; " +
		"to change stores, copy all objects, or run kserver restore claim", ErrWrongStore},
	{"other_copy", "give a clone a prefix of its own; if these disks are an old copy, restore the bucket into a new cluster, " +
		"or give up its newer records with kserver restore claim", ErrOtherCopy},
	{"full", "raise the bucket's quota, or give it more space. Less retention frees nothing until then, " +
		"because each deletion begins with a write", objstore.ErrFull},
	{"timeout", "check the store and the network, or raise remote.log.storage.request.timeout.ms", ErrTimeout},
	{"unavailable", "check the store and the network", nil},
}

// causeOf returns an index of Causes.
func causeOf(err error) int {
	i := 0
	for Causes[i].err != nil && !errors.Is(err, Causes[i].err) {
		i++
	}
	return i
}

// Advice says what an operator should do about an error of the store.
func Advice(err error) string { return Causes[causeOf(err)].Advice }

// Summary describes an error for users who may not see the store's address or responses.
func Summary(err error) string {
	if errors.Is(err, errLagging) {
		return err.Error()
	}
	cause := Causes[causeOf(err)]
	return fmt.Sprintf("%s (%s)", cause.Advice, cause.Name)
}

// Stats holds the counters of a Bucket.
type Stats struct {
	Requests int64
	// Errors counts failures by their index in Causes. A missing object and a condition that does not hold are
	// answers, not failures.
	Errors [len(Causes)]int64
}

// Stats returns the current counters.
func (b *Bucket) Stats() Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stats
}

// logInterval is the minimum time between two log lines about one cause.
const logInterval = time.Minute

// report counts and logs a failure.
func (b *Bucket) report(err error) {
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrConflict) {
		return
	}
	cause, now := causeOf(err), b.cfg.Clock.Now()
	b.mu.Lock()
	b.stats.Errors[cause]++
	count, due := b.stats.Errors[cause], now.Sub(b.logged[cause]) >= logInterval
	if due {
		b.logged[cause] = now
	}
	b.mu.Unlock()
	if due {
		b.cfg.Logger.Warn("cannot use the object store: "+Causes[cause].Advice, "cause", Causes[cause].Name, "count", count, "err", err)
	}
}
