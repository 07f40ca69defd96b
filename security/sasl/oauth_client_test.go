package sasl

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// firstMessage is what the client sends to log in.
func firstMessage(t *testing.T, c Client) (string, error) {
	t.Helper()
	_, message, err := c.Authenticate(t.Context(), "")
	return string(message), err
}

func TestTokensOfAProvider(t *testing.T) {
	clock, asked, response, status := time.Unix(1e9, 0), 0, "", http.StatusOK
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked++
		id, secret, _ := r.BasicAuth()
		if r.FormValue("grant_type") != "client_credentials" || r.FormValue("scope") != "kafka" || id != "node" || secret != "s" || r.Method != http.MethodPost {
			t.Errorf("%s %v of %s:%s", r.Method, r.Form, id, secret)
		}
		w.WriteHeader(status)
		fmt.Fprint(w, response)
	}))
	defer provider.Close()
	c, err := NewTokenClient(TokenSource{URL: provider.URL, ClientID: "node", ClientSecret: "s", Scope: "kafka", Now: func() time.Time { return clock }})
	if err != nil {
		t.Fatal(err)
	}
	claims := base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"exp":%d}`, clock.Add(300*time.Second).Unix()))
	for i, step := range []struct {
		after      time.Duration
		response   string
		status     int
		want, fail string
		asked      int
	}{
		{0, `{"error":"invalid_client"}`, 401, "", "401 Unauthorized invalid_client", 1},
		{0, `{}`, 200, "", "has no access_token", 2},
		{0, `{"access_token":"a","expires_in":100}`, 200, "a", "", 3},
		{79 * time.Second, `{"access_token":"b"}`, 200, "a", "", 3},
		{time.Second, ``, 500, "a", "", 4}, // the old token is still valid
		{19 * time.Second, ``, 500, "a", "", 5},
		{time.Second, ``, 500, "", "500", 6},
		{0, `{"access_token":"x.` + claims + `.y"}`, 200, "x." + claims + ".y", "", 7},
		{150 * time.Second, `{"access_token":"c"}`, 200, "x." + claims + ".y", "", 7},
		{10 * time.Second, `{"access_token":"c"}`, 200, "c", "", 8},
		{0, `{"access_token":"d"}`, 200, "d", "", 9}, // the lifetime of c is unknown
	} {
		clock, response, status = clock.Add(step.after), step.response, step.status
		message, err := firstMessage(t, c)
		if step.fail != "" && (err == nil || !strings.Contains(err.Error(), step.fail)) || step.fail == "" && message != "n,,\x01auth=Bearer "+step.want+"\x01\x01" || asked != step.asked {
			t.Errorf("step %d: %q, %v, asked %d times", i, message, err, asked)
		}
	}
}

func TestTokensOfAFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	c, err := NewTokenClient(TokenSource{URL: "file://" + path})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := firstMessage(t, c); !os.IsNotExist(err) {
		t.Error(err)
	}
	for _, token := range []string{"a", "b"} {
		if err := os.WriteFile(path, []byte(token+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if message, err := firstMessage(t, c); message != "n,,\x01auth=Bearer "+token+"\x01\x01" || err != nil {
			t.Errorf("%q, %v", message, err)
		}
	}
	for want, from := range map[string]TokenSource{
		"endpoint.url is required": {},
		"must start with":          {URL: "tokens"},
		"client.id and client.sec": {URL: "https://example.org/tokens", ClientID: "x"},
	} {
		if _, err := NewTokenClient(from); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v", from, err)
		}
	}
}

func TestRefusedTokenIsNamed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := NewTokenClient(TokenSource{URL: "file://" + file})
	if err != nil {
		t.Fatal(err)
	}
	session, _, err := c.Authenticate(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := session.Challenge([]byte(`{"status":"invalid_token"}`)); !strings.Contains(fmt.Sprint(err), "invalid_token") {
		t.Errorf("the error is %v", err)
	}
}
