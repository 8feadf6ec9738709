// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"cmp"
	"context"
	"net/url"

	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/clip"
)

// Claim is what a caller says about its user.
type Claim struct {
	User, Address string
	Login         bool // the caller has authenticated the user; only its own node believes that
}

type claimKey struct{}

// WithClaim attributes the requests that are made with the returned context.
func WithClaim(ctx context.Context, c Claim) context.Context {
	return context.WithValue(ctx, claimKey{}, c)
}

// ClaimOf returns the claim of ctx, or else that of the node. t may be nil.
func (t *Trail) ClaimOf(ctx context.Context) Claim {
	c, ok := ctx.Value(claimKey{}).(Claim)
	if !ok && t != nil {
		c.User = t.User
	}
	return c
}

// claimPrefix is not a valid name for banyan.Carry.
const claimPrefix = "_user="

// Encode returns the claim as the carried values of a call.
func (c Claim) Encode() carry.Set {
	if c == (Claim{}) {
		return ""
	}
	text := claimPrefix + url.QueryEscape(clip.Text(c.User, maxText)) + "&_address=" + url.QueryEscape(clip.Text(c.Address, maxText))
	if c.Login {
		text += "&_login=1"
	}
	return carry.Set(text)
}

// DecodeClaim is the reverse of Encode. It ignores what is malformed.
func DecodeClaim(s carry.Set) Claim {
	v, _ := url.ParseQuery(string(s[:min(len(s), carry.MaxSize)]))
	return Claim{v.Get("_user"), v.Get("_address"), v.Has("_login")}
}

// Connection is implemented by the connections of package dist.
type Connection interface {
	// Identity returns the peer's address, and the subject of its certificate if that was verified.
	Identity() (address, subject string)
}

// Actor is who made a request. db.AuditRecord documents the fields.
type Actor struct{ User, Proof, Claimed, Peer, Address string }

// Local returns the actor of a request that a node makes to itself.
func (c Claim) Local(node string) Actor {
	switch {
	case c.Login:
		return Actor{User: c.User, Proof: "login", Address: c.Address}
	case c != Claim{}:
		return Actor{User: c.User, Proof: "claimed", Address: c.Address}
	}
	return Actor{User: node, Proof: "local"}
}

// Remote returns the actor of a request from another node. conn may be nil.
func (c Claim) Remote(peer string, conn Connection) Actor {
	a := Actor{User: cmp.Or(c.User, peer), Proof: "claimed", Peer: peer}
	if conn == nil {
		return a
	}
	var subject string
	a.Address, subject = conn.Identity()
	if subject != "" {
		a.User, a.Proof, a.Claimed = subject, "certificate", c.User
	}
	return a
}
