// SPDX-License-Identifier: Apache-2.0

package guarantees

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Page is the list of guarantees, relative to the root of the repository.
const Page = "docs/guarantees.md"

// Test is a test that the page names.
type Test struct {
	Dir  string // relative to the root of the repository
	Name string
}

// String returns the test as the page writes it.
func (t Test) String() string { return t.Dir + "." + t.Name }

// IsDrill reports whether the test needs an idle machine or the previous release. Each has its own part in CI.
func (t Test) IsDrill() bool { return slices.Contains(drills, t.Dir) }

var drills = []string{"internal/test/pressure", "internal/test/placeupgrade", "internal/test/restoredrill"}

// List is the content of the page.
type List struct {
	Tests    []Test         // all named tests, sorted, including those outside the tables
	ByNumber map[int][]Test // the tests of each guarantee
}

var (
	rowPattern  = regexp.MustCompile(`^\| (\d+) \|`)
	testPattern = regexp.MustCompile("`([^` ]*)\\.(Test\\w+)`")
	namePattern = regexp.MustCompile(`\bTest[A-Z0-9]\w*`)
)

// Read reads the page of the repository at root.
func Read(root string) (List, error) {
	text, err := os.ReadFile(filepath.Join(root, Page))
	if err != nil {
		return List{}, err
	}
	return parse(string(text))
}

func parse(text string) (List, error) {
	list := List{ByNumber: map[int][]Test{}}
	for line := range strings.Lines(text) {
		var tests []Test
		for _, match := range testPattern.FindAllStringSubmatch(line, -1) {
			tests = append(tests, Test{Dir: match[1], Name: match[2]})
		}
		// A name in another form would look like evidence, and never run.
		if name := namePattern.FindString(testPattern.ReplaceAllString(line, "")); name != "" {
			return List{}, fmt.Errorf("%s names %s without its package: write `DIRECTORY.%[2]s`", Page, name)
		}
		list.Tests = append(list.Tests, tests...)

		row := rowPattern.FindStringSubmatch(line)
		if row == nil {
			continue
		}
		number, err := strconv.Atoi(row[1])
		switch {
		case err != nil:
			return List{}, fmt.Errorf("%s: %w", Page, err)
		case len(tests) == 0:
			return List{}, fmt.Errorf("%s: guarantee %d names no test", Page, number)
		case list.ByNumber[number] != nil:
			return List{}, fmt.Errorf("%s: two guarantees have the number %d", Page, number)
		}
		list.ByNumber[number] = tests
	}
	slices.SortFunc(list.Tests, func(a, b Test) int { return strings.Compare(a.String(), b.String()) })
	list.Tests = slices.Compact(list.Tests)
	return list, nil
}
