// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/banyan-go/banyan/contrib/s3/internal/s3test"
)

const profileKeys = "aws_access_key_id = profile\naws_secret_access_key = hunter2\n"

// withProfiles writes the shared files, and returns their directory. The process has a container role on a local
// server, with the access key "machine". That server also stands for STS, and gives a role the access key "role".
func withProfiles(t *testing.T, config, keys string) string {
	role := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if action := r.FormValue("Action"); action != "" {
			fmt.Fprintf(w, "<%sResponse><%[1]sResult><Credentials><AccessKeyId>role</AccessKeyId>"+
				"<SecretAccessKey>hunter2</SecretAccessKey><SessionToken>t</SessionToken>"+
				"<Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></%[1]sResult></%[1]sResponse>", action)
			return
		}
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
		"AWS_ENDPOINT_URL_STS": role.URL,
		"AWS_ACCESS_KEY_ID":    "", "AWS_SECRET_ACCESS_KEY": "", "AWS_CONFIG_FILE": "", "AWS_SHARED_CREDENTIALS_FILE": ""} {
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
		"role":           {config: "[default]\nsource_profile = b\n" + role, keys: "[b]\n" + profileKeys, identity: "role"},
		"role with keys": {config: "[default]\n" + role, keys: "[default]\n" + profileKeys, identity: "role"},
		"named role":     {variable: "AWS_PROFILE", config: "[profile  b]\n" + role, keys: "[b]\n" + profileKeys, identity: "role"},
		"no credentials": {variable: "AWS_PROFILE", config: "[profile b]\nregion = x\n", failure: "has no credentials"},
		"CRLF":           {keys: strings.ReplaceAll("\n[default]\n"+profileKeys, "\n", "\r\n"), identity: "profile"},
		"CR":             {keys: strings.ReplaceAll("[default]\n"+profileKeys, "\n", "\r"), failure: "line endings"},
		"BOM":            {keys: "\ufeff[default]\n" + profileKeys, failure: "byte order mark"},
		"UTF-16":         {config: "\xff\xfe[\x00", failure: "byte order mark"},
		"console login":  {config: "[default]\nlogin_session = x\n", failure: "login"},
		"process output": {config: "[default]\ncredential_process = echo hunter2\n", failure: "parse failed"},
		"no SSO login":   {config: "[default]\nsso_session = s\nsso_account_id = 1\nsso_role_name = r\n", failure: "SSO session"},
		"failed process": {config: "[default]\ncredential_process = /no/such/program x\n", failure: "credential_process"},
		"half a key":     {keys: "[default]\naws_secret_access_key = hunter2\n", failure: "partial credentials"},
		"invalid file":   {keys: "[default]\naws_access_key_id = a\naws_secret_access_key hunter2\n", failure: "partial credentials"},
	} {
		t.Run(name, func(t *testing.T) {
			withProfiles(t, c.config, c.keys)
			if c.variable != "" {
				t.Setenv(c.variable, "b ")
			}
			v, err := new(identity).Retrieve(t.Context())
			if v.AccessKeyID != c.identity {
				t.Errorf("got the identity %q and %v, want %q", v.AccessKeyID, err, c.identity)
			}
			if c.failure != "" {
				wantError(t, err, c.failure)
			}
		})
	}
}

func wantIdentity(t *testing.T, want string) {
	t.Helper()
	if v, err := new(identity).Retrieve(t.Context()); v.AccessKeyID != want || err == nil && !v.CanExpire {
		t.Errorf("got the identity %q and %v, want %q until it is read again", v.AccessKeyID, err, want)
	}
}

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestOrderOfCredentials(t *testing.T) {
	dir := withProfiles(t, "", "")
	wantIdentity(t, "machine")
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", writeFile(t, filepath.Join(dir, "token"), "token"))
	t.Setenv("AWS_ROLE_ARN", "arn:aws:iam::1:role/backup")
	wantIdentity(t, "role")
	writeFile(t, filepath.Join(dir, "config"), "[default]\nrole_arn = x\n")
	wantIdentity(t, "role")
	writeFile(t, filepath.Join(dir, "config"), "[default]\n"+profileKeys)
	wantIdentity(t, "profile")
	t.Setenv("AWS_ACCESS_KEY_ID", "variable\r")
	wantIdentity(t, "") // half a key
	t.Setenv("AWS_SECRET_ACCESS_KEY", "hunter2\r")
	wantIdentity(t, "variable")
}

func TestCredentialProcessNeedsNoShell(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the process is a shell script")
	}
	script := writeFile(t, filepath.Join(t.TempDir(), "keys"), `#!/bin/sh
echo '{"Version": 1, "AccessKeyId": "'$1'", "SecretAccessKey": "hunter2"}'`)
	withProfiles(t, "[default]\ncredential_process = "+script+" process\n", "")
	wantIdentity(t, "process")
	t.Setenv("PATH", t.TempDir())
	wantIdentity(t, "process")
}

func TestInstanceMetadata(t *testing.T) {
	metadata := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "60")
		if strings.HasSuffix(r.URL.Path, "/backups") {
			io.WriteString(w, `{"Code": "Success", "AccessKeyId": "instance", "SecretAccessKey": "hunter2"}`)
		} else {
			io.WriteString(w, "backups")
		}
	}))
	defer metadata.Close()
	withProfiles(t, "", "")
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", "")
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", metadata.URL)
	for disabled, want := range map[string]string{"false": "instance", "true": "", "true\r": ""} {
		t.Setenv("AWS_EC2_METADATA_DISABLED", disabled)
		wantIdentity(t, want)
	}
}

func TestNoRequestWithoutCredentials(t *testing.T) {
	b := s3test.New(t, func(_ http.ResponseWriter, r *http.Request, _ http.Handler) { t.Errorf("got %s", r.URL) })
	withProfiles(t, "", "")
	t.Setenv("AWS_PROFILE", "gone")
	_, err := open(t, b.URL("")).List(t.Context(), "")
	wantError(t, err, `AWS profile "gone" does not exist`)
}

func TestRewrittenProfileDoesNotChangeIdentity(t *testing.T) {
	file := filepath.Join(withProfiles(t, "", ""), "credentials")
	cache := open(t, s3test.New(t, nil).URL("")).(*store).base.Options().Credentials.(*aws.CredentialsCache)
	for _, step := range []struct{ keys, identity string }{
		{"", "machine"},
		{"[default]\n" + profileKeys, "profile"},
		{"", ""},
		{"[default]\n", ""},
		{"[default]\n" + profileKeys, "profile"},
	} {
		writeFile(t, file, step.keys)
		cache.Invalidate()
		if v, err := cache.Retrieve(t.Context()); v.AccessKeyID != step.identity {
			t.Errorf("%q: got the identity %q and %v, want %q", step.keys, v.AccessKeyID, err, step.identity)
		}
	}
}
