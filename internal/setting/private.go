// SPDX-License-Identifier: Apache-2.0

package setting

import (
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"runtime"
)

// Private reports whether only the owner has access to a file. With group, its group may also read it.
func Private(mode fs.FileMode, group bool) bool {
	return runtime.GOOS == "windows" || mode&0o037 == 0 && (group || mode&0o040 == 0)
}

// WarnIfExposed logs a credential file that is not Private. That is not an error, because earlier releases start with
// such a file.
func WarnIfExposed(log *slog.Logger, path string, group bool) {
	info, err := os.Stat(path)
	if err != nil || Private(info.Mode(), group) { // the reader of the file reports the error
		return
	}
	remedy := "chmod 400 it" + ModeOnKubernetes + ", and replace the secrets in it"
	if Private(info.Mode(), true) {
		remedy = "chmod 400 it, or set -cookie-group (dist.Config.CookieGroup)"
	}
	log.Warn("credential file is accessible to other users",
		"file", path, "mode", fmt.Sprintf("%04o", info.Mode().Perm()), "remedy", remedy)
}

// ModeOnKubernetes follows the advice to run chmod, which a pod cannot do for the file of a secret.
const ModeOnKubernetes = " (on Kubernetes, give the secret's volume defaultMode: 0440, and set BANYAN_COOKIE_GROUP=true)"
