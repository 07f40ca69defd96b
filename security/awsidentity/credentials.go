// Package awsidentity finds the AWS credentials of this process with AWS's SDK: in its environment, in the AWS files, or from the
// role of its pod, task or machine. It contacts no service until the credentials are used. Any goroutine may use them.
//
// It differs from the SDK's default configuration in these ways:
//
//   - The role of the pod, task or machine never stands in for a profile that is missing, unreadable or incomplete, and a web
//     identity comes before a profile only if none is named. Either would be another identity than the operator has chosen.
//   - Settings that the SDK rejects, such as those of other programs, do not stop plain keys, a credential_process or that role.
//   - Credentials are renewed before they expire, and stay in use while that fails. Keys without an expiry are read again.
//   - A profile's credential_process runs without a shell (process.go).
//   - A CA bundle adds to the system's CAs, and one that cannot be read is no error by itself (bundle.go).
package awsidentity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/smithy-go/logging"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	// sessionName is the default name of a role's session. It is part of the principal, which must not change when a Kafka
	// connection reauthenticates. The SDK would choose a new name for each renewal.
	sessionName = "kserver"
	// sessionDuration is the default lifetime of an assumed role's credentials.
	sessionDuration = time.Hour
	// globalRegion selects the global endpoint of STS.
	globalRegion = "aws-global"
)

// ErrNoCredentials means that the chosen source has given no keys. The error that wraps it has the reason, and no secret.
var ErrNoCredentials = errors.New("found no credentials")

// Credentials uses the first of these that is configured: keys in the environment, the profile, and, if withRole is set, the
// role of the pod, task or machine. A pod's web identity comes before the default profile.
func (p Profile) Credentials(withRole bool) *credentials.Credentials {
	hadIdentity := p.namesIdentity() // the role must not take over if the file disappears
	return renewed(func(ctx context.Context) (aws.Credentials, error) {
		env, _ := config.NewEnvConfig() // an error is about another variable, and the SDK reports it when it loads
		current := p.readAgain()
		switch {
		case env.Credentials.HasKeys():
			return env.Credentials, nil
		case withRole && env.WebIdentityTokenFilePath != "" && !p.chosen:
			return current.roleKeys(ctx)
		case withRole && !hadIdentity && !current.namesIdentity():
			return current.roleKeys(ctx)
		}
		return current.ownKeys(ctx)
	})
}

// OwnCredentials is like Credentials, but uses only the profile.
func (p Profile) OwnCredentials() *credentials.Credentials {
	return renewed(func(ctx context.Context) (aws.Credentials, error) { return p.readAgain().ownKeys(ctx) })
}

// roleKeys returns the credentials of the pod, task or machine.
func (p Profile) roleKeys(ctx context.Context) (aws.Credentials, error) {
	var options []func(*config.LoadOptions) error
	if os.Getenv("AWS_PROFILE")+os.Getenv("AWS_DEFAULT_PROFILE") == "" { // the SDK insists on finding that profile
		options = append(options, config.WithSharedConfigFiles([]string{}), config.WithSharedCredentialsFiles([]string{}))
	}
	cfg, err := p.load(ctx, options...)
	if err != nil {
		return aws.Credentials{}, err
	}
	return cfg.Credentials.Retrieve(ctx)
}

// ownKeys returns the credentials of the identity that the profile names.
func (p Profile) ownKeys(ctx context.Context) (aws.Credentials, error) {
	keys := aws.Credentials{
		AccessKeyID: p.settings["aws_access_key_id"], SecretAccessKey: p.settings["aws_secret_access_key"],
		SessionToken: p.settings["aws_session_token"],
	}
	switch {
	case p.err != nil:
		return aws.Credentials{}, p.err
	case !p.namesIdentity():
		return aws.Credentials{}, fmt.Errorf("no keys in AWS_ACCESS_KEY_ID or in the profile %s", p.name)
	case p.settings["role_arn"] != "":
	case keys.HasKeys():
		return keys, nil
	case p.settings["credential_process"] != "" && p.settings["sso_role_name"] == "":
		return runProcess(ctx, p.settings["credential_process"])
	}
	cfg, err := p.load(ctx, config.WithSharedConfigProfile(p.name))
	if err != nil {
		return aws.Credentials{}, err
	}
	if source := sourceOf(cfg); source == aws.CredentialSourceIMDS || source == aws.CredentialSourceHTTP {
		return aws.Credentials{}, fmt.Errorf("the profile %s is incomplete: it has no source of credentials", p.name)
	}
	keys, err = cfg.Credentials.Retrieve(ctx)
	if errors.As(err, new(*processcreds.ProviderError)) { // it may quote the output
		err = errors.New("credential_process has failed")
	}
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("profile %s: %w", p.name, err)
	}
	return keys, nil
}

// sourceOf returns the first of the sources that the SDK has chosen.
func sourceOf(cfg aws.Config) aws.CredentialSource {
	if provider, ok := cfg.Credentials.(aws.CredentialProviderSource); ok && len(provider.ProviderSources()) > 0 {
		return provider.ProviderSources()[0]
	}
	return aws.CredentialSourceUndefined
}

// load lets the SDK choose a source of credentials. It asks none of them yet.
func (p Profile) load(ctx context.Context, options ...func(*config.LoadOptions) error) (aws.Config, error) {
	if os.Getenv("AWS_RETRY_MODE") == "legacy" { // the default of Python's and Java's SDKs, and an error in Go's
		_ = os.Unsetenv("AWS_RETRY_MODE")
	}
	return config.LoadDefaultConfig(ctx, append([]func(*config.LoadOptions) error{
		config.WithSharedConfigFiles([]string{configFile()}),
		config.WithSharedCredentialsFiles([]string{credentialsFile()}),
		config.WithDefaultRegion(globalRegion),
		config.WithLogger(logging.Nop{}),
		config.WithRetryMaxAttempts(1), // the next use tries again
		p.withHTTPClient,
		config.WithCredentialsCacheOptions(func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = 0 }), // renewer needs the real expiry
		config.WithAssumeRoleCredentialOptions(setSessionDefaults),
		config.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) {
			o.RoleSessionName = cmp.Or(o.RoleSessionName, sessionName)
		}),
	}, options...)...)
}

func setSessionDefaults(o *stscreds.AssumeRoleOptions) {
	o.RoleSessionName = cmp.Or(o.RoleSessionName, sessionName)
	o.Duration = cmp.Or(o.Duration, sessionDuration)
}
