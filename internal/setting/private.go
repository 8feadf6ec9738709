// SPDX-License-Identifier: Apache-2.0

package setting

import (
	"fmt"
	"io/fs"
	"os"
	"runtime"
)

// Private reports whether only the owner has access to a file. With group, its group may also read it.
func Private(mode fs.FileMode, group bool) bool {
	return runtime.GOOS == "windows" || mode&0o037 == 0 && (group || mode&0o040 == 0)
}

// CheckPrivate fails for a credential file that is not Private. The caller names the file.
func CheckPrivate(path string, group bool) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case !Private(info.Mode(), true):
		return fmt.Errorf("the file can be read or written by others (mode %04o): chmod 400 it%s, and replace the secrets in it",
			info.Mode().Perm(), ModeOnKubernetes)
	case !Private(info.Mode(), group):
		return fmt.Errorf("the file can be read by its group (mode %04o): "+
			"chmod 400 it, or set -cookie-group (BANYAN_COOKIE_GROUP, dist.Config.CookieGroup)", info.Mode().Perm())
	}
	return nil
}

// ModeOnKubernetes follows the advice to run chmod, which a pod cannot do for the file of a secret.
const ModeOnKubernetes = " (on Kubernetes, give the secret's volume defaultMode: 0440, and set BANYAN_COOKIE_GROUP=true)"
