// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

const credentialsRemedy = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or attach a role"

var errNoCredentials = errors.New("no credentials")

// chain selects one source of credentials, and reports its failure. credentials.Chain would continue with another
// identity, or send anonymous requests. The client serializes its calls.
type chain struct {
	current credentials.Provider
	// usedProfile keeps a file that is being replaced, or has been removed, from changing the identity.
	usedProfile bool
}

func (c *chain) IsExpired() bool { return c.current == nil || c.current.IsExpired() }

func (c *chain) Retrieve() (credentials.Value, error) { return c.RetrieveWithCredContext(nil) }

func (c *chain) RetrieveWithCredContext(cc *credentials.CredContext) (v credentials.Value, _ error) {
	c.current = nil
	p, source, err := c.provider()
	if err != nil {
		return v, err
	}
	v, err = retrieve(p, cc)
	if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
		err = errors.New("the access key or its secret is missing")
	}
	if err != nil {
		return credentials.Value{}, fmt.Errorf("%w: %s: %w", errNoCredentials, source, err)
	}
	c.current = p
	return v, nil
}

// retrieveTime bounds a credential_process, which the client library runs without a timeout.
const retrieveTime = time.Minute

// retrieve abandons a provider that hangs. Its goroutine ends with the process that it waits for.
func retrieve(p credentials.Provider, cc *credentials.CredContext) (credentials.Value, error) {
	type result struct {
		value credentials.Value
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := p.RetrieveWithCredContext(cc)
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-time.After(retrieveTime):
		return credentials.Value{}, fmt.Errorf("no answer after %v", retrieveTime)
	}
}

// provider returns the source that the environment selects, and the text that introduces its errors.
func (c *chain) provider() (_ credentials.Provider, source string, _ error) {
	if id, secret := env("AWS_ACCESS_KEY_ID"), env("AWS_SECRET_ACCESS_KEY"); id+secret != "" {
		return &credentials.Static{Value: credentials.Value{AccessKeyID: id, SecretAccessKey: secret,
			SessionToken: env("AWS_SESSION_TOKEN"), SignerType: credentials.SignatureV4}}, "the environment", nil
	}
	named := cmp.Or(env("AWS_PROFILE"), env("AWS_DEFAULT_PROFILE"))
	name := cmp.Or(named, "default")
	source = fmt.Sprintf("AWS profile %q", name)
	usable, err := checkProfile(name)
	webIdentity, required := env("AWS_WEB_IDENTITY_TOKEN_FILE"), named != "" || c.usedProfile
	switch {
	case usable:
		c.usedProfile = true
		return &credentials.FileAWSCredentials{Profile: name}, source, nil
	case webIdentity != "" && !required: // the AWS tools would not consult the default profile either
	case err != nil:
		return nil, "", fmt.Errorf("%w: %s: %w", errNoCredentials, source, err)
	case required:
		return nil, "", fmt.Errorf("%w: %s does not exist, or has no credentials", errNoCredentials, source)
	}
	// With one of these, IAM does not use the instance metadata.
	role := webIdentity + env("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") + env("AWS_CONTAINER_CREDENTIALS_FULL_URI")
	if role == "" && strings.EqualFold(env("AWS_EC2_METADATA_DISABLED"), "true") {
		return nil, "", fmt.Errorf("%w: %s", errNoCredentials, credentialsRemedy)
	}
	return &credentials.IAM{Client: &http.Client{Timeout: 5 * time.Second}}, credentialsRemedy, nil
}
