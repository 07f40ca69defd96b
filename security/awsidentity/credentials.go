// Package awsidentity finds the AWS credentials of this process with AWS's SDK: in its environment, in the AWS files, or from the
// role of its pod, task or machine. It contacts no service until the credentials are used. Any goroutine may use them.
//
// It differs from the SDK's default configuration in these ways:
//
//   - No other identity stands in for the one that the operator has chosen. So a named profile comes before a pod's web identity,
//     and a file that is unreadable, malformed or has lost its identity is an error. So is half a pair of keys in the variables.
//   - Credentials are renewed before they expire, and stay in use while that fails (renew.go).
//   - A profile's credential_process needs no shell, which the container image lacks.
//   - A CA bundle adds to the system's CAs (bundle.go).
package awsidentity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/smithy-go/logging"
	"github.com/kballard/go-shellquote"
)

// ErrNoCredentials means that the chosen source has given no keys. The error that wraps it has the reason, and no secret.
var ErrNoCredentials = errors.New("found no credentials")

// errNoIdentity means that the profile leaves the choice to the role of the pod, task or machine.
var errNoIdentity = errors.New("no keys in AWS_ACCESS_KEY_ID or in the profile")

// Credentials uses the first of these that is configured: keys in the environment, the profile, and, if withRole is set, the
// role of the pod, task or machine. A pod's web identity comes before the default profile.
func (p Profile) Credentials(withRole bool) *aws.CredentialsCache {
	podFirst := withRole && p.env.WebIdentityTokenFilePath != "" && !p.chosen
	roleAllowed := withRole
	return renewed(func(ctx context.Context) (aws.Credentials, error) {
		if p.env.Credentials.HasKeys() {
			return p.env.Credentials, nil
		}
		if err := checkVariables(); err != nil {
			return aws.Credentials{}, err
		}
		if !podFirst {
			keys, err := p.ownKeys(ctx)
			if err == nil {
				roleAllowed = false // not even if the file disappears
			}
			if !roleAllowed || !errors.Is(err, errNoIdentity) {
				return keys, err
			}
		}
		cfg, err := p.load(ctx)
		if err != nil {
			return aws.Credentials{}, err
		}
		return cfg.Credentials.Retrieve(ctx)
	})
}

// OwnCredentials is like Credentials, but uses only the profile.
func (p Profile) OwnCredentials() *aws.CredentialsCache { return renewed(p.ownKeys) }

// ownKeys returns the credentials of the identity that the profile names, or errNoIdentity.
func (p Profile) ownKeys(ctx context.Context) (aws.Credentials, error) {
	if err := cmp.Or(checkFile(p.configFile), checkFile(p.credentialsFile)); err != nil {
		return aws.Credentials{}, err
	}
	cfg, err := p.load(ctx, config.WithSharedConfigProfile(p.name))
	switch {
	case errors.As(err, new(config.SharedConfigAssumeRoleError)): // it may wrap the next error, for the role's source
		return aws.Credentials{}, err
	case errors.As(err, new(config.SharedConfigProfileNotExistError)) && p.name == config.DefaultSharedConfigProfile:
		return aws.Credentials{}, p.withoutIdentity()
	case err != nil:
		return aws.Credentials{}, err
	}
	switch sourceOf(cfg) {
	case aws.CredentialSourceIMDS, aws.CredentialSourceHTTP:
		return aws.Credentials{}, p.withoutIdentity()
	case aws.CredentialSourceProfileProcess:
		if p.settings(ctx).RoleARN == "" {
			cfg.Credentials = processcreds.NewProviderCommand(processcreds.NewCommandBuilderFunc(p.command))
		}
	}
	keys, err := cfg.Credentials.Retrieve(ctx)
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("profile %s: %w", p.name, withoutOutput(err))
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

// command prepares the profile's credential_process. The SDK's own command needs sh, and shares the input of kserver produce.
func (p Profile) command(ctx context.Context) (*exec.Cmd, error) {
	args, err := shellquote.Split(p.settings(ctx).CredentialProcess)
	if err != nil || len(args) == 0 {
		return nil, fmt.Errorf("credential_process is malformed: %w", cmp.Or(err, exec.ErrNotFound))
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.WaitDelay = time.Second // a child of the process may keep its output open
	return cmd, nil
}

// withoutOutput replaces an error that may quote what a credential_process has printed.
func withoutOutput(err error) error {
	didNotStart := errors.As(err, new(*exec.Error)) || errors.As(err, new(*fs.PathError))
	failed := didNotStart || errors.As(err, new(*exec.ExitError))
	if errors.As(err, new(*processcreds.ProviderError)) && !failed {
		return errors.New("credential_process has printed no keys in version 1 of AWS's JSON format")
	}
	return err
}

// load lets the SDK choose a source of credentials. It asks none of them yet.
func (p Profile) load(ctx context.Context, options ...func(*config.LoadOptions) error) (aws.Config, error) {
	return config.LoadDefaultConfig(ctx, append(options,
		config.WithSharedConfigFiles([]string{p.configFile}),
		config.WithSharedCredentialsFiles([]string{p.credentialsFile}),
		config.WithRegion(stsRegion(p.Region)),
		config.WithLogger(logging.Nop{}),
		config.WithRetryMaxAttempts(1), // the next use tries again
		config.WithHTTPClient(p.httpClient()),
		config.WithCredentialsCacheOptions(func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = 0 }), // renewal needs the real expiry
		config.WithAssumeRoleCredentialOptions(setSessionDefaults),
		config.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) {
			o.RoleSessionName = cmp.Or(o.RoleSessionName, sessionName)
		}),
	)...)
}
