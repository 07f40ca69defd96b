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

// checkVariables is for an environment in which the SDK has found no keys. It reports half a pair, which the SDK skips.
func checkVariables() error {
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY"} {
		if os.Getenv(name) != "" {
			return fmt.Errorf("%s is set alone: set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither", name)
		}
	}
	return nil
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

var (
	sectionLine  = lazy.Regexp(`(?i)^\s*\[\s*(?:profile\s+)?(.*?)\s*\]`)
	identityLine = lazy.Regexp(`(?i)^\s*(aws_(?:secret_)?access_key\w*|role_arn|credential_process|web_identity\w+|sso_\w+)\s*[=:]\s*\S`)
)

// withoutIdentity is for a profile in which the SDK has found no identity. It returns errNoIdentity only if the files name none either.
// The SDK skips one that is incomplete, or whose section is missing, in another case, or named as in the other file.
func (p Profile) withoutIdentity() error {
	for _, path := range []string{p.configFile, p.credentialsFile} {
		text, _ := os.ReadFile(path) // checkFile reports an error
		// Keys before the first section may be meant for any profile.
		inProfile := true
		for line := range strings.Lines(string(text)) {
			if section := sectionLine().FindStringSubmatch(line); section != nil {
				inProfile = strings.EqualFold(section[1], p.name)
			} else if key := identityLine().FindStringSubmatch(line); key != nil && inProfile {
				return fmt.Errorf("%[1]s: profile %[2]s has %[3]s, but is incomplete or misnamed: "+
					"its section is [%[2]s] in the credentials file, and [profile %[2]s] in the config file", path, p.name, key[1])
			}
		}
	}
	return fmt.Errorf("%w %s", errNoIdentity, p.name)
}
