// Package diagnose collects the data for a bug report about the local broker into one archive, without
// secrets. It changes nothing else, and works without a running broker.
//
// Each part of the archive is a text file or a profile. If a part fails, its file has the reason, and the other
// parts still run. Secrets are removed twice: each part omits what may be secret, and its text then
// passes a filter that knows the configuration's secrets (see secrets).
package diagnose

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/metrics"
	"kserver/cmd/kserver/internal/probe"
	"kserver/cmd/kserver/internal/profiles"
)

const (
	// partTime bounds how long a part may take.
	partTime = 10 * time.Second
	// maxPart bounds the text of a part, in bytes.
	maxPart = 8 << 20
	// folder holds all files of the archive.
	folder = "kserver-diagnosis"
)

// Config holds the inputs of a diagnosis.
type Config struct {
	Version string
	// Settings are all given settings. Their secrets are kept out of the archive.
	Settings []configs.Setting
	// SettingsErr is the error from reading the settings, if any.
	SettingsErr error
	Environ     []string
	// Log is the broker's log file; "" means systemd's journal.
	Log string
	// Client is a client properties file; "" connects without authentication.
	Client string
}

// part is one file of the archive.
type part struct {
	name, about string
	write       func(ctx context.Context, w io.Writer) error
}

// gathered is a part with its text. err is set if the text is incomplete.
type gathered struct {
	part
	text string
	err  error
}

