// SPDX-License-Identifier: Apache-2.0

package main

import (
	"runtime/debug"
	"testing"
)

func TestBuildVersion(t *testing.T) {
	devel := debug.Module{Version: "(devel)"}
	commit := debug.BuildSetting{Key: "vcs.revision", Value: "0123456789abcdef"}
	dirty := debug.BuildSetting{Key: "vcs.modified", Value: "true"}
	replaced := debug.Module{Version: "v0.0.0", Replace: &debug.Module{Path: "/src/banyan", Version: "(devel)"}}
	for want, info := range map[string]*debug.BuildInfo{
		"v1.2.3":                   {Main: debug.Module{Version: "v1.2.3"}, Settings: []debug.BuildSetting{commit}},
		"devel 0123456789ab":       {Main: devel, Settings: []debug.BuildSetting{commit}},
		"devel 0123456789ab+dirty": {Main: devel, Settings: []debug.BuildSetting{commit, dirty}},
		"devel from /src/banyan":   {Main: replaced},
		"devel":                    {Main: devel},
	} {
		if got := buildVersion(info); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
