// SPDX-License-Identifier: Apache-2.0

package protocol

import (
	"strings"

	"github.com/banyan-go/banyan/internal/term"
)

// IsGuest reports whether a node belongs to a tool, which connects briefly and does not join the cluster.
func IsGuest(node term.Atom) bool { return strings.HasPrefix(string(node), "banyan_") }
