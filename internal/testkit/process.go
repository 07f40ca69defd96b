package testkit

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Process is a child process in a process group of its own. It is killed if its parent dies. It is safe for concurrent use.
type Process struct {
	Started time.Time // just before exec
	cmd     *exec.Cmd
	exited  chan struct{}
	err     error // of Wait, after exited is closed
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

// Run executes cmd, and kills it if it still runs at the end of the test.
func Run(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p, err := Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		select {
		case <-p.exited: // its id may belong to another process by now
		default:
			if err := p.Kill(); err != nil {
				t.Error(err)
			}
		}
	})
	return p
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
