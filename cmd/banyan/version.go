// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"
)

func versionCommand() *cobra.Command {
	return strict(&cobra.Command{
		Use:   "version",
		Short: "Print the version or commit of this binary",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := fmt.Fprintf(c.OutOrStdout(), "banyan %s (%s, %s/%s)\n", version(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
			if version() == noVersion {
				fmt.Fprintln(c.ErrOrStderr(), "banyan: this build recorded no commit; to record it, run "+
					`"go install -buildvcs=true ./cmd/banyan" in a git clone`)
			}
			return err
		},
	})
}

// version is what the build recorded: a release's version, or the commit.
func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	return buildVersion(info)
}

// noVersion is the version of a build that recorded neither a version nor a commit.
const noVersion = "devel"

// buildVersion returns the module version, which Go derives from the tag or commit of a clone, or else the commit.
func buildVersion(info *debug.BuildInfo) string {
	m := info.Main
	if m.Replace != nil { // as with "go tool banyan" in a service: the required version is a placeholder
		m = *m.Replace
	}
	if m.Version != "" && m.Version != "(devel)" {
		return m.Version
	}
	var commit, dirty string
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			commit = s.Value[:min(12, len(s.Value))]
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = "+dirty"
		}
	}
	switch {
	case info.Main.Replace != nil:
		return noVersion + " from " + m.Path
	case commit != "":
		return noVersion + " " + commit + dirty
	}
	return noVersion
}
