package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
)

// meeting is the value of --start-together, with which a comparison starts concurrent runs at the same moment, however long each
// takes to prepare. Its text is COUNT:DIRECTORY.
type meeting struct {
	count int
	dir   string
}

func (m *meeting) Type() string { return "count:directory" }

func (m *meeting) String() string {
	if m.count == 0 {
		return ""
	}
	return fmt.Sprint(m.count, ":", m.dir)
}

func (m *meeting) Set(text string) (err error) {
	count, dir, _ := strings.Cut(text, ":")
	if m.count, err = strconv.Atoi(count); err != nil || m.count < 1 || dir == "" {
		return errors.New("give the number of processes and an empty directory, as COUNT:DIRECTORY")
	}
	m.dir = dir
	return nil
}

// await leaves a file in the directory, and waits until all processes have done so. If one fails, the comparison interrupts the others.
func (m *meeting) await(ctx context.Context, _ window) error {
	if m.count == 0 {
		return nil
	}
	own, err := os.CreateTemp(m.dir, "ready-")
	if err != nil {
		return fmt.Errorf("--start-together: %w", err)
	}
	if err := own.Close(); err != nil {
		return err
	}
	await(ctx, math.MaxInt64, func() bool {
		var ready []os.DirEntry
		ready, err = os.ReadDir(m.dir)
		return err != nil || len(ready) >= m.count
	})
	return errors.Join(err, ctx.Err())
}
