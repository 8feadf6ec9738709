// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

var errNoCredentials = errors.New("no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or attach a role")

// chain finds credentials as the AWS tools do. Unlike credentials.Chain, it reports why it found none, instead of
// sending anonymous requests. The client serializes its calls.
type chain struct{ current credentials.Provider }

func (c *chain) IsExpired() bool { return c.current == nil || c.current.IsExpired() }

func (c *chain) Retrieve() (credentials.Value, error) { return c.RetrieveWithCredContext(nil) }

func (c *chain) RetrieveWithCredContext(cc *credentials.CredContext) (v credentials.Value, err error) {
	c.current = nil
	for _, p := range providers() {
		if v, err = p.RetrieveWithCredContext(cc); err == nil && v.AccessKeyID != "" && v.SecretAccessKey != "" {
			c.current = p
			return v, nil
		}
	}
	if err != nil {
		return v, fmt.Errorf("%w: %w", errNoCredentials, err)
	}
	return v, errNoCredentials
}

// providers returns the sources to try. One that was chosen explicitly never falls back to another identity.
func providers() []credentials.Provider {
	if id, secret := env("AWS_ACCESS_KEY_ID"), env("AWS_SECRET_ACCESS_KEY"); id+secret != "" {
		return []credentials.Provider{&credentials.Static{Value: credentials.Value{AccessKeyID: id, SecretAccessKey: secret,
			SessionToken: env("AWS_SESSION_TOKEN"), SignerType: credentials.SignatureV4}}}
	}
	list := []credentials.Provider{&credentials.FileAWSCredentials{}}
	// With one of these, IAM does not use the instance metadata.
	role := env("AWS_WEB_IDENTITY_TOKEN_FILE") + env("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") +
		env("AWS_CONTAINER_CREDENTIALS_FULL_URI")
	if env("AWS_PROFILE") == "" && (role != "" || !strings.EqualFold(env("AWS_EC2_METADATA_DISABLED"), "true")) {
		list = append(list, &credentials.IAM{Client: &http.Client{Timeout: 5 * time.Second}})
	}
	return list
}
