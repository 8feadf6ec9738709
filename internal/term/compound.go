// SPDX-License-Identifier: Apache-2.0

package term

import "strings"

// Tuple is an Erlang tuple of any size. It is here, and not in etf, for those who read plain messages of Erlang processes and
// may not import the wire.
type Tuple []any

// Gateway is the name of the process through which Erlang calls entities.
const Gateway Atom = "banyan_gateway"

// Leases is the name of the process that receives the messages of a database about leases.
const Leases Atom = "banyan_db_lease"

// OfRuntime reports whether the reason in a reply {error, Reason} names an error of Banyan's runtime, not of a handler.
func OfRuntime(reason any) bool { //lint:any a term
	if t, ok := reason.(Tuple); ok && len(t) > 0 {
		reason = t[0]
	}
	a, _ := reason.(Atom)
	return strings.HasPrefix(string(a), "banyan.")
}
