package awsidentity

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/config"

	"kserver/internal/lazy"
)

// Profile is an AWS profile, together with the variables that override it.
type Profile struct {
	Region string // or ""

	name                        string
	chosen                      bool   // the operator has given the name
	bundle                      string // the path of a file of CAs, or ""
	configFile, credentialsFile string
	env                         config.EnvConfig
}

// ReadProfile reads the variables and the AWS files. Without a name, the environment selects the profile.
// A mistake in them is reported when the credentials are used.
func ReadProfile(name string) Profile {
	env, _ := config.NewEnvConfig()
	name = cmp.Or(name, env.SharedConfigProfile)
	p := Profile{
		name: cmp.Or(name, config.DefaultSharedConfigProfile), chosen: name != "", env: env,
		configFile:      cmp.Or(env.SharedConfigFile, config.DefaultSharedConfigFilename()),
		credentialsFile: cmp.Or(env.SharedCredentialsFile, config.DefaultSharedCredentialsFilename()),
	}
	settings := p.settings(context.Background())
	p.Region, p.bundle = cmp.Or(env.Region, settings.Region), cmp.Or(env.CustomCABundle, settings.CustomCABundle)
	return p
}

// settings returns what the files now say about the profile, or nothing if they have a mistake.
func (p Profile) settings(ctx context.Context) config.SharedConfig {
	settings, _ := config.LoadSharedConfigProfile(ctx, p.name, func(o *config.LoadSharedConfigOptions) {
		o.ConfigFiles, o.CredentialsFiles = []string{p.configFile}, []string{p.credentialsFile}
	})
	return settings
}

// validLine matches a line that is blank or indented, a comment, a section or a setting.
var validLine = lazy.Regexp(`^(\s|[#;]|\[.*\]|\w[^=:]*[=:])`)

// checkFile reports a file or a line that the SDK would skip in silence, because it may name the identity.
func checkFile(path string) error {
	if _, err := os.Stat(path); err != nil { // such as in a home directory that the service may not enter
		return nil
	}
	text, err := os.ReadFile(path)
	for i, line := range strings.Split(string(text), "\n") {
		if line != "" && !validLine().MatchString(line) {
			return fmt.Errorf("%s:%d is malformed: expected [section] or key = value, in UTF-8 without a byte order mark", path, i+1)
		}
	}
	return err
}
