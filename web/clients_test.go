package web

import (
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type fakeClient struct{ closed atomic.Int32 }

func (c *fakeClient) Close() { c.closed.Add(1) }

// A client is shared by requests with the same credentials, and closed once after they have released it.
func TestClientsArePooledPerUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := NewClients(Cluster{}, "test", func(...kgo.Opt) (*fakeClient, error) { return &fakeClient{}, nil })
		acquire := func(user, password string) (*fakeClient, func()) {
			client, release, err := clients.Acquire(t.Context(), Credentials{User: user, Password: password}, netip.Addr{})
			if err != nil {
				t.Fatal(err)
			}
			return client, release
		}
		first, releaseFirst := acquire("ann", "a")
		second, releaseSecond := acquire("ann", "a")
		other, _ := acquire("ann", "b")
		if first != second || first == other {
			t.Fatal("clients must be shared exactly if the credentials are equal")
		}

		releaseFirst()
		time.Sleep(2 * clientIdleTimeout)
		if first.closed.Load() != 0 {
			t.Error("a client was closed while in use")
		}
		releaseSecond()
		time.Sleep(2 * clientIdleTimeout)
		if first.closed.Load() != 1 {
			t.Error("an idle client was not closed")
		}
		clients.Close()
		if a, b := first.closed.Load(), other.closed.Load(); a != 1 || b != 1 {
			t.Errorf("the clients were closed %d and %d times, want once each", a, b)
		}
	})
}

type fakeSource struct{ token string }

func (s *fakeSource) AccessToken() string { return s.token }

// The client of a refreshed token replaces its predecessor, which gets the new token while requests still use it.
func TestRefreshReplacesTheClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := NewClients(Cluster{}, "test", func(...kgo.Opt) (*fakeClient, error) { return &fakeClient{}, nil })
		defer clients.Close()
		acquire := func(source *fakeSource, token string) (*fakeClient, func()) {
			source.token = token
			client, release, err := clients.Acquire(t.Context(), Credentials{Token: token, Source: source}, netip.Addr{})
			if err != nil {
				t.Fatal(err)
			}
			return client, release
		}
		ann, bob := &fakeSource{}, &fakeSource{}
		other, releaseOther := acquire(bob, "b")
		releaseOther()
		first, releaseFirst := acquire(ann, "1")
		second, releaseSecond := acquire(ann, "2")
		releaseSecond()
		acquire(ann, "3")
		synctest.Wait()
		if first.closed.Load() != 0 || second.closed.Load() != 1 || other.closed.Load() != 0 {
			t.Error("exactly the unused client of the earlier token must be closed")
		}
		if auth, _ := (Credentials{Token: "1", Source: ann}).bearer(t.Context()); auth.Token != "3" {
			t.Errorf("the first client reauthenticates with the token %s", auth.Token)
		}
		releaseFirst()
		synctest.Wait()
		if first.closed.Load() != 1 {
			t.Error("a replaced client stays open after its last request")
		}
	})
}
