package diagnose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"kserver/cluster/configs"
)

// Limits for the listing of a log directory.
const (
	maxEntries    = 20000 // partitions and files whose size is read
	maxPartitions = 20    // partitions whose files are listed: the largest
	maxFiles      = 50    // files of one directory
)

// writeDirs describes the disks of log.dirs and metadata.log.dir, and lists files there. It opens none of them.
func writeDirs(ctx context.Context, w io.Writer, b *configs.Broker) error {
	var errs []error
	for _, dir := range b.Storage.AllDirs() {
		fmt.Fprintf(w, "== %s\n", dir)
		if err := writeDir(ctx, w, dir); err != nil {
			fmt.Fprintf(w, "%v\n", err)
			errs = append(errs, err)
		}
		fmt.Fprintln(w)
	}
	return errors.Join(errs...)
}

func writeDir(ctx context.Context, w io.Writer, dir string) error {
	whole, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	if real, err := filepath.EvalSymlinks(whole); err == nil {
		whole = real
	}
	var stat unix.Statfs_t
	if err := unix.Statfs(whole, &stat); err != nil {
		return fmt.Errorf("%s: %w", whole, err)
	}
	block := uint64(stat.Bsize)
	fmt.Fprintf(w, "mount  %s\ndisk   %s, %s free for kserver, %d of %d inodes free\n", mountOf(whole), humanize.IBytes(stat.Blocks*block), humanize.IBytes(stat.Bavail*block), stat.Ffree, stat.Files)
	entries, more, err := list(whole, maxEntries)
	if err != nil {
		return err
	}
	var partitions []folderSize
	var files []fs.DirEntry
	total, left := int64(0), maxEntries
	for _, entry := range entries {
		if !entry.IsDir() {
			files = append(files, entry)
			continue
		}
		if left <= 0 || ctx.Err() != nil {
			more = true
			break
		}
		p := folderSize{name: entry.Name()}
		inside, cut, err := list(filepath.Join(whole, p.name), left)
		if errors.Is(err, fs.ErrNotExist) {
			continue // deleted concurrently
		}
		if err != nil {
			fmt.Fprintln(w, err)
			continue
		}
		left -= len(inside) + 1
		more = more || cut
		p.files = inside
		for _, file := range inside {
			p.size += size(file)
		}
		total += p.size
		partitions = append(partitions, p)
	}
	fmt.Fprintf(w, "holds  %d directories with %s\n", len(partitions), humanize.IBytes(uint64(total)))
	if more {
		fmt.Fprintf(w, "The list is incomplete: only %d files were examined.\n", maxEntries)
	}
	writeFiles(w, ".", files)
	slices.SortFunc(partitions, func(a, b folderSize) int {
		return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.name, b.name))
	})
	for _, p := range partitions[:min(len(partitions), maxPartitions)] {
		writeFiles(w, p.name, p.files)
	}
	if rest := len(partitions) - maxPartitions; rest > 0 {
		fmt.Fprintf(w, "\n%d smaller directories are not listed.\n", rest)
	}
	return nil
}

// folderSize is a partition directory with its files.
type folderSize struct {
	name  string
	size  int64
	files []fs.DirEntry
}

// list reads the entries of a directory, up to the given limit. more is true if there are further
// entries.
func list(dir string, most int) (entries []fs.DirEntry, more bool, err error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, false, err
	}
	defer f.Close()
	entries, err = f.ReadDir(most)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return entries, len(entries) == most, err
}

// writeFiles lists the last files of a directory, which are the newest segments.
func writeFiles(w io.Writer, dir string, files []fs.DirEntry) {
	fmt.Fprintf(w, "\n%s/  %d files\n", dir, len(files))
	for _, file := range files[max(0, len(files)-maxFiles):] {
		fmt.Fprintf(w, "  %14d  %q\n", size(file), file.Name())
	}
}

// size returns a file's size in bytes, 0 if the file was just deleted.
func size(file fs.DirEntry) int64 {
	info, err := file.Info()
	if err != nil {
		return 0
	}
	return info.Size()
}

// mountOf describes the mount of a path: mount point, type and flags. It omits other mount options,
// which may contain credentials.
func mountOf(path string) string {
	text, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return err.Error()
	}
	found, at := "unknown", ""
	for line := range strings.Lines(string(text)) {
		before, after, _ := strings.Cut(line, " - ")
		fields, kind := strings.Fields(before), strings.Fields(after)
		if len(fields) < 6 || len(kind) == 0 {
			continue
		}
		point := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace(fields[4])
		inside := path == point || strings.HasPrefix(path, strings.TrimSuffix(point, "/")+"/")
		if inside && len(point) >= len(at) { // a later mount covers an earlier one
			found, at = fmt.Sprintf("%s, %s, %s", point, kind[0], fields[5]), point
		}
	}
	return found
}
