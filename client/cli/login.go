package cli

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kserver/security/sso"
)

func newLoginCommand(environ []string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "login",
		Short: "Log in through the identity provider of a profile",
		Long: `Log in through the OpenID Connect provider of a profile. Open the page that the command prints, in
a browser on any machine. The profile names the provider, and a public client with the device flow:

  bootstrap.servers=kafka-1:9093
  security.protocol=SASL_SSL
  sasl.mechanism=OAUTHBEARER
  sasl.oauthbearer.issuer.url=https://login.example.com/realms/company
  sasl.oauthbearer.client.id=kserver-cli

sasl.oauthbearer.scope adds scopes, such as offline_access if the provider needs that for refresh
tokens. The ssl.truststore.* options of sasl.jaas.config name the provider's CA.

The token is kept beside the profile, and only you can read it. The commands of kserver and kbench
use and refresh it.`,
		Example: `  kserver login --profile prod
  kserver login --profile prod --print-token`,
		Args: exactly(),
	}
	printToken := cmd.Flags().Bool("print-token", false, "print the current access token for another client, instead of logging in")
	return withLogin(cmd, environ, func(s *session, login *sso.File) error {
		if *printToken {
			token, err := login.AccessToken(s.signals)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintln(s.out.stdout, visible(token))
			return err
		}
		err := login.Login(s.signals, func(page, code string) {
			s.out.note("open %s in a browser, and enter or confirm the code %s", visible(page), visible(code))
		})
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(s.out.stdout, "logged in through %s\n", login.Provider.Issuer())
		return err
	})
}

func newLogoutCommand(environ []string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "logout",
		Short: "Remove the token of a profile",
		Long: `Remove the token that kserver login has stored for a profile. A copy of that file keeps working until you end
your session at the identity provider.`,
		Example: "  kserver logout --profile prod",
		Args:    exactly(),
	}
	return withLogin(cmd, environ, func(s *session, login *sso.File) error {
		if err := login.Logout(s.signals); err != nil {
			return err
		}
		_, err := fmt.Fprintln(s.out.stdout, "logged out")
		return err
	})
}

// withLogin makes cmd call do with the login of its profile. The other connection flags do not concern it.
func withLogin(cmd *cobra.Command, environ []string, do func(*session, *sso.File) error) *cobra.Command {
	c := newConnection(cmd, environ)
	cmd.PersistentFlags().VisitAll(func(f *pflag.Flag) { f.Hidden = f.Name != "profile" })
	cmd.RunE = c.run(func(s *session, _ []string) error {
		login, err := c.SignOn()
		if err != nil {
			return err
		}
		return do(s, login)
	})
	return cmd
}
