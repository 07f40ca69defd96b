package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// fillChunk is how much is read at a time, between two looks at the context.
const fillChunk = 1 << 20

// fillPageCache reads a new file of zeros in dir until the free memory is in use, at most most bytes.
// The file takes no space on the disk. Its pages stay until others need them, or it is removed.
//
// So a scenario begins like the day of a broker that has run for an hour: new pages come from old
// ones. A hypervisor takes free memory back, and its first use then costs several times as much:
// whoever happens to get such pages looks slow.
func fillPageCache(ctx context.Context, dir string, most int64) (err error) {
	text, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return err
	}
	free, err := freeMemory(string(text))
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, "zeros-*")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size := min(most, free)
	err = f.Truncate(size)
	chunk := make([]byte, fillChunk)
	for at := int64(0); at+fillChunk <= size && err == nil; at += fillChunk {
		_, err = f.ReadAt(chunk, at)
		err = errors.Join(err, ctx.Err())
	}
	return err
}

// freeMemory reads from the text of /proc/meminfo how many bytes are free. Memory that holds cached
// files is not.
func freeMemory(meminfo string) (int64, error) {
	for line := range strings.Lines(meminfo) {
		rest, ok := strings.CutPrefix(line, "MemFree:")
		if !ok {
			continue
		}
		if f := strings.Fields(rest); len(f) > 0 {
			kib, err := strconv.ParseInt(f[0], 10, 64)
			return kib << 10, err
		}
	}
	return 0, fmt.Errorf("/proc/meminfo does not say what is free")
}
