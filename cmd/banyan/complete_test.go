// SPDX-License-Identifier: Apache-2.0

package main

import (
	"slices"
	"strings"
	"testing"
)

// offered is what a shell gets for a line whose last word is being typed: the words, and cobra's directive.
func offered(t *testing.T, line ...string) (words []string, directive string) {
	t.Helper()
	var out strings.Builder
	c := root()
	c.SetOut(&out)
	c.SetErr(&strings.Builder{})
	c.SetArgs(append([]string{"__complete"}, line...))
	if err := c.ExecuteContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	for l := range strings.Lines(out.String()) {
		word, _, _ := strings.Cut(strings.TrimSuffix(l, "\n"), "\t")
		words = append(words, word)
	}
	return words[:len(words)-1], words[len(words)-1]
}

// Names that would steer the terminal are not offered, nor those of other nodes than that of --on.
func TestCompleteProcesses(t *testing.T) {
	n, flags := shop(t)
	for _, name := range []string{"till", "till\x1b[2J", "till\nlines", "till\ttab"} {
		spawnTill(t, n, name)
	}
	line := slices.Concat([]string{"proc", "info"}, flags)
	if words, _ := offered(t, append(line, "ti")...); !slices.Equal(words, []string{"till"}) {
		t.Errorf("%q", words)
	}
	if words, _ := offered(t, append(line, "--on", "other@127.0.0.1", "ti")...); len(words) > 0 {
		t.Errorf("of another node: %q", words)
	}
}

// Each command that takes a node offers the nodes, and a flag with few values offers those.
func TestCompleteNodesAndValues(t *testing.T) {
	_, flags := shop(t)
	for line, want := range map[string]string{
		"node info": "shop@127.0.0.1", "node drain": "shop@127.0.0.1", "node undrain": "shop@127.0.0.1",
		"node forget": "shop@127.0.0.1", "node safe": "shop@127.0.0.1", "db remove": "shop@127.0.0.1",
		"ping": "shop@127.0.0.1", "tree": "shop@127.0.0.1", "events": "shop@127.0.0.1", "logs": "shop@127.0.0.1",
		"ps --sort": "restarts", "alarms -o": "jsonl", "logs --level": "warn",
	} {
		command, flag, _ := strings.Cut(line, " -")
		args := slices.Concat(strings.Fields(command), flags)
		if flag != "" {
			args = append(args, "-"+flag)
		}
		const noFiles = ":4"
		if words, directive := offered(t, append(args, "")...); !slices.Contains(words, want) || directive != noFiles {
			t.Errorf("%s: %q, %s", line, words, directive)
		}
	}
}
