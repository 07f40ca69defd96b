package testkit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// untilInterval is the pause between two attempts of Until. It is short because benchmarks measure startup with it.
const untilInterval = 200 * time.Microsecond

// Process is a child process in a process group of its own. It is killed if its parent dies. It is safe for concurrent use.
type Process struct {
	Started time.Time // just before exec
	cmd     *exec.Cmd
	exited  chan struct{}
	err     error // of Wait, after exited is closed

	log      string // the file of StartLogged
	logStart int64  // where the output of this process begins in log
}

// Start executes cmd.
func Start(cmd *exec.Cmd) (*Process, error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	p, started := &Process{cmd: cmd, exited: make(chan struct{})}, make(chan error)
	go func() {
		// The kernel sends Pdeathsig when the parent thread ends. The lock keeps that thread from goroutines that would end it.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		p.Started = time.Now()
		err := cmd.Start()
		if started <- err; err == nil {
			p.err = cmd.Wait()
			close(p.exited)
		}
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", cmd, err)
	}
	return p, nil
}

// StartLogged is like Start, and appends stdout and stderr to the file log, which it creates if necessary.
func StartLogged(cmd *exec.Cmd, log string) (*Process, error) {
	f, err := os.OpenFile(log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	defer f.Close() // the child has its own descriptor
	end, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	cmd.Stdout, cmd.Stderr = f, f
	p, err := Start(cmd)
	if err != nil {
		return nil, err
	}
	p.log, p.logStart = log, end
	return p, nil
}

// Run executes cmd, and kills it if it still runs at the end of the test.
func Run(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p, err := Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if !p.Running() {
			return // its id may belong to another process by now
		}
		if err := p.Kill(); err != nil {
			t.Error(err)
		}
	})
	return p
}

// Until calls try at short intervals until it succeeds. It returns the last error if the process exits, if ctx ends, or if timeout
// has passed since the start of the process. A try that is expensive should sleep first.
func (p *Process) Until(ctx context.Context, timeout time.Duration, try func() error) error {
	for {
		err := try()
		switch {
		case err == nil:
			return nil
		case !p.Running():
			return fmt.Errorf("the broker exited (%v): %w", p.err, err)
		case ctx.Err() != nil:
			return fmt.Errorf("%w: %v", ctx.Err(), err)
		case time.Since(p.Started) > timeout:
			return fmt.Errorf("not ready after %v: %w", timeout, err)
		}
		// Go's timers round up to a millisecond in an idle process.
		pause := unix.NsecToTimespec(int64(untilInterval))
		_ = unix.Nanosleep(&pause, nil) // a signal may end it early, which does not matter
	}
}

// Output returns what has been written to the file of StartLogged since the process started.
func (p *Process) Output() (string, error) {
	text, err := os.ReadFile(p.log)
	if err != nil {
		return "", err
	}
	return string(text[p.logStart:]), nil
}

// Running reports whether the process has not exited yet.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// PID is the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Exited is closed when the process has exited.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Err says how the process ended, once Exited is closed; nil when its exit code was 0.
func (p *Process) Err() error { return p.err }

// Wait waits until the process has exited, and returns its exit code, or -1 if a signal ended it.
func (p *Process) Wait() int {
	<-p.exited
	return p.cmd.ProcessState.ExitCode()
}

// Stopped reports whether the process is paused by SIGSTOP.
func (p *Process) Stopped() bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.PID()))
	_, state, _ := strings.Cut(string(stat), ") ") // after the name, which may hold spaces
	return err == nil && strings.HasPrefix(state, "T")
}

// Kill sends SIGKILL to the process group and waits until it is gone.
func (p *Process) Kill() error {
	err := p.Signal(syscall.SIGKILL)
	<-p.exited
	return err
}

// Terminate sends SIGTERM and waits until the process exits. After timeout, it kills the process and
// returns an error.
func (p *Process) Terminate(timeout time.Duration) error {
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-p.exited:
		return nil
	case <-time.After(timeout):
		return errors.Join(fmt.Errorf("still running %v after SIGTERM", timeout), p.Kill())
	}
}

// Signal sends a signal to the process group, if it still exists.
func (p *Process) Signal(sig syscall.Signal) error {
	err := syscall.Kill(-p.PID(), sig)
	if errors.Is(err, syscall.ESRCH) {
		return nil // gone already
	}
	return err
}
