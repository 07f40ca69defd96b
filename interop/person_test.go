package interop

import (
	"encoding/json"
	"errors"
	"os/exec"
	"path/filepath"
	"testing"
)

// person is somebody at a Chromium; see person.js in the console's tests.
type person struct {
	t       *testing.T
	actions *json.Encoder
	pages   *json.Decoder
}

func newPerson(t *testing.T) *person {
	dir := filepath.Join(checkout(), "web/console/browser")
	if out, err := exec.Command(filepath.Join(dir, "run.sh"), "--install").CombinedOutput(); err != nil {
		available(t, errors.Join(err, errors.New(string(out))))
	}
	cmd := exec.Command("node", filepath.Join(dir, "person.js"))
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	available(t, err)
	out, err := cmd.StdoutPipe()
	available(t, errors.Join(err, cmd.Start()))
	t.Cleanup(func() {
		if err := errors.Join(in.Close(), cmd.Wait()); err != nil {
			t.Errorf("the browser: %v", err)
		}
	})
	return &person{t, json.NewEncoder(in), json.NewDecoder(out)}
}

// do performs an action, and returns the text of the page afterwards.
func (p *person) do(action ...string) (text string) {
	p.t.Helper()
	if err := errors.Join(p.actions.Encode(action), p.pages.Decode(&text)); err != nil {
		p.t.Fatalf("%q: %v", action, err)
	}
	return text
}

// enterPassword fills in Keycloak's form, for a user whose password is its name. next is an element of the page that follows.
func (p *person) enterPassword(user, next string) string {
	p.t.Helper()
	p.do("fill", "#username", user)
	p.do("fill", "#password", user)
	return p.do("click", "#kc-login", next)
}
