//go:build e2e

package cluster

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/controller"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/certificates/certificatestest"
)

// changingCA is a cluster whose controller listeners need a certificate. Its files name the CA old.
type changingCA struct {
	*restartable
	old, next *certificatestest.Authority
	dir       string
	ids       []int
}

func newChangingCA(t *testing.T, roles ...string) *changingCA {
	return changeCA(t, certificatestest.NewOlder(t, "Old"), certificatestest.New(t, "Next"), roles...)
}

func changeCA(t *testing.T, old, next *certificatestest.Authority, roles ...string) *changingCA {
	c := &changingCA{old: old, next: next, dir: t.TempDir()}
	c.restartable = newRestartable(t, "PLAINTEXT", roles,
		"listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL", "ssl.client.auth", "required",
		"ssl.keystore.type", "PEM", "ssl.keystore.location", c.dir+"/%d", "controlled.shutdown.enable", "false",
		"ssl.truststore.type", "PEM", "ssl.truststore.location", certificatestest.File(t, c.dir, "old", c.old.Certificate))
	certificatestest.File(t, c.dir, "both", c.old.Certificate, c.next.Certificate)
	certificatestest.File(t, c.dir, "next", c.next.Certificate)
	for i := range roles {
		c.ids = append(c.ids, i+1)
		c.issue(c.old, i+1, fmt.Sprint(i+1), 2*time.Hour)
		c.issue(c.next, i+1, fmt.Sprint("next-", i+1), time.Hour)
	}
	c.start(c.ids...)
	return c
}

func (c *changingCA) issue(by *certificatestest.Authority, id int, file string, age time.Duration) {
	pair := by.Issue(c.t, fmt.Sprint("node", id), func(x *x509.Certificate) { x.NotBefore = time.Now().Add(-age) }, "127.0.0.1")
	certificatestest.File(c.t, c.dir, file, pair.Key, pair.Certificate)
}

// use makes a file the dynamic key store or trust store of all nodes. %d in its name stands for the node id.
func (c *changingCA) use(store, file string) {
	c.t.Helper()
	var all []controller.ConfigAlteration
	for _, id := range c.ids {
		pair := withID(id, []string{"listener.name.controller.ssl." + store + ".location", c.dir + "/" + file})
		changes := []controller.ConfigChange{{Name: pair[0], Op: controller.ConfigSet, Value: pair[1]}}
		all = append(all, controller.ConfigAlteration{Resource: metadata.BrokerResource(fmt.Sprint(id)), Changes: changes})
	}
	waitFor(c.t, "the change of the "+store, func() bool {
		return slices.ContainsFunc(c.nodes, func(b *Broker) bool {
			if b == nil || !b.control.Leads() {
				return false
			}
			done := make(chan []*protocol.Error, 1)
			b.control.Controller().AlterConfigs(time.Minute, all, false, func(results []*protocol.Error) { done <- results })
			return !slices.ContainsFunc(<-done, func(err *protocol.Error) bool { return err != nil })
		})
	})
	awaitMetadata(c.t, c.nodes)
}

// connect opens a connection to a controller listener with a certificate of a CA, and reports whether it is served.
func (c *changingCA) connect(id int, by *certificatestest.Authority) (raw *rawConn, served bool) {
	var conn net.Conn
	waitFor(c.t, "the listener", func() bool {
		conn, _ = net.Dial("tcp", c.config(id).Broker.Network.Controller[0].Addr())
		return conn != nil
	})
	c.t.Cleanup(func() { conn.Close() })
	pair := by.Issue(c.t, "node", nil)
	own, _ := tls.X509KeyPair([]byte(pair.Certificate), []byte(pair.Key))
	raw = &rawConn{tls.Client(conn, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{own}}), c.t}
	return raw, raw.respondsToVersions()
}

func (c *rawConn) respondsToVersions() bool {
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	_, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1))
	var size int32
	if err == nil && binary.Read(c, binary.BigEndian, &size) == nil {
		_, err = io.CopyN(io.Discard, c, int64(size))
		return err == nil
	}
	return false
}

// The files still name the removed CA when all nodes start again.
func TestStartingControllerRefusesRemovedCA(t *testing.T) {
	t.Parallel()
	for name, role := range map[string]string{"dedicated": "controller", "combined": "broker,controller"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newChangingCA(t, role, role, role)
			c.use("truststore", "both")
			c.use("keystore", "next-%d")
			c.use("truststore", "next")
			c.stop(c.ids...)

			_, started := c.startInBackground(1) // it has no quorum, and so no metadata
			if _, served := c.connect(1, c.old); served {
				t.Error("a certificate of the removed CA is accepted")
			}
			early, served := c.connect(1, c.next)
			if !served {
				t.Error("a certificate of the new CA is refused")
			}
			c.start(2, 3)
			started()

			c.use("truststore", "next") // again
			c.nodes[0].Certificates("CONTROLLER").Refresh()
			if !early.respondsToVersions() || c.nodes[0].front.Closed()["revoked_certificate"] > 0 {
				t.Error("a valid connection was closed")
			}
		})
	}
}

