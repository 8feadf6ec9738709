// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"
)

func TestHelpGroupsAndExamples(t *testing.T) {
	banyan := root()
	for _, c := range banyan.Commands() {
		if c.GroupID == "" && !c.Hidden && c.Name() != "version" {
			t.Errorf("%s has no heading in the help: add it to helpGroups", c.CommandPath())
		}
	}
	for path, want := range helpExamples {
		c, _, err := banyan.Find(strings.Fields(path)[1:])
		if err != nil || c.Example != want {
			t.Errorf("the example of %q is not used: %v", path, err)
		}
	}
}
