package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"

	"github.com/coreos/go-systemd/v22/journal"
)

// logStyle is the format of log lines.
type logStyle struct {
	// json makes each line a JSON object (--log-format=json).
	json bool
	// journal is set if the log goes to systemd's journal, which adds timestamps and reads the priority
	// from a prefix such as "<3>".
	journal bool
}

// parseLogStyle reads the value of --log-format. The log goes to stderr.
func parseLogStyle(format string, stderr io.Writer) (logStyle, error) {
	s := logStyle{json: format == "json"}
	if !s.json && format != "text" {
		return s, fmt.Errorf("--log-format %s: give text or json, here or in KSERVER_LOG_FORMAT", format)
	}
	if stderr == os.Stderr {
		s.journal, _ = journal.StderrIsJournalStream() // on error, keep the timestamps
	}
	return s, nil
}

// parseLevel reads the value of --log-level.
func parseLevel(text string) (slog.Level, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(text)); err != nil {
		return 0, fmt.Errorf("--log-level %s: give debug, info, warn or error, here or in KSERVER_LOG_LEVEL", text)
	}
	return level, nil
}

// adjustable is a handler whose level can change while the broker runs.
type adjustable struct {
	slog.Handler
	level *slog.LevelVar
}

// levelOf returns the level of a logger from logStyle.logger, and nil for any other logger.
func levelOf(logger *slog.Logger) *slog.LevelVar {
	h, _ := logger.Handler().(adjustable)
	return h.level
}

func (s logStyle) logger(w io.Writer, initial slog.Level) *slog.Logger {
	level := new(slog.LevelVar)
	level.Set(initial)
	if !s.journal {
		return slog.New(adjustable{s.handler(w, level), level})
	}
	var h byPriority
	lock := new(sync.Mutex)
	for i := range h {
		h[i] = s.handler(&prefixed{lock: lock, w: w, prefix: priorities[i]}, level)
	}
	return slog.New(adjustable{h, level})
}

func (s logStyle) handler(w io.Writer, level slog.Leveler) slog.Handler {
	options := &slog.HandlerOptions{Level: level}
	if s.json {
		return slog.NewJSONHandler(w, options)
	}
	if s.journal {
		options.ReplaceAttr = func(groups []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey && len(groups) == 0 {
				return slog.Attr{}
			}
			return a
		}
	}
	return slog.NewTextHandler(w, options)
}

// writeError writes the error that ends the process as the last line of the log.
func (s logStyle) writeError(w io.Writer, err error) {
	switch {
	case s.json:
		s.logger(w, slog.LevelError).Error(err.Error())
	case s.journal: // the journal needs the prefix on every line
		for line := range strings.Lines("kserver: " + err.Error() + "\n") {
			fmt.Fprint(w, priorities[3], line)
		}
	default:
		fmt.Fprintf(w, "kserver: %v\n", err)
	}
}

// priorities are the prefixes of sd-daemon(3) for debug, info, warn and error.
var priorities = [4]string{"<7>", "<6>", "<4>", "<3>"}

// byPriority has a handler for each of the priorities.
type byPriority [4]slog.Handler

func (h byPriority) of(l slog.Level) slog.Handler {
	switch {
	case l >= slog.LevelError:
		return h[3]
	case l >= slog.LevelWarn:
		return h[2]
	case l >= slog.LevelInfo:
		return h[1]
	}
	return h[0]
}

// Enabled implements slog.Handler.
func (h byPriority) Enabled(ctx context.Context, l slog.Level) bool { return h[0].Enabled(ctx, l) }

// Handle implements slog.Handler.
func (h byPriority) Handle(ctx context.Context, r slog.Record) error {
	return h.of(r.Level).Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h byPriority) WithAttrs(attrs []slog.Attr) slog.Handler {
	for i := range h {
		h[i] = h[i].WithAttrs(attrs)
	}
	return h
}

// WithGroup implements slog.Handler.
func (h byPriority) WithGroup(name string) slog.Handler {
	for i := range h {
		h[i] = h[i].WithGroup(name)
	}
	return h
}

// prefixed puts a prefix before each write, which is one line of the log.
type prefixed struct {
	lock   *sync.Mutex // of w
	w      io.Writer
	prefix string
}

// Write implements io.Writer.
func (p *prefixed) Write(line []byte) (int, error) {
	p.lock.Lock()
	defer p.lock.Unlock()
	if _, err := p.w.Write(append([]byte(p.prefix), line...)); err != nil {
		return 0, err
	}
	return len(line), nil
}
