// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/banyan-go/banyan/contrib/s3/internal/s3test"
)

const profileKeys = "aws_access_key_id = profile\naws_secret_access_key = hunter2\n"

// withProfiles writes the shared files, and returns their directory. The process has a container role on a local
// server, with the access key "machine".
func withProfiles(t *testing.T, config, keys string) string {
	role := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"AccessKeyId": "machine", "SecretAccessKey": "hunter2"}`)
	}))
	t.Cleanup(role.Close)
	home := t.TempDir()
	dir := filepath.Join(home, ".aws")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"config": config, "credentials": keys} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, value := range map[string]string{"HOME": home, "USERPROFILE": home, "AWS_CONTAINER_CREDENTIALS_FULL_URI": role.URL,
		"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_CONFIG_FILE": "", "AWS_SHARED_CREDENTIALS_FILE": ""} {
		t.Setenv(name, value)
	}
	return dir
}

func TestProfileNeverFallsBack(t *testing.T) {
	const role = "role_arn = arn:aws:iam::1:role/backup\n"
	for name, c := range map[string]struct{ variable, config, keys, identity, failure string }{
		"none":           {identity: "machine"},
		"only a region":  {config: "[default]\nregion = x\ns3 =\n  addressing_style = path\n", identity: "machine"},
		"other profile":  {config: "[profile b]\n" + role, identity: "machine"},
		"keys":           {keys: "[default]\n" + profileKeys, identity: "profile"},
		"named":          {variable: "AWS_PROFILE", config: "[default]\n" + role, keys: "[b]\n" + profileKeys, identity: "profile"},
		"older variable": {variable: "AWS_DEFAULT_PROFILE", config: "[profile b]\n" + profileKeys, identity: "profile"},
		"missing":        {variable: "AWS_PROFILE", failure: `"b" does not exist`},
		"role":           {config: "[default]\ncredential_source = EcsContainer\n" + role, failure: "role_arn is not"},
		"role with keys": {config: "[default]\n" + role, keys: "[default]\n" + profileKeys, failure: "role_arn is not"},
		"named role":     {variable: "AWS_PROFILE", config: "[profile  b]\n" + role, keys: "[b]\n" + profileKeys, failure: "role_arn is not"},
		"Windows editor": {config: "\ufeff[profile default]\r\nROLE_ARN=x\r\n", failure: "role_arn is not"},
		"console login":  {config: "[default]\nlogin_session = x\n", failure: "login_session is not"},
		"no SSO login":   {config: "[default]\nsso_session = s\nsso_account_id = 1\nsso_role_name = r\n", failure: "aws sso login"},
		"failed process": {config: "[default]\ncredential_process = /no/such/program x\n", failure: "/no/such/program"},
		"half a key":     {keys: "[default]\naws_secret_access_key = hunter2\n", failure: "must both be set"},
		"invalid file":   {keys: "[default]\naws_secret_access_key hunter2\n", failure: "not a valid INI file"},
	} {
		t.Run(name, func(t *testing.T) {
			withProfiles(t, c.config, c.keys)
			if c.variable != "" {
				t.Setenv(c.variable, "b ")
			}
			v, err := new(chain).Retrieve()
			if v.AccessKeyID != c.identity {
				t.Errorf("got the identity %q and %v, want %q", v.AccessKeyID, err, c.identity)
			}
			if c.failure != "" {
				wantError(t, err, c.failure)
			}
		})
	}
}

func TestRemovedProfileDoesNotChangeIdentity(t *testing.T) {
	dir := withProfiles(t, "", "[default]\n"+profileKeys)
	var c chain
	if _, err := c.Retrieve(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	_, err := c.Retrieve()
	wantError(t, err, `"default" does not exist`)
}

func TestWebIdentityOverridesUnsupportedDefaultProfile(t *testing.T) {
	withProfiles(t, "[default]\nrole_arn = x\n", "")
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", "token")
	p, _, err := new(chain).provider() // it is not used, because it would call Amazon
	if _, ok := p.(*credentials.IAM); !ok {
		t.Errorf("got %T, %v", p, err)
	}
}

func TestUnsupportedProfileSendsNoRequest(t *testing.T) {
	b := s3test.New(t, func(_ http.ResponseWriter, r *http.Request, _ http.Handler) { t.Errorf("got %s", r.URL) })
	withProfiles(t, "[default]\nrole_arn = x\n", "")
	_, err := open(t, b.URL("")).List(t.Context(), "")
	wantError(t, err, `AWS profile "default": role_arn is not supported`)
}
