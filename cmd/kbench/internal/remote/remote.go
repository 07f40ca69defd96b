// Package remote talks to a kbench process on another host, through the standard input and output of a command such as ssh.
//
// Messages are lines of JSON, so nothing that they hold passes through a shell. Both sides also send an empty line every second. A
// side that hears nothing for a while gives the other up, because a connection whose network has failed may never end.
//
// Concurrency: one goroutine may send, and one may receive.
package remote

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	heartbeat = time.Second
	// maxLineBytes limits a message. A result with its histograms and time series has less than a megabyte.
	maxLineBytes = 64 << 20
	// maxErrorBytes is how much of a command's standard error is kept.
	maxErrorBytes = 2000
)

// Conn is one side of a connection, for messages of type M.
type Conn[M any] struct {
	received chan M
	ended    context.Context // its cause says why
	end      context.CancelCauseFunc

	mu  sync.Mutex // held during a write
	out io.Writer
}

// NewConn returns a connection that ends when in does, or has been silent for the timeout.
func NewConn[M any](in io.Reader, out io.Writer, timeout time.Duration) *Conn[M] {
	const ahead = 16 // more messages than a side sends without an answer
	c := &Conn[M]{received: make(chan M, ahead), out: out}
	c.ended, c.end = context.WithCancelCause(context.Background())
	go c.read(in, timeout)
	go func() {
		for c.write(nil) == nil { // a side whose input has ended may still be cleaning up
			time.Sleep(heartbeat)
		}
	}()
	return c
}

func (c *Conn[M]) read(in io.Reader, timeout time.Duration) {
	silence := time.AfterFunc(timeout, func() { c.end(fmt.Errorf("it has been silent for %v", timeout)) })
	defer silence.Stop()
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, maxLineBytes)
	for lines.Scan() {
		silence.Reset(timeout)
		if len(lines.Bytes()) == 0 {
			continue
		}
		var m M
		if json.Unmarshal(lines.Bytes(), &m) != nil {
			c.end(fmt.Errorf("it has printed %.100q, which is no message of kbench", lines.Text()))
			return
		}
		select {
		case c.received <- m:
		case <-c.ended.Done():
			return
		}
	}
	c.end(cmp.Or(lines.Err(), errors.New("its connection has ended")))
}

func (c *Conn[M]) write(line []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, err := c.out.Write(append(line, '\n'))
	return err
}

// Send sends a message. A failure shows as the end of the connection.
func (c *Conn[M]) Send(m M) {
	line, err := json.Marshal(m)
	if err != nil {
		c.end(err)
		return
	}
	_ = c.write(line) // the other side has gone, and read finds the reason
}

// Receive returns the next message, also one that has arrived before the end of the connection.
func (c *Conn[M]) Receive(ctx context.Context) (m M, _ error) {
	select {
	case m = <-c.received:
		return m, nil
	case <-ctx.Done():
		return m, ctx.Err()
	case <-c.ended.Done():
		if len(c.received) > 0 {
			return <-c.received, nil
		}
		return m, context.Cause(c.ended)
	}
}

// Ended returns a context that ends with the connection.
func (c *Conn[M]) Ended() context.Context { return c.ended }

// Process is a connection to a command.
type Process[M any] struct {
	*Conn[M]
	stdin  io.Closer
	kill   context.CancelFunc
	exited chan struct{}
	stderr tail
}

// Start runs a command. The caller must call Close.
func Start[M any](command []string, timeout time.Duration) (*Process[M], error) {
	ctx, kill := context.WithCancel(context.Background())
	p := &Process[M]{kill: kill, exited: make(chan struct{})}
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	// With a group of its own, it outlives Ctrl-C, so that the other side is told to stop, and can clean up.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	fromCommand, stdout := io.Pipe()
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = stdout, &p.stderr, time.Second
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		kill()
		return nil, err
	}
	p.stdin, p.Conn = stdin, NewConn[M](fromCommand, stdin, timeout)
	context.AfterFunc(p.ended, func() {
		_ = stdin.Close() // this also ends a write that waits
		_, _ = io.Copy(io.Discard, fromCommand)
	})
	go func() {
		defer close(p.exited)
		if err := cmd.Wait(); err != nil {
			stdout.CloseWithError(errors.New(strings.TrimSuffix(err.Error()+": "+p.stderr.String(), ": ")))
		}
		_ = stdout.Close() // it keeps an earlier error
	}()
	return p, nil
}

// Close ends the command's input. It waits for its exit for as long as it still sends heartbeats, up to a limit, and then kills it.
func (p *Process[M]) Close(limit time.Duration) {
	_ = p.stdin.Close() // it may be closed already
	select {
	case <-p.ended.Done():
	case <-time.After(limit):
	}
	select {
	case <-p.exited:
	case <-time.After(heartbeat):
	}
	p.kill()
	<-p.exited
}

// tail keeps the end of what is written.
type tail struct{ text []byte }

func (t *tail) Write(b []byte) (int, error) {
	t.text = append(t.text, b...)
	t.text = t.text[max(0, len(t.text)-maxErrorBytes):]
	return len(b), nil
}

func (t *tail) String() string { return string(bytes.TrimSpace(t.text)) }
