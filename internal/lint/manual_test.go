// SPDX-License-Identifier: Apache-2.0

package lint

import (
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var goBlock = regexp.MustCompile("(?s)```go\n(.*?)```")

// inManual reports whether a file is in a directory that has pages of the manual.
func inManual(name string) bool {
	return strings.HasPrefix(name, "docs/") || strings.HasPrefix(name, "examples/") || name == "README.md"
}

// TestCodeInPages checks that each Go block of the manual appears, line by line, in a Go file of this repository, and
// therefore compiles. ADRs are exempt because they sketch designs, and so is docs/erlang.md.
func TestCodeInPages(t *testing.T) {
	var programs []string
	for _, f := range readTree(t) {
		if f.isGo() && !strings.HasPrefix(f.path, "internal/lint/") {
			programs = append(programs, flat(f.text))
		}
	}
	for _, f := range readTree(t) {
		if !inManual(f.path) || path.Ext(f.path) != ".md" ||
			strings.HasPrefix(f.path, "docs/adr/") || f.path == "docs/erlang.md" {
			continue
		}
		for _, m := range goBlock.FindAllStringSubmatch(f.text, -1) {
			block := flat(m[1])
			if !slices.ContainsFunc(programs, func(p string) bool { return strings.Contains(p, block) }) {
				t.Errorf("%s has a Go block that is in no program:\n%s"+
					"\tFix: copy whole lines from an example, or add the block to internal/test/manual/snippets.", f.path, m[1])
			}
		}
	}
}

// flat removes indentation and alignment. The result begins with a newline, so that a block matches only whole lines,
// and not the end of a comment.
func flat(text string) string {
	var b strings.Builder
	b.WriteString("\n")
	for line := range strings.Lines(text) {
		b.WriteString(strings.Join(strings.Fields(line), " ") + "\n")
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
		if path.Ext(f.path) != ".md" || !inManual(f.path) && strings.Contains(f.path, "/") {
			continue
		}
		for _, m := range link.FindAllStringSubmatch(code.ReplaceAllString(f.text, ""), -1) {
			to := path.Join(path.Dir(f.path), m[1])
			if m[1] == "" {
				to = f.path
			}
			page, ok := files[to]
			if !ok && !exists(filepath.Join(root, to)) {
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

// goPath matches the path of a Go file in backticks, which may have wildcards. A name without a directory does not
// match, because it may be a file of the reader's own program.
var goPath = regexp.MustCompile("`([\\w.*-]+(?:/[\\w.*-]+)+\\.go)`")

// TestFilesInPages checks that the Go files that a page names exist. A path starts at the root of the repository, or
// at the directory of the page. The changelog is exempt because it describes older versions.
func TestFilesInPages(t *testing.T) {
	found := func(dir, pattern string) bool {
		matches, _ := filepath.Glob(filepath.Join(root, dir, pattern)) // goPath admits no malformed pattern
		return len(matches) > 0
	}
	for _, f := range readTree(t) {
		if path.Ext(f.path) != ".md" || f.path == "CHANGELOG.md" {
			continue
		}
		for i, line := range f.lines() {
			for _, m := range goPath.FindAllStringSubmatch(line, -1) {
				if !found(".", m[1]) && !found(path.Dir(f.path), m[1]) {
					t.Errorf("%s:%d names the file %s, which does not exist.\n\tFix: use its current path.", f.path, i+1, m[1])
				}
			}
		}
	}
}
