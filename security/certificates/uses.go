package certificates

import (
	"cmp"
	"crypto/x509"
	"errors"
	"slices"
	"time"
)

// Uses describes how a node uses the certificates of a listener. Client programs use the zero value.
type Uses struct {
	// Server means that the node opens the listener.
	Server bool
	// Host is the advertised host of the listener, or "" if there is none.
	Host string
	// BetweenNodes means that nodes connect to each other through this listener. All nodes are assumed
	// to trust the same CAs, so a node's own trust store must accept its certificate.
	BetweenNodes bool
	// HasPeers means that the node's settings name other nodes. It enables extra checks for BetweenNodes.
	HasPeers bool
}

// useCheck returns an error if a key store and trust store are unsuitable for one use. c.own is not
// nil.
type useCheck func(c *contents, u Uses, now time.Time) error

// useChecks lists the checks separately, so that a new certificate may fail only those checks that
// the current certificate also fails.
var useChecks = []useCheck{checkDates, checkSigning, checkServerUse, checkClientUse, checkHostName, checkTrusted}

// checkStart rejects certificates that would prevent the node from being part of its cluster.
func (c *contents) checkStart(u Uses, now time.Time) error {
	if c.own == nil || !u.BetweenNodes || !u.HasPeers {
		return nil
	}
	err := cmp.Or(checkTrusted(c, u, now), checkServerUse(c, u, now))
	if c.cfg.ClientAuth != "none" {
		err = cmp.Or(err, checkClientUse(c, u, now))
	}
	return err
}

// checkReplacement refuses next if it fails a check that c passes.
func (c *contents) checkReplacement(next *contents, u Uses, now time.Time) error {
	switch {
	case c.own == nil:
		return nil
	case next.own == nil:
		return settingErrorf("ssl.keystore.location", "is missing: the certificate in use cannot be removed")
	}
	for _, check := range useChecks {
		if err := check(next, u, now); err != nil && check(c, u, now) == nil {
			return err
		}
	}
	return nil
}

// checkPeers rejects next if it would lock out nodes whose certificates are from the same CA as the
// current certificate.
func (c *contents) checkPeers(next *contents, u Uses, now time.Time) error {
	mixed := &contents{cfg: next.cfg, own: c.own, issuers: c.issuers, roots: next.roots}
	if u.HasPeers && c.own != nil && checkTrusted(c, u, now) == nil && checkTrusted(mixed, u, now) != nil {
		return settingErrorf(next.trustSetting(), "does not trust the current certificate, and other nodes may still use certificates from the same CA; "+
			"trust both the old and the new CA until every node has its new certificate")
	}
	return nil
}

func checkDates(c *contents, _ Uses, now time.Time) error {
	for _, der := range c.own.Certificate {
		of := c.issuers[slices.IndexFunc(c.issuers, func(i *x509.Certificate) bool { return slices.Equal(i.Raw, der) })]
		if now.Before(of.NotBefore) || now.After(of.NotAfter) {
			return settingErrorf(c.cfg.Keys.setting(), "has a certificate of %s that is valid only from %s until %s",
				Name(of.RawSubject), of.NotBefore.Format(time.RFC3339), of.NotAfter.Format(time.RFC3339))
		}
	}
	return nil
}

// checkSigning checks that the key usage allows signing, because Java peers require it.
func checkSigning(c *contents, _ Uses, _ time.Time) error {
	if usage := c.own.Leaf.KeyUsage; usage != 0 && usage&x509.KeyUsageDigitalSignature == 0 {
		return settingErrorf(c.cfg.Keys.setting(), "has a certificate without the key usage digitalSignature, which TLS needs")
	}
	return nil
}

func checkServerUse(c *contents, u Uses, now time.Time) error {
	if u.Server && !c.allows(x509.ExtKeyUsageServerAuth, now) {
		return settingErrorf(c.cfg.Keys.setting(), "has a certificate without the extended key usage serverAuth, which a listener needs")
	}
	return nil
}

// checkClientUse checks that the certificate is usable as a client certificate. If only other nodes
// open the listener, it assumes that they request client certificates.
func checkClientUse(c *contents, u Uses, now time.Time) error {
	if u.BetweenNodes && (c.cfg.ClientAuth != "none" || !u.Server) && !c.allows(x509.ExtKeyUsageClientAuth, now) {
		return settingErrorf(c.cfg.Keys.setting(), "has a certificate without the extended key usage clientAuth, which this node needs to connect to others")
	}
	return nil
}

func checkHostName(c *contents, u Uses, _ time.Time) error {
	if u.Host == "" || !c.cfg.CheckHost {
		return nil
	}
	if err := verifyHost(c.own.Leaf, u.Host); err != nil {
		return settingErrorf(c.cfg.Keys.setting(), "has a certificate that does not name the advertised host %s: %v", u.Host, err)
	}
	return nil
}

func checkTrusted(c *contents, u Uses, now time.Time) error {
	if !u.BetweenNodes {
		return nil
	}
	if err := c.verify(c.own.Leaf, c.issuers, x509.ExtKeyUsageAny, now); err != nil {
		return settingErrorf(c.trustSetting(), "does not trust the certificate in ssl.keystore.*, so other nodes could not connect: %v", err)
	}
	return nil
}

// allows reports whether the store's certificate has an extended key usage. Its issuers can also
// restrict the usage.
func (c *contents) allows(usage x509.ExtKeyUsage, now time.Time) bool {
	leaf := c.own.Leaf
	restricted := len(leaf.ExtKeyUsage)+len(leaf.UnknownExtKeyUsage) > 0 && !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny)
	if restricted && !slices.Contains(leaf.ExtKeyUsage, usage) {
		return false
	}
	invalid, ok := errors.AsType[x509.CertificateInvalidError](c.verify(leaf, c.issuers, usage, now))
	return !ok || invalid.Reason != x509.IncompatibleUsage
}

func (c *contents) trustSetting() string {
	return cmp.Or(c.cfg.Trust.setting(), "ssl.truststore.location")
}
