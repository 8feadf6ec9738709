// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"

	"github.com/banyan-go/banyan/internal/textfile"
)

// rereadKeys is how long keys without an expiry are cached. Other programs rotate them in the credentials file.
const rereadKeys = time.Minute

// identity provides the credentials of a store.
type identity struct {
	// usedProfile keeps a file that is being rewritten, or has been removed, from selecting the machine's identity.
	usedProfile atomic.Bool
}

// Retrieve runs with the first request and not in Open, so that a service starts without credentials.
func (i *identity) Retrieve(ctx context.Context) (v aws.Credentials, _ error) {
	provider, err := i.provider(ctx)
	if err == nil {
		v, err = provider.Retrieve(ctx)
	}
	if err != nil {
		cause, _, _ := strings.Cut(err.Error(), " of process output: ") // the SDK quotes the secrets after this
		return v, fmt.Errorf("no credentials: %s (set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, "+
			"select an AWS_PROFILE, or attach a role)", cause)
	}
	if !v.CanExpire {
		v.CanExpire, v.Expires = true, time.Now().Add(rereadKeys)
	}
	return v, nil
}

// provider returns the SDK's provider. The SDK alone would pass over half a key, or a profile without
// credentials, and continue with the identity of the machine.
func (i *identity) provider(ctx context.Context) (aws.CredentialsProvider, error) {
	if id, secret := env("AWS_ACCESS_KEY_ID"), env("AWS_SECRET_ACCESS_KEY"); id+secret != "" {
		return credentials.NewStaticCredentialsProvider(id, secret, env("AWS_SESSION_TOKEN")), nil
	}
	named := cmp.Or(env("AWS_PROFILE"), env("AWS_DEFAULT_PROFILE"))
	config := []string{cmp.Or(env("AWS_CONFIG_FILE"), awsconfig.DefaultSharedConfigFilename())}
	keys := []string{cmp.Or(env("AWS_SHARED_CREDENTIALS_FILE"), awsconfig.DefaultSharedCredentialsFilename())}
	if err := errors.Join(checkEncoding(config[0]), checkEncoding(keys[0])); err != nil {
		return nil, err
	}
	profile, err := awsconfig.LoadSharedConfigProfile(ctx, cmp.Or(named, "default"),
		func(o *awsconfig.LoadSharedConfigOptions) { o.ConfigFiles, o.CredentialsFiles = config, keys })
	missing := errors.As(err, new(awsconfig.SharedConfigProfileNotExistError))
	hasLogin := profile.Credentials.HasKeys() || profile.SSOAccountID != ""
	switch {
	case err != nil && !missing:
		return nil, err
	case profile.RoleARN != "" || profile.LoginSession != "":
		// Unless the profile is named, the SDK prefers AWS_WEB_IDENTITY_TOKEN_FILE.
		i.usedProfile.Store(env("AWS_WEB_IDENTITY_TOKEN_FILE") == "")
	case !hasLogin && profile.CredentialProcess != "" && !hasShell():
		i.usedProfile.Store(true)
		return withoutShell(strings.Fields(profile.CredentialProcess)), nil
	case hasLogin || profile.CredentialProcess != "":
		i.usedProfile.Store(true)
		named = profile.Profile
	case named != "" || i.usedProfile.Load():
		return nil, fmt.Errorf("AWS profile %q does not exist, or has no credentials", cmp.Or(named, "default"))
	}
	metadata := imds.ClientDefaultEnableState
	if strings.EqualFold(env("AWS_EC2_METADATA_DISABLED"), "true") {
		metadata = imds.ClientDisabled
	}
	c, err := awsconfig.LoadDefaultConfig(ctx, awsconfig.WithSharedConfigProfile(named),
		awsconfig.WithSharedConfigFiles(config), awsconfig.WithSharedCredentialsFiles(keys),
		awsconfig.WithRegion(regionFromEnv()), awsconfig.WithDefaultRegion(defaultRegion),
		awsconfig.WithEC2IMDSClientEnableState(metadata))
	return c.Credentials, err
}

// checkEncoding refuses a shared file in which the SDK would silently skip a section.
func checkEncoding(file string) error {
	raw, _ := os.ReadFile(file) // it need not exist, and in a container HOME is often another user's
	text, err := textfile.Decode(raw)
	switch {
	case err != nil || text != string(raw):
		return fmt.Errorf("%s: save the file as UTF-8 without a byte order mark", file)
	case strings.Contains(text, "\r") && !strings.Contains(text, "\n"):
		return fmt.Errorf("%s: save the file with LF or CRLF line endings", file)
	}
	return nil
}

// hasShell reports whether the SDK can run a credential_process. The image of a generated service has no shell.
func hasShell() bool {
	_, err := exec.LookPath("sh")
	return err == nil || runtime.GOOS == "windows"
}

func withoutShell(command []string) aws.CredentialsProvider {
	return processcreds.NewProviderCommand(processcreds.NewCommandBuilderFunc(func(ctx context.Context) (*exec.Cmd, error) {
		return exec.CommandContext(ctx, command[0], command[1:]...), nil
	}))
}