// Write collects all parts, writes the archive to path, and lists its contents on stdout. It replaces
// an existing file only with force, and otherwise returns fs.ErrExist. With the path "-", the archive
// goes to stdout and the list to stderr: that is the way out of a container without a shell.
func Write(ctx context.Context, stdout, stderr io.Writer, path string, force bool, cfg Config) error {
	name, list, store := path, stdout, func(parts []gathered) error { return save(path, force, parts) }
	if path == "-" {
		name, list, store = "The archive", stderr, func(parts []gathered) error { return pack(stdout, parts) }
	} else if err := checkTarget(path, force); err != nil {
		return err
	}
	broker, problems := parse(cfg)
	var parts []gathered
	hide := newSecrets(cfg)
	for _, p := range cfg.parts(broker, problems, hide) {
		parts = append(parts, gather(ctx, p, hide))
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	if err := store(parts); err != nil {
		return err
	}
	out := &strings.Builder{}
	fmt.Fprintf(out, "%s contains, without secrets:\n", name)
	for _, p := range parts {
		fmt.Fprintf(out, "  %-18s %s\n", p.name, p.about)
		if p.err != nil {
			reason, _, _ := strings.Cut(hide.text(p.err.Error()), "\n")
			fmt.Fprintf(out, "  %-18s not complete: %s\n", "", reason)
		}
	}
	out.WriteString("It contains names of hosts, topics and directories. Review it before you share it.\n")
	_, err := io.WriteString(list, out.String())
	return err
}

// parts are the files of the archive. broker is nil when the configuration cannot be used.
func (cfg Config) parts(broker *configs.Broker, problems configs.Problems, hide *secrets) []part {
	needs := func(write func(context.Context, io.Writer, *configs.Broker) error) func(context.Context, io.Writer) error {
		return func(ctx context.Context, w io.Writer) error {
			if broker == nil {
				return errors.New("this part needs a valid configuration; see configuration.txt")
			}
			return write(ctx, w, broker)
		}
	}
	response := func(path string) func(context.Context, io.Writer) error {
		return needs(func(ctx context.Context, w io.Writer, b *configs.Broker) error {
			text, err := probe.Get(ctx, b, path, maxPart)
			_, werr := w.Write(text)
			return errors.Join(err, werr)
		})
	}
	return append([]part{
		{"system.txt", "version, kernel, processors, memory and limits", func(_ context.Context, w io.Writer) error { return writeSystem(w, cfg.Version) }},
		{"configuration.txt", "the settings in effect, and where each comes from", func(_ context.Context, w io.Writer) error {
			return errors.Join(cfg.SettingsErr, writeConfiguration(w, broker, problems))
		}},
		{"log-dirs.txt", "disks, and the names and sizes of files in log.dirs", needs(writeDirs)},
		{"ready.txt", "whether the broker is ready", response(metrics.ReadyPath + "?verbose")},
		{"metrics.txt", "the metrics of the broker", response(metrics.Path)},
		{"cluster.txt", "brokers, controller, features and unhealthy partitions", needs(func(ctx context.Context, w io.Writer, b *configs.Broker) error {
			return writeCluster(ctx, w, b, cfg.Client, cfg.Environ)
		})},
		{"log.txt", fmt.Sprintf("the last %d lines of the log", logLines), func(ctx context.Context, w io.Writer) error { return writeLog(ctx, w, cfg.Log, hide) }},
	}, profileParts(broker)...)
}

// profileSuffix marks a binary part. A profile has names of functions and numbers, and no contents of memory.
const profileSuffix = ".pprof"

// profileParts returns nothing unless the broker serves profiles.
func profileParts(b *configs.Broker) []part {
	if b == nil || b.Metrics.ProfilesSocket == "" {
		return nil
	}
	fetch := func(profile string) func(context.Context, io.Writer) error {
		return func(ctx context.Context, w io.Writer) error {
			data, err := profiles.Fetch(ctx, b.Metrics.ProfilesSocket, profile, maxPart)
			_, werr := w.Write(data)
			return errors.Join(err, werr)
		}
	}
	return []part{
		{"cpu" + profileSuffix, "a CPU profile of 5 seconds", fetch("profile?seconds=5")},
		{"heap" + profileSuffix, "a heap profile", fetch("heap")},
		{"goroutine" + profileSuffix, "the stacks of all goroutines", fetch("goroutine")},
	}
}

// gather runs a part for at most partTime. A part that hangs, for example on a lost network disk, is
// abandoned.
func gather(ctx context.Context, p part, hide *secrets) gathered {
	ctx, cancel := context.WithTimeout(ctx, partTime)
	defer cancel()
	done := make(chan gathered, 1)
	go func() {
		var text bytes.Buffer
		err := p.write(ctx, &text)
		done <- gathered{p, text.String(), err}
	}()
	var g gathered
	select {
	case g = <-done:
	case <-ctx.Done():
		g = gathered{part: p, err: fmt.Errorf("collecting this part took longer than %s", partTime)}
	}
	if !strings.HasSuffix(p.name, profileSuffix) {
		g.text = hide.text(g.text)
	}
	if len(g.text) > maxPart {
		g.text = strings.ToValidUTF8(g.text[:maxPart], "") + "\n"
		g.err = errors.Join(g.err, fmt.Errorf("truncated after %d MiB", maxPart>>20))
	}
	if g.err != nil {
		g.text += fmt.Sprintf("\nnot complete: %s\n", hide.text(g.err.Error()))
	}
	return g
}

// checkTarget returns an error if the archive may not be written to path.
func checkTarget(path string, force bool) error {
	switch info, err := os.Lstat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file: choose another file with -f", path)
	case !force:
		return fmt.Errorf("%s: %w: choose another file with -f, or replace it with --force", path, fs.ErrExist)
	}
	return nil
}

// save writes the archive, which only this user may read.
func save(path string, force bool, parts []gathered) error {
	if err := checkTarget(path, force); err != nil {
		return err
	}
	if force {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(pack(f, parts), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

func pack(w io.Writer, parts []gathered) error {
	compressed := gzip.NewWriter(w)
	archive := tar.NewWriter(compressed)
	now := time.Now()
	for _, p := range parts {
		header := &tar.Header{Name: folder + "/" + p.name, Mode: 0o600, Size: int64(len(p.text)), ModTime: now}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := io.WriteString(archive, p.text); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), compressed.Close())
}
