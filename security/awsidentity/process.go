package awsidentity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"unicode"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
)

// runProcess runs a credential_process as AWS's command line does, without a shell. The SDK needs sh, which the container image
// lacks. It also breaks a line that begins and ends with a quote, and gives the process the input of kserver produce.
func runProcess(ctx context.Context, line string) (aws.Credentials, error) {
	args, err := splitCommand(line)
	if err != nil {
		return aws.Credentials{}, err
	}
	out, err := exec.CommandContext(ctx, args[0], args[1:]...).Output()
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("credential_process has failed: %w", err)
	}
	var r processcreds.CredentialProcessResponse
	err = json.Unmarshal(out, &r)
	if err != nil || r.AccessKeyID == "" || r.SecretAccessKey == "" {
		return aws.Credentials{}, errors.New("credential_process has printed no keys in AWS's JSON format")
	}
	expires := aws.ToTime(r.Expiration)
	return aws.Credentials{
		AccessKeyID: r.AccessKeyID, SecretAccessKey: r.SecretAccessKey, SessionToken: r.SessionToken,
		CanExpire: !expires.IsZero(), Expires: expires, Source: processcreds.ProviderName,
	}, nil
}

// splitCommand splits a line at the spaces that are neither quoted nor escaped.
func splitCommand(line string) (args []string, _ error) {
	if _, err := exec.LookPath(line); err == nil { // the file's parser has removed the quotes around a lone path
		return []string{line}, nil
	}
	var word strings.Builder
	var quote rune // the open one, or 0
	var inWord, escaped bool
	for _, c := range line + " " {
		switch {
		case escaped:
			word.WriteRune(c)
			escaped = false
		case c == '\\' && quote != '\'':
			escaped, inWord = true, true
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			quote, inWord = c, true
		case quote != 0 || !unicode.IsSpace(c):
			word.WriteRune(c)
			inWord = true
		case inWord:
			args, inWord = append(args, word.String()), false
			word.Reset()
		}
	}
	if inWord || len(args) == 0 {
		return nil, errors.New("credential_process is empty, or has an open quote")
	}
	return args, nil
}