func TestStartingControllerJudgesItsFilesByTheirCA(t *testing.T) {
	t.Parallel()
	for name, whileDown := range map[string]func(*changingCA){
		"its stale key store is renewed from the old CA": func(c *changingCA) {
			c.use("truststore", "next")
			c.stop(c.ids...)
			c.issue(c.old, 1, "1", time.Minute)
		},
		"it has missed the removal, which its files have": func(c *changingCA) {
			c.stop(1)
			c.use("truststore", "next")
			c.stop(2, 3)
			c.set(1, "ssl.keystore.location", c.dir+"/next-1", "ssl.truststore.location", c.dir+"/next")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newChangingCA(t, "controller", "controller", "controller")
			c.use("truststore", "both")
			c.use("keystore", "next-%d")
			whileDown(c)
			_, started := c.startInBackground(1)
			if _, served := c.connect(1, c.old); served {
				t.Error("a certificate of the removed CA is accepted")
			}
			c.start(2, 3)
			started()
		})
	}
}

func TestStartingControllerAfterAMoveToAnOlderCA(t *testing.T) {
	t.Parallel()
	c := changeCA(t, certificatestest.New(t, "Own"), certificatestest.NewOlder(t, "Company"), "controller", "controller", "controller")
	must(t, os.Chtimes(c.dir+"/old", time.Time{}, time.Now().Add(-time.Hour)))
	c.use("truststore", "both")
	c.use("keystore", "next-%d")
	c.use("truststore", "next")
	c.stop(c.ids...)
	c.issue(c.old, 1, "1", time.Minute)
	_, started := c.startInBackground(1)
	if _, served := c.connect(1, c.old); served {
		t.Fatal("a certificate of the removed CA is accepted")
	}
	c.start(2, 3)
	started()
}

// The dynamic settings in the log of node 3 know only the old CA. It joins with a new certificate in its files.
func TestControllerMissesChangeOfCA(t *testing.T) {
	t.Parallel()
	c := newChangingCA(t, "controller", "controller", "controller")
	c.use("truststore", "old")
	c.use("keystore", "%d")
	c.stop(3)
	c.use("truststore", "both")
	c.use("keystore", "next-%d")
	c.use("truststore", "next")
	c.set(3, "ssl.keystore.location", c.dir+"/next-3", "ssl.truststore.location", c.dir+"/next")
	c.start(3)
	awaitMetadata(t, c.nodes)
}

// A tool sets the same dynamic stores again, with a sealed secret, and rewrites the files. The broker restarts in between.
func TestReconciledStoresKeepTheirClients(t *testing.T) {
	t.Parallel()
	ca, dir := certificatestest.New(t, "Ours"), t.TempDir()
	own, alice, revoked := ca.Issue(t, "broker1", nil, "127.0.0.1"), ca.Issue(t, "alice", nil), ca.Revoke(t, ca.Issue(t, "eve", nil))
	settings := append(withID(1, withTLS(t, ca, 1)), "log.dirs", t.TempDir(),
		"ssl.crl.location", certificatestest.File(t, dir, "crl", revoked))
	pair, _ := tls.X509KeyPair([]byte(alice.Certificate), []byte(alice.Key))
	for range 2 {
		b, stop := startNode(t, 1, settings...)
		c := dialRaw(t, b)
		c.Conn = tls.Client(c.Conn, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{pair}})
		for range 2 {
			c.alterBroker("listener.name.ssl.ssl.truststore.location", certificatestest.File(t, dir, "trust", ca.Certificate))
			c.alterBroker("listener.name.ssl.ssl.keystore.location", certificatestest.File(t, dir, "keys", own.Key, own.Certificate))
			c.alterBroker("listener.name.ssl.ssl.key.password", "unused")
			certificatestest.File(t, dir, "crl", revoked)
			own = ca.Issue(t, "broker1", nil, "127.0.0.1") // renewed
			b.Certificates("SSL").Refresh()
			awaitWarning(t, b, "dynamic", false)
			c.wantServed()
		}
		if stored := b.image().Configs(metadata.BrokerResource("1")); !strings.Contains(fmt.Sprint(stored), "sealed") {
			t.Errorf("no secret is sealed: %v", stored)
		}
		stop()
	}
}
