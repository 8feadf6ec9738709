// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"fmt"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist/internal/cookiefile"
	"github.com/banyan-go/banyan/internal/listen"
)

// checkExposure refuses a short cookie that is all that protects a public address. Elsewhere a short cookie is only
// warned of: Erlang clusters often have one, and the node cannot see the firewall or the private network around it.
func (c *Config) checkExposure(node banyan.Atom, cookie, other string) error {
	_, host, _ := strings.Cut(string(node), "@")
	if c.NoListen || c.TLS != nil || !listen.Public(c.Listen, host) {
		return nil
	}
	// A long other cookie is the first round of a rotation, which must be able to start.
	if max(len(cookie), len(other)) >= cookiefile.MinLength {
		return nil
	}
	return fmt.Errorf("dist: %s listens on a public address without TLS, and its cookie has only %d characters, so "+
		"anyone who guesses it controls the node: change it to 20 random letters (with OtherCookie or -other-cookie-file "+
		"in a running cluster), or use TLS or a private address", node, len(cookie))
}
