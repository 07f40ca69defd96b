package clientconfig

import (
	"fmt"
	"path/filepath"
	"strings"

	"kserver/security/sasl"
	"kserver/security/sso"
)

// The keys of a profile whose user logs in with kserver login.
const (
	issuerKey   = "sasl.oauthbearer.issuer.url"
	clientIDKey = "sasl.oauthbearer.client.id"
)

// signOn sets c.SignOn and c.Login. The token of NAME.properties is kept in NAME.token. A JAAS line is
// needed only for the provider's CA, or for extensions.
func (s settings) signOn(c *Connection, mechanism string) (err error) {
	cfg := sso.Config{Issuer: s.text(issuerKey, ""), ClientID: s.take(clientIDKey), Scope: s.text("sasl.oauthbearer.scope", "")}
	if mechanism != sasl.OAuthBearer || cfg.ClientID == "" {
		return s.errorAt(issuerKey, fmt.Errorf("%s needs %s=%s and %s", issuerKey, mechanismKey, sasl.OAuthBearer, clientIDKey))
	}
	if err := sasl.CheckLoginURL(cfg.Issuer); err != nil {
		return s.errorAt(issuerKey, fmt.Errorf("%s %w", issuerKey, err))
	}
	var jaas sasl.JAAS
	if line, ok := s.get(jaasKey); ok {
		jaas, err = sasl.ParseJAAS(line)
	}
	if err == nil {
		cfg.TLS, err = jaas.ProviderTLS()
	}
	if err != nil {
		return s.errorAt(jaasKey, fmt.Errorf("%s %w", jaasKey, err))
	}
	profile := strings.TrimSuffix(s.file, filepath.Ext(s.file))
	c.SignOn = &sso.File{
		Provider: sso.NewProvider(cfg), Path: profile + ".token", Command: "kserver login --profile " + filepath.Base(profile),
	}
	c.Login, c.Notices = sasl.NewBearerClient(jaas, c.SignOn.AccessToken), jaas.Unused()
	return nil
}
