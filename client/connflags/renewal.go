package connflags

import (
	"crypto/tls"

	"kserver/security/clientconfig"
)

// renewingTLS returns the configuration of the TLS flags, which follows their files.
func (c *Flags) renewingTLS() (clientconfig.TLSFor, error) {
	return clientconfig.Renewing([]string{c.tlsCA, c.tlsCert, c.tlsKey}, func() (clientconfig.TLSFor, error) {
		shared, err := c.tlsConfig()
		return func(host string) *tls.Config {
			config := shared.Clone()
			config.ServerName = host
			return config
		}, err
	})
}
