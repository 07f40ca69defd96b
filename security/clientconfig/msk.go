package clientconfig

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	awssdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/twmb/franz-go/pkg/sasl/aws"

	"kserver/internal/version"
	"kserver/security/awsidentity"
	"kserver/security/sasl"
)

// This file implements the IAM login of Amazon MSK. It is not in package sasl, so that a node cannot use it for its listeners
// or for other nodes. It differs from AWS's library aws-msk-iam-auth in these ways:
//
//   - If the profile or role in the file fails, the login fails. The library goes on with the default credentials, which
//     are another identity.
//   - A host name outside AWS's domains needs AWS_REGION. The library also searches that name, the profile and the metadata
//     service for a region, but franz-go's mechanism cannot be given one.

const (
	iamMechanism = "AWS_MSK_IAM"
	iamPackage   = "software.amazon.msk.auth.iam."
	iamModule    = iamPackage + "IAMLoginModule"
	iamHandler   = iamPackage + "IAMClientCallbackHandler"

	clientHandlerKey, loginHandlerKey = "sasl.client.callback.handler.class", "sasl.login.callback.handler.class"
)

// asksForIAM reports whether the file names the mechanism, or a class of AWS's library.
func (s settings) asksForIAM() bool {
	namesClass := func(key string) bool { return strings.HasPrefix(s.text(key, ""), iamPackage) }
	return s.text(mechanismKey, "") == iamMechanism || slices.ContainsFunc([]string{jaasKey, clientHandlerKey, loginHandlerKey}, namesClass)
}

// iamLogin checks the settings without looking for credentials. jaasFile is the JAAS file, or "".
func (s settings) iamLogin(encrypted bool, jaasFile string) (sasl.Client, error) {
	refuse := func(key, format string, args ...any) (sasl.Client, error) {
		return nil, s.errorAt(key, fmt.Errorf(key+" "+format, args...))
	}
	switch {
	case s.text(mechanismKey, "") != iamMechanism: // such as the library's variant for OAUTHBEARER
		return refuse(mechanismKey, "must be %s for an IAM login, with %s=%s required; and no callback handler",
			iamMechanism, jaasKey, iamModule)
	case !encrypted: // whoever reads the signed message can use it to log in
		return refuse(protocolKey, "must be SASL_SSL for %s", iamMechanism)
	case s.text(clientHandlerKey, iamHandler) != iamHandler:
		return refuse(clientHandlerKey, "must be %s: kserver cannot load Java classes", iamHandler)
	case s.text(loginHandlerKey, "") != "":
		return refuse(loginHandlerKey, "is not supported for %s: delete it", iamMechanism)
	}
	key := jaasKey
	jaas, err := sasl.ParseJAASOf(s.text(jaasKey, ""), iamModule)
	if _, hasLine := s.get(jaasKey); !hasLine && jaasFile != "" {
		var section sasl.JAASSection
		key = sasl.JAASFileKey
		if section, err = sasl.ReadJAASSection(jaasFile, "KafkaClient"); err == nil {
			jaas, err = section.ModuleOf(iamModule)
		}
	}
	if err == nil {
		err = checkIAMOptions(jaas.Options)
	}
	if err != nil {
		return refuse(key, "%w", err)
	}
	return newIAMClient(jaas.Options), nil
}

// checkIAMOptions refuses each option that newIAMClient would not obey. No error contains a value.
func checkIAMOptions(options map[string]string) error {
	hasProfile, hasRole := options["awsProfileName"] != "", options["awsRoleArn"] != ""
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if options[name] == "" { // such as an unset variable, which must not select the default identity
			return fmt.Errorf("has an empty value for the option %s", name)
		}
		switch name {
		case "awsProfileName", "awsRoleArn":
			if hasProfile && hasRole {
				return errors.New("has both awsProfileName and awsRoleArn: keep one; AWS_PROFILE selects the profile that assumes a role")
			}
		case "awsRoleSessionName", "awsRoleExternalId", "awsStsRegion":
			if !hasRole {
				return fmt.Errorf("has the option %s, which needs awsRoleArn", name)
			}
		case "awsDebugCreds", "awsShouldUseFips", "awsAddDefaultProviders":
			if options[name] != "false" {
				return fmt.Errorf("has the option %s, which kserver supports only with the value false", name)
			}
		default:
			return fmt.Errorf("has the option %s, which kserver does not support for %s", name, iamMechanism)
		}
	}
	if options["awsAddDefaultProviders"] != "" && !hasProfile && !hasRole {
		return errors.New("has the option awsAddDefaultProviders, which needs awsProfileName or awsRoleArn")
	}
	return nil
}

// iamClient signs each login with the current credentials, for the broker's host.
type iamClient struct {
	keys      *awssdk.CredentialsCache
	badBundle error // why AWS_CA_BUNDLE is not used, or nil
}

func newIAMClient(options map[string]string) *iamClient {
	profile := awsidentity.ReadProfile(options["awsProfileName"])
	c := &iamClient{badBundle: profile.TrustBundle(new(http.Transport)), keys: profile.Credentials(true)}
	if options["awsProfileName"] != "" {
		c.keys = profile.OwnCredentials()
	}
	if arn := options["awsRoleArn"]; arn != "" {
		c.keys = profile.Assume(awsidentity.Role{
			ARN: arn, SessionName: options["awsRoleSessionName"], ExternalID: options["awsRoleExternalId"],
			STSRegion: options["awsStsRegion"],
		})
	}
	return c
}

func (*iamClient) Name() string { return iamMechanism }

func (c *iamClient) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	keys, err := c.keys.Retrieve(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("IAM login: %w", errors.Join(err, c.badBundle))
	}
	auth := aws.Auth{
		AccessKey: keys.AccessKeyID, SecretKey: keys.SecretAccessKey, SessionToken: keys.SessionToken,
		UserAgent: "kserver/" + version.Number,
	}
	session, message, err := auth.AsManagedStreamingIAMMechanism().Authenticate(ctx, address)
	if err != nil {
		return nil, nil, fmt.Errorf("IAM login: %w: set AWS_REGION", err)
	}
	return session, message, nil
}
