package uring

import (
	"fmt"
)

// Bounds and defaults of Options.
const (
	DefaultEntries   = 256
	DefaultCQEntries = 4096
	maxEntries       = 1 << 15 // IORING_MAX_ENTRIES
)

// Options sets the size of a ring. The zero value suits an event loop.
type Options struct {
	// Entries is the number of submission entries, rounded up to a power of two by the kernel. A
	// full queue is submitted early. Default 256, at most 32768.
	Entries uint32
	// CQEntries is the number of completion entries, at least Entries. The kernel keeps completions
	// that do not fit in a slower overflow list. Default 4096.
	CQEntries uint32
}

func (o *Options) ensureDefaults() error {
	if o.Entries == 0 {
		o.Entries = DefaultEntries
	}
	if o.CQEntries == 0 {
		o.CQEntries = max(DefaultCQEntries, o.Entries)
	}
	if o.Entries > maxEntries || o.CQEntries < o.Entries || o.CQEntries > 2*maxEntries {
		return fmt.Errorf("uring: invalid queue sizes (%d submissions, %d completions): "+
			"want at most %d submissions, and no fewer completions",
			o.Entries, o.CQEntries, maxEntries)
	}
	return nil
}

// setups returns the sets of setup flags to try, best first. A kernel rejects unknown flags with EINVAL.
func (o *Options) setups() []uint32 {
	return []uint32{
		SetupCQSize | SetupSubmitAll | SetupSingleIssuer | SetupDeferTaskrun, // Linux 6.1
		SetupCQSize | SetupSubmitAll | SetupCoopTaskrun,                      // Linux 5.19
		SetupCQSize, // Linux 5.5
	}
}

// Counters holds a ring's statistics since its creation.
type Counters struct {
	Enters    uint64 // io_uring_enter calls
	Submitted uint64 // entries the kernel has taken
	Completed uint64 // completions handed out by Next
	Overflow  uint64 // calls after which the kernel held completions that did not fit in the queue
}
