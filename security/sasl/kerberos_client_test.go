package sasl

import (
	"fmt"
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
	j := JAAS{Options: map[string]string{"principal": "node@R", "keyTab": writeKeytab(t, conf+".keytab", "node@R", "p")}}
	synctest.Test(t, func(t *testing.T) {
		c, _ := newTicketClient(j, "kafka", conf)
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
