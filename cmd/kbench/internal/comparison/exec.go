package comparison

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"kserver/cmd/kbench/internal/report"
)

// interruptGrace is how long an interrupted program has to write its result and delete its topic before it is killed.
const interruptGrace = 90 * time.Second

// maxTail is how much of a failed program's output is shown.
const maxTail = 2000

// Execute is an Exec that runs programs as child processes.
func Execute(ctx context.Context, program []string) (result json.RawMessage, fault string, err error) {
	dir, err := os.MkdirTemp("", "kbench-compare-*")
	if err != nil {
		return nil, "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	file := filepath.Join(dir, "result.json")
	cmd := exec.CommandContext(ctx, program[0], append(program[1:len(program):len(program)], "--json", file)...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = interruptGrace
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM} // it can then still delete its topic
	output, runErr := cmd.CombinedOutput()
	for line := range strings.Lines(string(output)) {
		if strings.HasPrefix(line, report.LeftBehind) {
			fmt.Fprint(os.Stderr, line)
		}
	}
	b, err := os.ReadFile(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		runErr = cmp.Or(runErr, errors.New("the command wrote no result"))
		return nil, "", fmt.Errorf("%s: %w\n%s", strings.Join(program, " "), runErr, tail(output))
	case err != nil:
		return nil, "", err
	case !json.Valid(b):
		return nil, "", fmt.Errorf("%s: the result is not valid JSON", strings.Join(program, " "))
	}
	if runErr != nil && ctx.Err() == nil {
		fault = cmp.Or(lastLine(output), runErr.Error())
	}
	return b, fault, nil
}

// runBefore runs the system's Before program, if it has one.
func runBefore(ctx context.Context, s *System) error {
	if len(s.Before) == 0 {
		return nil
	}
	if output, err := exec.CommandContext(ctx, s.Before[0], s.Before[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(s.Before, " "), cmp.Or(ctx.Err(), err), tail(output))
	}
	return nil
}

func tail(b []byte) string { return strings.TrimSpace(string(b[max(0, len(b)-maxTail):])) }

func lastLine(b []byte) string {
	text := strings.TrimSpace(string(b))
	return text[strings.LastIndexByte(text, '\n')+1:]
}
