// SPDX-License-Identifier: Apache-2.0

package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// blankFlags take a key, a text or a list of nodes, which may begin or end with white space.
var blankFlags = []string{"action", "before", "error", "from", "name", "node", "object", "prefix", "user"}

// refuseBlanks fails for white space around the value of any other flag. As a filter, it would silently match nothing.
func refuseBlanks(c *cobra.Command, _ []string) error {
	for _, f := range visited(c.Flags().Visit) {
		if value := f.Value.String(); value != strings.TrimSpace(value) && !slices.Contains(blankFlags, f.Name) {
			return usage("invalid --%s %q: remove the white space around the value", f.Name, value)
		}
	}
	return nil
}

// visited collects what a function visits.
func visited[F any](visit func(func(F))) (list []F) {
	visit(func(f F) { list = append(list, f) })
	return list
}

// refuseCR fails for the CR that a script or a list with Windows line endings leaves at the end of an argument.
func refuseCR(args []string) error {
	for _, arg := range args {
		if arg == "--" {
			break
		}
		if strings.HasSuffix(arg, "\r") {
			return usage(`the argument %q ends in a carriage return: save the script or list with LF line endings, `+
				`or put "--" before a key that has one`, arg)
		}
	}
	return nil
}
