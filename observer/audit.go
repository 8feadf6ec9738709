// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"net"
	"net/http"

	"github.com/banyan-go/banyan/internal/audit"
)

// attribute returns r with a context whose requests the audit trail attributes to the visitor.
func (o *Observer) attribute(r *http.Request, v visitor) *http.Request {
	claim := audit.Claim{User: v.name, Address: r.RemoteAddr, Login: o.opts.Authenticate != nil || len(o.opts.Users) > 0}
	if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil {
		claim.Address = host
	}
	return r.WithContext(audit.WithClaim(r.Context(), claim))
}

// audience names who may share a cached page with v. Pages with stored data are loaded for each user, so that the
// audit trail has each of them.
func (p page) audience(v visitor) string {
	if v.role >= Inspector && (p.needs >= Inspector || p.path == "process" || p.path == jobsPath) {
		return v.role.String() + " " + v.name
	}
	return v.role.String()
}
