package cli

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/term"

	"kserver/client"
	"kserver/internal/textfile"
	"kserver/security/sasl"
)

// scramIterations is the SCRAM iteration count for new users.
const scramIterations = 8192

// scramMechanisms lists the SCRAM mechanisms.
var scramMechanisms = []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512}

// parseMechanism returns the SCRAM mechanism with this name, in any case.
func parseMechanism(name string) (kadm.ScramMechanism, bool) {
	for _, m := range scramMechanisms {
		if strings.EqualFold(m.String(), name) {
			return m, true
		}
	}
	return 0, false
}

// passwordSlot says how a user's password is stored for one mechanism.
type passwordSlot struct {
	client.Hashing
	mechanism kadm.ScramMechanism
	// oldIterations is 0 if the user has no password for the mechanism yet.
	oldIterations int32
}

// passwordSlots returns the slots for the wanted mechanisms, and for those that the user has, because an old password would stay valid
// there. A slot keeps its salt and iterations if the cluster tells them, so that the same password gives the same credential.
func passwordSlots(ctx context.Context, cc *clusterClient, name string, wanted []kadm.ScramMechanism) (slots []passwordSlot, _ error) {
	stored, err := client.DescribeHashing(ctx, cc.cl, name)
	if err != nil {
		return nil, err
	}
	for _, m := range scramMechanisms {
		old, exists := stored[int8(m)]
		slot := passwordSlot{Hashing: old, mechanism: m, oldIterations: old.Iterations}
		if len(old.Salt) == 0 {
			slot.Hashing = client.Hashing{Salt: []byte(rand.Text()), Iterations: scramIterations}
		}
		if exists || slices.Contains(wanted, m) {
			slots = append(slots, slot)
		}
	}
	return slots, nil
}

// holds reports whether the slot has this password. known is false if the cluster does not tell.
func (p passwordSlot) holds(ctx context.Context, cc *clusterClient, name, password string) (same, known bool, _ error) {
	if p.oldIterations == 0 {
		return false, true, nil
	}
	key, err := sasl.ScramMechanism(p.mechanism).StoredKey(password, sasl.ScramCredential{Salt: p.Salt, Iterations: int(p.Iterations)})
	if err != nil {
		return false, false, err
	}
	return client.HasStoredKey(ctx, cc.cl, name, int8(p.mechanism), key)
}

// set stores a password in the slot.
func (p passwordSlot) set(ctx context.Context, cc *clusterClient, name, password string) error {
	salted, err := sasl.ScramMechanism(p.mechanism).SaltedPassword(password, p.Salt, int(p.Iterations))
	if err != nil {
		return err
	}
	set := kadm.UpsertSCRAM{User: name, Mechanism: p.mechanism, Iterations: p.Iterations, Salt: p.Salt, SaltedPassword: salted}
	return alterUser(ctx, cc, name, nil, []kadm.UpsertSCRAM{set})
}

// setPassword stores a password in one slot after the other, because a request may name each user only once.
func (s *session) setPassword(ctx context.Context, name, password string, slots []passwordSlot) error {
	for i, slot := range slots {
		err := slot.set(ctx, s.cluster, name, password)
		if err != nil && i > 0 {
			s.out.note("warning: the password is set for %s, but perhaps not for %s: run the command again",
				slots[i-1].mechanism, slot.mechanism)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readPassword reads a line from file, or else from standard input. On a terminal it prompts, and
// turns echo off.
func readPassword(s *session, question, file string) (password string, err error) {
	in := s.cmd.InOrStdin()
	if file != "" {
		f, err := os.Open(file)
		if err != nil {
			return "", client.Usagef("--password-file: %w", err)
		}
		defer f.Close()
		in = f
	}
	if onTerminal(in) {
		fmt.Fprint(s.cmd.ErrOrStderr(), question)
		var line []byte
		line, err = term.ReadPassword(int(in.(*os.File).Fd()))
		password = string(line)
		fmt.Fprintln(s.cmd.ErrOrStderr())
	} else {
		password, err = firstLine(in)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	if password == "" {
		return "", client.Usagef("give the password as the first line of %s", cmp.Or(file, "standard input"))
	}
	return password, nil
}

// firstLine returns the first line of a text as editors save it, without the byte order mark and the line break.
func firstLine(in io.Reader) (string, error) {
	line, err := bufio.NewReader(textfile.NewReader(io.LimitReader(in, 64<<10))).ReadString('\n')
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return strings.TrimRight(line, "\r\n"), err
}
