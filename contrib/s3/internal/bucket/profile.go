// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/ini.v1"
)

var (
	// supportedSettings select an identity that credentials.FileAWSCredentials obtains, or reports an error for.
	supportedSettings = []string{"aws_access_key_id", "aws_secret_access_key", "credential_process",
		"sso_session", "sso_start_url", "sso_account_id", "sso_role_name"}
	// unsupportedSettings select an identity, and credentials.FileAWSCredentials ignores them.
	unsupportedSettings = []string{"role_arn", "source_profile", "credential_source", "web_identity_token_file", "login_session"}
)

// checkProfile reports whether a profile has credentials. It fails if the profile selects an identity that the client
// cannot obtain, or may do so.
func checkProfile(name string) (usable bool, _ error) {
	config, err := readSettings("AWS_CONFIG_FILE", "config", name)
	if err != nil {
		return false, err
	}
	keys, err := readSettings("AWS_SHARED_CREDENTIALS_FILE", "credentials", name)
	if err != nil {
		return false, err
	}
	settings := slices.Concat(config, keys)
	has := func(setting string) bool { return slices.Contains(settings, setting) }
	// Alongside role_arn, keys serve only to assume the role. Otherwise they take precedence.
	if slices.ContainsFunc(supportedSettings, has) && !has("role_arn") {
		return true, nil
	}
	if i := slices.IndexFunc(unsupportedSettings, has); i >= 0 {
		return false, fmt.Errorf("%s is not supported: use a profile with access keys or credential_process, "+
			"or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", unsupportedSettings[i])
	}
	return false, nil
}

// readSettings returns the names of a profile's settings in one of the shared files, which need not exist.
func readSettings(variable, base, profile string) (names []string, _ error) {
	path := os.Getenv(variable) // not trimmed, because the client must read the same file
	if path == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return nil, nil
		}
		path = filepath.Join(home, ".aws", base)
		if _, err := os.Stat(path); err != nil {
			return nil, nil // in a container, HOME is often another user's
		}
	}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	file, err := ini.Load(data)
	if err != nil { // it quotes the line, which may have a secret
		return nil, fmt.Errorf("%s is not a valid INI file", path)
	}
	for _, section := range file.Sections() {
		title := strings.Join(strings.Fields(section.Name()), " ")
		if title != profile && title != "profile "+profile {
			continue
		}
		// Each file has its own spelling of a title, and the AWS tools ignore the other.
		if prefixed := title != profile; prefixed != (base == "config") && title != "default" {
			continue
		}
		for _, key := range section.Keys() {
			if key.Value() != "" {
				names = append(names, strings.ToLower(key.Name()))
			}
		}
	}
	return names, nil
}
