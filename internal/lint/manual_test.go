// SPDX-License-Identifier: Apache-2.0

package lint

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// copied are the pages whose code is copied from programs of this repository. Other pages show single calls.
var copied = []string{"auctions", "calls", "embedding", "erlang", "money", "nodes", "pubsub", "service", "state", "supervision", "tables", "testing"}

var goBlock = regexp.MustCompile("(?s)```go\n(.*?)```")

// TestCodeInPages finds each piece of Go in the manual in a program of this repository, line by line, so that it
// compiles.
func TestCodeInPages(t *testing.T) {
	var programs []string
	for _, f := range readTree(t) {
		if f.isGo() && !strings.HasPrefix(f.path, "internal/lint/") {
			programs = append(programs, flat(f.text))
		}
	}
	for _, f := range readTree(t) {
		page, isPage := strings.CutSuffix(strings.TrimPrefix(f.path, "docs/"), ".md")
		if !isPage || !slices.Contains(copied, page) {
			continue
		}
	next:
		for _, m := range goBlock.FindAllStringSubmatch(f.text, -1) {
			for _, p := range programs {
				if strings.Contains(p, flat(m[1])) {
					continue next
				}
			}
			t.Errorf("%s shows code that stands in no program:\n%s\tMend: copy it from an example, whole lines only.", f.path, m[1])
		}
	}
}

// flat is a text without indentation.
func flat(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString(strings.TrimSpace(line) + "\n")
	}
	return b.String()
}

// TestLinksInPages follows the links of all pages to files and headings of this repository.
func TestLinksInPages(t *testing.T) {
	files := map[string]file{}
	for _, f := range readTree(t) {
		files[f.path] = f
	}
	link := regexp.MustCompile(`\]\(([^)#:\s]*)(#[^)\s]*)?\)`)
	code := regexp.MustCompile("(?s)```.*?```|`[^`\n]*`") // where brackets are types
	for _, f := range files {
		if path.Ext(f.path) != ".md" || !strings.HasPrefix(f.path, "docs/") && strings.Contains(f.path, "/") {
			continue
		}
		for _, m := range link.FindAllStringSubmatch(code.ReplaceAllString(f.text, ""), -1) {
			to := path.Join(path.Dir(f.path), m[1])
			if m[1] == "" {
				to = f.path
			}
			page, ok := files[to]
			if !ok && !isFolder(files, to) {
				t.Errorf("%s links to %s, which is not there.", f.path, m[1])
			} else if m[2] != "" && path.Ext(to) == ".md" && !anchors(page.text)[m[2]] {
				t.Errorf("%s links to %s%s, and that page has no such heading.", f.path, m[1], m[2])
			}
		}
	}
}

// anchors are the headings of a page as links name them.
func anchors(text string) map[string]bool {
	have := map[string]bool{}
	for line := range strings.Lines(text) {
		if title := strings.TrimLeft(line, "#"); title != line {
			name := strings.ToLower(strings.TrimSpace(title))
			name = regexp.MustCompile(`[^\p{L}\p{N} _-]`).ReplaceAllString(name, "")
			have["#"+strings.ReplaceAll(name, " ", "-")] = true
		}
	}
	return have
}
