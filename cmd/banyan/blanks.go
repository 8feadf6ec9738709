// SPDX-License-Identifier: Apache-2.0

package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/setting"
)

// verbatimFlags select by key or text. Without its blanks, a value could select more than the user has asked for.
var verbatimFlags = []string{"action", "before", "error", "from", "name", "object", "prefix", "user"}

// ignoreBlanks makes the flags of a command and its subcommands ignore white space around their values.
func ignoreBlanks(root *cobra.Command) {
	trimFlags(root)
	printUsage := root.UsageFunc()
	root.SetUsageFunc(func(c *cobra.Command) error {
		for _, f := range visited(c.Flags().VisitAll) {
			if v, ok := f.Value.(trimmedValue); ok {
				f.Value = v.flagValue // cobra hides a zero default only for its own types
			}
		}
		return printUsage(c)
	})
}

func trimFlags(c *cobra.Command) {
	for _, f := range append(visited(c.Flags().VisitAll), visited(c.PersistentFlags().VisitAll)...) {
		if !slices.Contains(verbatimFlags, f.Name) {
			f.Value = trimmedValue{f.Value}
		}
	}
	for _, sub := range c.Commands() {
		trimFlags(sub)
	}
}

// visited collects what a function visits.
func visited[F any](visit func(func(F))) (list []F) {
	visit(func(f F) { list = append(list, f) })
	return list
}

// flagValue is the interface of cobra's flags.
type flagValue interface {
	String() string
	Set(string) error
	Type() string
}

type trimmedValue struct{ flagValue }

func (v trimmedValue) Set(text string) error { return v.flagValue.Set(trimValue(text)) }

// trimValue keeps a value that is all blanks, because an empty one often means "any".
func trimValue(text string) string {
	if trimmed := setting.Trim(text); trimmed != "" {
		return trimmed
	}
	return text
}

// withoutLineEnd removes the CR of a script with Windows line endings where it is not part of a value or a key: after a
// flag without a value, or as an argument of its own.
func withoutLineEnd(args []string) []string {
	if len(args) == 0 || slices.Contains(args, "--") {
		return args
	}
	rest, last := args[:len(args)-1:len(args)-1], args[len(args)-1]
	switch {
	case last == "\r":
		return rest
	case strings.HasPrefix(last, "-") && !strings.Contains(last, "="):
		return append(rest, strings.TrimSuffix(last, "\r"))
	}
	return args
}
