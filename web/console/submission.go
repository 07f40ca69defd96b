package console

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"sync"
)

// maxSubmissions limits the submitted forms that are remembered.
const maxSubmissions = 4096

// submission is a form that a user has submitted, perhaps more than once: a double click sends it twice.
type submission struct {
	// The lock is held while a request handles the form.
	sync.Mutex
	// path and notice are the response to a repetition, or "" while the change has certainly not been made.
	path, notice string
}

// submissions makes the change of a form only once. The template "once" gives each copy of a form a random value, so a user can
// still repeat a change on purpose.
type submissions struct {
	mu     sync.Mutex
	byForm map[[sha256.Size]byte]*submission
}

// of returns the submission that a POST request belongs to.
func (s *submissions) of(v *visit) *submission {
	if !v.PostForm.Has("once") {
		return new(submission)
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %s", v.caller.Principal, v.URL.Path, v.form.Encode()))
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byForm[key] == nil {
		if s.byForm == nil || len(s.byForm) >= maxSubmissions {
			s.byForm = make(map[[sha256.Size]byte]*submission)
		}
		s.byForm[key] = new(submission)
	}
	return s.byForm[key]
}

// once returns a handler that makes a change, or repeats the response if the same form has made it already.
func (s *submissions) once(change func(v *visit) error) func(v *visit) error {
	return func(v *visit) error {
		v.submission = s.of(v)
		v.submission.Lock()
		defer v.submission.Unlock()
		if v.submission.path != "" {
			return v.redirect(v.submission.path, v.submission.notice+" The form was submitted again, which changed nothing more.")
		}
		return change(v)
	}
}

// unconfirmed returns the error of a change that may have been made. The same form does not make it again, but leads to path, where
// the user can check it.
func (v *visit) unconfirmed(path, message string) error {
	v.submission.path, v.submission.notice = path, message
	v.cluster.invalidate()
	return &failure{status: http.StatusGatewayTimeout, message: message, cause: context.DeadlineExceeded}
}
