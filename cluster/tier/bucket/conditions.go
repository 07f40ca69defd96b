package bucket

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"kserver/engine/objstore"
)

// probePrefix is where CheckConditions writes.
const probePrefix = "probes/"

// CheckConditions tests that the store honours both kinds of conditional write, on which the fencing of old leaders
// depends: some stores overwrite silently. It writes, lists and deletes the object probes/NAME, which nobody else
// may use meanwhile. An error that wraps ErrIgnoresConditions is a verdict; after any other, the answer is unknown.
func CheckConditions(ctx context.Context, s objstore.Store, name string) error {
	key := probePrefix + name
	put := func(content string, only objstore.Condition) (string, error) {
		return s.Put(ctx, key, strings.NewReader(content), int64(len(content)), only)
	}
	mustConflict := func(header string, only objstore.Condition) error {
		_, err := put("must not be written", only)
		switch {
		case err == nil:
			return fmt.Errorf("%w: it ignored %s", ErrIgnoresConditions, header)
		case errors.Is(err, errors.ErrUnsupported):
			return fmt.Errorf("%w: it does not implement %s", ErrIgnoresConditions, header)
		case errors.Is(err, objstore.ErrConflict):
			return nil
		}
		return err
	}
	first, err := put("first", objstore.Condition{})
	if err != nil {
		return err
	}
	err = mustConflict("If-None-Match", objstore.Condition{Absent: true})
	if err == nil {
		if _, err = put("second", objstore.Condition{Version: first}); errors.Is(err, objstore.ErrConflict) {
			err = fmt.Errorf("%w: it refused If-Match with the current version", ErrIgnoresConditions)
		}
	}
	if err == nil {
		err = mustConflict("If-Match", objstore.Condition{Version: first})
	}
	if err == nil {
		_, err = s.List(ctx, key, "", 1)
	}
	if deleteErr := s.Delete(ctx, key); err == nil {
		err = deleteErr
	}
	return err
}
