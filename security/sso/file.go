package sso

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

const (
	// lockTimeout lets the holder of the lock make the two requests of a refresh.
	lockTimeout = 2*requestTimeout + time.Second
	lockPoll    = 20 * time.Millisecond
)

// File keeps a login in a file that only its owner can read. Any number of processes may share it: a
// writer holds a lock, and replaces the file atomically, so a reader needs no lock.
type File struct {
	Provider *Provider
	Path     string
	// Command is the command that logs in. ErrLoggedOut comes with the advice to run it.
	Command string
}

// stored is the content of a File. The token is used only with the issuer and the client that it came from.
type stored struct {
	Issuer   string `json:"issuer"`
	ClientID string `json:"client_id"`
	Token
}

// Login runs the device flow, and stores the token.
func (f *File) Login(ctx context.Context, prompt Prompt) error {
	token, err := f.Provider.deviceLogin(ctx, prompt)
	if err != nil {
		return err
	}
	return f.locked(ctx, func() error { return f.write(token) })
}

// Logout removes the token, if there is one.
func (f *File) Logout(ctx context.Context) error {
	return f.locked(ctx, func() error {
		if err := os.Remove(f.Path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	})
}

// AccessToken returns a valid access token, which it refreshes if that is due.
//
// Errors: ErrLoggedOut.
func (f *File) AccessToken(ctx context.Context) (string, error) {
	token, err := f.read()
	if err == nil && token.Due() {
		err = f.locked(ctx, func() error {
			next, err := f.renew(ctx)
			if err == nil {
				token = next
			}
			return err
		})
	}
	switch {
	case errors.Is(err, ErrLoggedOut):
		return "", fmt.Errorf("%w; run %s", err, f.Command)
	case token.Expired(): // until then, it is used even if it cannot be replaced
		return "", cmp.Or(err, f.Provider.Errorf("has issued a token that expires at once"))
	}
	return token.Access, nil
}

// renew needs the lock. It reads the file again, because the previous holder may have refreshed the token.
func (f *File) renew(ctx context.Context) (Token, error) {
	old, err := f.read()
	if err != nil || !old.Due() {
		return old, err
	}
	// A refresh uses up the refresh token. So the file must have room for the next, and the request is never abandoned.
	if err := f.write(old); err != nil {
		return Token{}, err
	}
	token, err := f.Provider.Renew(context.WithoutCancel(ctx), old)
	if err != nil {
		return Token{}, err
	}
	return token, f.write(token)
}

func (f *File) read() (Token, error) {
	text, err := os.ReadFile(f.Path)
	var s stored
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return Token{}, ErrLoggedOut
	case err != nil:
		return Token{}, err
	case json.Unmarshal(text, &s) != nil:
		return Token{}, fmt.Errorf("%w: %s is damaged", ErrLoggedOut, f.Path)
	case s.Issuer != f.Provider.cfg.Issuer || s.ClientID != f.Provider.cfg.ClientID:
		return Token{}, fmt.Errorf("%w: the stored token is for another issuer or client", ErrLoggedOut)
	}
	return s.Token, nil
}

func (f *File) write(t Token) error {
	temp, err := os.CreateTemp(filepath.Dir(f.Path), filepath.Base(f.Path)+".*") // with mode 0600
	if err != nil {
		return err
	}
	err = json.NewEncoder(temp).Encode(stored{f.Provider.cfg.Issuer, f.Provider.cfg.ClientID, t})
	if err := errors.Join(err, temp.Sync(), temp.Close()); err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	return os.Rename(temp.Name(), f.Path)
}

// locked calls do with the lock. That is on a file of its own, which is never replaced or removed.
func (f *File) locked(ctx context.Context, do func() error) error {
	lock, err := os.OpenFile(f.Path+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // releases the lock
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	for {
		switch err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); {
		case err == nil:
			return do()
		case !errors.Is(err, syscall.EWOULDBLOCK):
			return fmt.Errorf("cannot lock %s: %w", lock.Name(), err)
		}
		select {
		case <-time.After(lockPoll):
		case <-ctx.Done():
			return f.Provider.Errorf("has not yet responded to the command that holds %s", lock.Name())
		}
	}
}
