package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// manifestUser is a SCRAM user. Without a source for its password, the entry only keeps --prune from removing the user.
//
// No error repeats the name of a source, because a password may have been put there by mistake.
type manifestUser struct {
	Name         string  `yaml:"name"`
	PasswordFile *string `yaml:"password_file,omitempty"`
	PasswordEnv  *string `yaml:"password_env,omitempty"`
	// Mechanisms must have the password, in addition to those that the user has. The default is all.
	Mechanisms []string `yaml:"mechanisms,omitempty"`
	// Literal is always refused.
	Literal any `yaml:"password,omitempty"`

	where string
	// inSecret is set if PasswordFile is NAME/KEY of a Kubernetes Secret, and generated if Strimzi has made that Secret.
	inSecret, generated bool
	password            string // set by readPasswords
}

func (u manifestUser) check() error {
	_, err := u.mechanisms()
	switch {
	case u.Name == "":
		return errors.New("the user has no name")
	case u.Literal != nil:
		return errors.New("a password does not belong in this file: give password_file or password_env")
	case u.PasswordFile != nil && u.PasswordEnv != nil:
		return errors.New("give password_file or password_env, not both")
	case u.PasswordFile == nil && u.PasswordEnv == nil && u.Mechanisms != nil:
		return errors.New("mechanisms needs password_file or password_env")
	}
	return err
}

func (u manifestUser) mechanisms() (mechanisms []kadm.ScramMechanism, _ error) {
	for _, name := range u.Mechanisms {
		m, ok := parseMechanism(name)
		if !ok {
			return nil, errors.New("mechanisms: give scram-sha-256, scram-sha-512 or both")
		}
		mechanisms = append(mechanisms, m)
	}
	return mechanisms, nil
}

// passwordSources are the places from which users get their passwords.
type passwordSources struct {
	// dir is --password-dir. If it is set, no file outside it is read, not even through a symbolic link.
	dir string
	// manifestDir is where relative names begin without dir.
	manifestDir string
	getenv      func(name string) string
}

// readPasswords sets the password of each user that has a source. Secrets can be read only from s.dir.
func (s passwordSources) readPasswords(users []manifestUser, out *output) error {
	var failures tally
	for i, u := range users {
		if u.inSecret && s.dir == "" {
			out.note("warning: %s: the password of %s is not set, because it is in a Secret; see --password-dir", u.where, visible(u.Name))
			continue
		}
		password, err := s.read(u)
		if u.generated && errors.Is(err, fs.ErrNotExist) {
			out.note("warning: %s: the password of %s is not set, because %s lacks the Secret that Strimzi generates",
				u.where, visible(u.Name), s.dir)
		} else if err != nil {
			failures.add(fmt.Errorf("%s: user %s: %w", u.where, visible(u.Name), err))
		}
		users[i].password = password
	}
	return failures.err()
}

func (s passwordSources) read(u manifestUser) (password string, err error) {
	switch {
	case u.PasswordEnv != nil:
		password, _ = firstLine(strings.NewReader(s.getenv(*u.PasswordEnv))) // reading a string cannot fail
		if password == "" {
			return "", errors.New("the variable of password_env is empty or not set")
		}
	case u.PasswordFile != nil:
		password, err = s.readFile(*u.PasswordFile)
		if named, ok := errors.AsType[*fs.PathError](err); ok {
			err = named.Err
		}
		if err != nil {
			return "", fmt.Errorf("the password's file cannot be read: %w", err)
		}
		if password == "" {
			return "", errors.New("the first line of the password's file is empty")
		}
	}
	return password, nil
}

func (s passwordSources) readFile(name string) (string, error) {
	var f *os.File
	var err error
	switch {
	case s.dir != "":
		f, err = os.OpenInRoot(s.dir, name)
	case filepath.IsAbs(name):
		f, err = os.Open(name)
	default:
		f, err = os.Open(filepath.Join(s.manifestDir, name))
	}
	if err != nil {
		return "", err
	}
	defer f.Close()
	return firstLine(f)
}
