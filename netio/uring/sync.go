package uring

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// SyncAll flushes the data of all files to disk. It submits one fdatasync per file, which the
// kernel's workers run in parallel, waits for all of them, and stores the result for fds[i] in
// errs[i] (nil, or an error that wraps the errno). Do not retry a failed sync: a later success does
// not mean that the data is durable. The exception is ECANCELED: the kernel could not start a worker, and the sync has not run.
//
// The ring must have no other operations in flight. A returned error means that the ring itself has
// failed and no result can be trusted; that error is also stored in every entry of errs that got no
// result.
func (r *Ring) SyncAll(fds []int, errs []error) error {
	if len(errs) != len(fds) {
		panic(fmt.Sprintf("uring: SyncAll got %d descriptors but %d result slots", len(fds), len(errs)))
	}
	for first := 0; first < len(fds); first += DefaultEntries {
		last := min(first+DefaultEntries, len(fds))
		if err := r.syncSome(fds[first:last], errs[first:last]); err != nil {
			for i := last; i < len(errs); i++ {
				errs[i] = err
			}
			return err
		}
	}
	return nil
}

// errPending marks a sync that has not completed yet.
var errPending = fmt.Errorf("uring: the sync has not completed")

func (r *Ring) syncSome(fds []int, errs []error) (err error) {
	left := 0
	defer func() {
		if err == nil {
			return
		}
		for i := range errs {
			if errs[i] == errPending {
				errs[i] = err
			}
		}
	}()
	for i := range errs {
		errs[i] = errPending
	}
	for i, fd := range fds {
		s, err := r.SQE()
		if err != nil {
			return err
		}
		s.PrepDatasync(fd)
		s.UserData = uint64(i)
		left++
	}
	for left > 0 {
		if err := r.Wait(left, NoTimeout); err != nil {
			return err
		}
		for c, ok := r.Next(); ok; c, ok = r.Next() {
			if c.UserData >= uint64(len(errs)) || errs[c.UserData] != errPending {
				return fmt.Errorf("uring: unexpected completion %d during a sync of %d files", c.UserData, len(fds))
			}
			errs[c.UserData] = nil
			if c.Res < 0 {
				errs[c.UserData] = fmt.Errorf("uring: fdatasync: %w", unix.Errno(-c.Res))
			}
			left--
		}
	}
	return nil
}
