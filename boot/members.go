// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"github.com/banyan-go/banyan/internal/listen"
)

// memberFile returns the file in which a node saves the other members, so that it can tell a restart from a first
// start. It returns "" without a writable cache directory, and for a node on loopback: nothing can cut that off from
// the nodes in its meeting place.
func memberFile(cluster, node string) string {
	cache, err := os.UserCacheDir()
	if err != nil || listen.Host(node) != listen.AllInterfaces {
		return ""
	}
	dir := filepath.Join(cache, "banyan", "members", fmt.Sprintf("%x", cluster))
	if os.MkdirAll(dir, 0o700) != nil {
		return ""
	}
	return filepath.Join(dir, url.QueryEscape(node))
}
