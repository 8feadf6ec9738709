// SPDX-License-Identifier: Apache-2.0

package compiletest_test

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// Each line with a "// want" comment must cause one error that matches it, and all other lines none.
func TestWrongMessagesDoNotCompile(t *testing.T) {
	src, err := os.ReadFile("testdata/messages/messages.go")
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("go", "build", "-gcflags=-e", "./testdata/messages").CombinedOutput()
	t.Logf("go build: %v\n%s", err, out)
	errs := strings.ReplaceAll(string(out), "\n\t", " ") // one line per error
	for i, line := range strings.Split(string(src), "\n") {
		got := regexp.MustCompile(fmt.Sprintf(`messages\.go:%d:.*`, i+1)).FindAllString(errs, -1)
		_, want, wrong := strings.Cut(line, "// want ")
		switch {
		case !wrong && len(got) > 0:
			t.Errorf("line %d must compile, got %q", i+1, got)
		case wrong && (len(got) != 1 || !regexp.MustCompile(strings.Trim(want, "`")).MatchString(got[0])):
			t.Errorf("line %d: got %q, want one error that matches %s", i+1, got, want)
		}
	}
}
