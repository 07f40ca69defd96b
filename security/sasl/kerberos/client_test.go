package kerberos

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"kserver/security/certificates/certificatestest"
	"kserver/security/sasl"
)

func TestRefusedKeytabBacksOff(t *testing.T) {
	kdc, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer kdc.Close()
	var requests atomic.Int32
	go func() {
		refusal := messages.NewKRBError(types.NewPrincipalName(1, "krbtgt/R"), "R", errorcode.KDC_ERR_CLIENT_REVOKED, "")
		response, _ := refusal.Marshal()
		for {
			_, from, err := kdc.ReadFrom(make([]byte, 4096))
			if err != nil {
				return
			}
			requests.Add(1)
			_, _ = kdc.WriteTo(response, from)
		}
	}()
	conf := certificatestest.File(t, t.TempDir(), "krb5.conf", "[realms]\nR = {\nkdc = ", kdc.LocalAddr().String(), "\n}")
	login := sasl.KerberosLogin{Principal: "node@R", Keytab: writeKeytab(t, conf+".keytab", "node@R", "p"), Service: "kafka", Conf: conf}
	synctest.Test(t, func(t *testing.T) {
		c := Client(login)
		for range 60 {
			if _, _, err := c.Authenticate(t.Context(), "broker"); !strings.Contains(fmt.Sprint(err), "CLIENT_REVOKED") {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
	})
	if n := requests.Load(); n != 6 {
		t.Errorf("%d requests in a minute", n)
	}
}

// loginAt returns a keytab's login at a KDC that refuses the requests that it responds to, and hangs up on the others.
func loginAt(t *testing.T, responds func(*messages.ASReq) bool) *keytabLogin {
	kdc, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { kdc.Close() })
	serve := func(conn net.Conn) {
		defer conn.Close()
		var size uint32
		_ = binary.Read(conn, binary.BigEndian, &size)
		request, _ := io.ReadAll(io.LimitReader(conn, int64(size)))
		if req := new(messages.ASReq); req.Unmarshal(request) == nil && responds(req) {
			refusal := messages.NewKRBError(types.NewPrincipalName(1, "krbtgt/R"), "R", errorcode.KDC_ERR_CLIENT_REVOKED, "")
			response, _ := refusal.Marshal()
			_, _ = conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(response))), response...))
		}
	}
	go func() {
		for conn, err := kdc.Accept(); err == nil; conn, err = kdc.Accept() {
			serve(conn)
		}
	}()
	conf := certificatestest.File(t, t.TempDir(), "krb5.conf",
		"[libdefaults]\nudp_preference_limit = 1\n[realms]\nR = {\nkdc = ", kdc.Addr().String(), "\n}")
	login := sasl.KerberosLogin{Principal: "node@R", Keytab: writeKeytab(t, conf+".keytab", "node@R", "p"), Service: "kafka", Conf: conf}
	return Client(login).(*keytabLogin)
}

// TestKDCThatNeedsPreauthentication imitates ApacheDS, which hangs up on a request with an empty list of pre-authentication data.
func TestKDCThatNeedsPreauthentication(t *testing.T) {
	apacheDS := func(req *messages.ASReq) bool { return len(req.PAData) > 0 }
	_, _, err := loginAt(t, apacheDS).Authenticate(t.Context(), "broker")
	if got := fmt.Sprint(err, loginAt(t, apacheDS).Renew(t.Context())); strings.Count(got, "CLIENT_REVOKED") != 2 {
		t.Errorf("the KDC has not decoded the requests: %s", got)
	}
}

// The proxy of a KDC that is down hangs up too.
func TestOutageOfTheKDCKeepsTheTickets(t *testing.T) {
	for name, responds := range map[string]func(request int32) bool{
		"every request":      func(int32) bool { return false },
		"the second request": func(request int32) bool { return request != 2 },
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int32
			login := loginAt(t, func(*messages.ASReq) bool { return responds(requests.Add(1)) })
			before, err := login.current()
			if err != nil {
				t.Fatal(err)
			}
			if _, _, err := login.Authenticate(t.Context(), "broker"); unreachable(err) == responds(1) {
				t.Errorf("a login: %v", err)
			}
			if err := login.Renew(t.Context()); !unreachable(err) {
				t.Errorf("the test of the keytab: %v", err)
			}
			if after, _ := login.current(); after != before || login.eager.Load() {
				t.Errorf("the client was replaced: %v; later logins guess the key type: %v", after != before, login.eager.Load())
			}
		})
	}
}
