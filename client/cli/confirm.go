package cli

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sys/unix"

	"kserver/client"
	"kserver/client/command"
)

// confirmFlag adds --yes to a command that calls confirm.
func confirmFlag(cmd *cobra.Command) {
	cmd.Flags().Bool("yes", false, "do not ask on a terminal before a change that deletes records")
}

// confirmConfig is confirm for the same change of the settings of several resources. It leaves out those for which the
// cluster refuses the change.
func (s *session) confirmConfig(change configChange, resources ...resource) error {
	if s.embedded != nil { // its user has confirmed the plan
		return nil
	}
	var all []command.Loss
	for _, r := range resources {
		losses := s.cluster.losses(r, change)
		ctx, cancel := s.cluster.step()
		if len(losses) > 0 && !isRefusal(s.cluster.alterConfig(ctx, r, change, true)) {
			all = append(all, losses...)
		}
		cancel()
	}
	return s.confirm(all)
}

func isRefusal(err error) bool {
	code, ok := errors.AsType[*kerr.Error](client.Cause(err))
	return ok && (!code.Retriable || code == kerr.UnknownTopicOrPartition)
}

// confirm shows the losses of a change and the way back, and fails if a person declines them. That may take longer than --timeout, so the
// caller needs a new context.
func (s *session) confirm(losses []command.Loss) error {
	for _, loss := range losses {
		s.out.note("warning: %s", visible(loss.String()))
	}
	if len(losses) == 0 {
		return nil
	}
	question, asked := s.noteTrims(losses)+"Continue?", time.Now()
	err := s.askConsent(question)
	if err == nil && time.Since(asked) > time.Minute { // the point that it has named may no longer be the last
		s.noteTrims(losses)
	}
	return err
}

// askConsent fails if a person declines. With --yes, or without a terminal, it does not ask.
func (s *session) askConsent(question string) error {
	if yes, _ := s.cmd.Flags().GetBool("yes"); yes || !s.interactive() {
		return nil
	}
	fmt.Fprint(s.out.stderr, question+" [y/N] ")
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(s.cmd.InOrStdin()).ReadString('\n') // the end of the input is no consent
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-s.signals.Done():
		return s.signals.Err()
	case text := <-answer:
		if text != "y" && text != "yes" {
			return client.Failf(client.ExitFailed, "nothing was changed")
		}
		return nil
	}
}

// interactive reports whether a person can answer: nothing is redirected, and the command does not run in the background.
func (s *session) interactive() bool {
	in := s.cmd.InOrStdin()
	if !onTerminal(in) || !onTerminal(s.out.stdout) || !onTerminal(s.out.stderr) {
		return false
	}
	foreground, err := unix.IoctlGetUint32(int(in.(*os.File).Fd()), unix.TIOCGPGRP)
	return err != nil || int(foreground) == unix.Getpgrp() // only the controlling terminal has a background
}
