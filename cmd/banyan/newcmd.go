// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/cmd/banyan/internal/scaffold"
	"github.com/banyan-go/banyan/internal/setting"
)

// newCommand writes a new service.
func newCommand() *cobra.Command {
	source := ""
	var postgres bool
	c := &cobra.Command{
		Use:   "new NAME",
		Short: "Create a new service from a template",
		Long: `New creates the directory NAME with a small, runnable service: one durable entity per user, a
failover test, a Dockerfile, a systemd unit and Kubernetes manifests.

The service's go.mod requires the version of Banyan that this binary was installed from, as by
"go install ...@VERSION". With --source or BANYAN_SOURCE, it points to that clone instead.

A binary that was built in a clone uses the first of: that clone (not recorded with -trimpath), a
clone that contains the working directory, ./banyan, and a clone that contains this binary.

Exit codes: 0 success, 1 the files cannot be written, 2 invalid usage or no clone found.`,
		Example: "  banyan new shop && cd shop && go mod tidy && go run .\n" +
			"  banyan new shop --postgres --source ~/src/banyan",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			p := scaffold.Project{Name: args[0], Go: "1.27", Postgres: postgres, S3: true}
			build, _ := debug.ReadBuildInfo() // nil if there is none
			if err := chooseLibrary(&p, source, fetchedVersion(build)); err != nil {
				return err
			}
			version := regexp.MustCompile(`^go(\d+\.\d+)`).FindStringSubmatch(runtime.Version())
			if version != nil {
				p.Go = version[1]
			}
			written, err := scaffold.Write(".", p)
			if errors.Is(err, scaffold.ErrName) {
				return usage("%w", err)
			}
			if err != nil {
				return fmt.Errorf("cannot create %s: %w", args[0], err)
			}
			for _, f := range written {
				fmt.Fprintln(cmd.OutOrStdout(), filepath.Join(args[0], f))
			}
			run := "go run ."
			if postgres {
				run += " -postgres postgres://USER:PASSWORD@localhost/DATABASE"
			}
			if p.Source != "" {
				fmt.Fprintf(cmd.OutOrStdout(), "\ngo.mod uses the Banyan clone in %s\n", p.Source)
			} else {
				fmt.Fprintf(cmd.OutOrStdout(), "\ngo.mod requires Banyan %s\n", p.Version)
			}
			if !p.S3 {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning: the service cannot back up to a bucket, because contrib/s3 can be "+
					"fetched only for a release: install a tagged version, or give a clone with --source DIR")
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Next: cd %s && go mod tidy && go test ./... && %s\n", args[0], run)
			return nil
		},
	}
	c.Flags().StringVar(&source, "source", "", "`directory` of a Banyan clone (BANYAN_SOURCE; default: detected)")
	c.Flags().BoolVar(&postgres, "postgres", false, "store everything in PostgreSQL, and deploy without volumes")
	return strict(c)
}

// chooseLibrary sets either p.Version or p.Source, given the flag --source and the result of fetchedVersion. It clears
// p.S3 if that version has no contrib modules.
func chooseLibrary(p *scaffold.Project, source, fetched string) error {
	origin := "--source"
	if source == "" {
		source, origin = setting.Getenv("BANYAN_SOURCE"), "BANYAN_SOURCE"
	}
	if source == "" && fetched != "" {
		if p.Postgres && pseudoVersion.MatchString(fetched) {
			return usage("cannot create %s: contrib/postgres can be fetched only for a release, and this binary is %s: "+
				"install a tagged version, or give a clone with --source DIR", p.Name, fetched)
		}
		p.Version = fetched
		p.S3 = !pseudoVersion.MatchString(fetched) // like contrib/postgres
		return nil
	}
	if source == "" {
		source = cmp.Or(ownSource(), nearbySource())
	}
	if source == "" {
		return usage("cannot create %[1]s: no clone of Banyan found for its go.mod (this binary was built with "+
			"-trimpath, or its clone has moved): run \"banyan new %[1]s --source DIR\" with the directory of "+
			"your clone, or set BANYAN_SOURCE=DIR", p.Name)
	}
	dir, err := filepath.Abs(source)
	if err != nil {
		return err
	}
	if !isSource(dir) {
		return usage("invalid %s %s: not a clone of Banyan: give the directory that contains its go.mod", origin, source)
	}
	p.Source = dir
	return nil
}

// pseudoVersion matches the version that Go gives to a commit without a tag.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-[0-9a-f]{12}$`)

// fetchedVersion returns the version of Banyan that Go fetched for a build, or "" for a build from a clone. Go records
// a version for those too, but it may never have been published.
func fetchedVersion(build *debug.BuildInfo) string {
	if build == nil || build.Main.Replace != nil || build.Main.Version == "(devel)" ||
		slices.ContainsFunc(build.Settings, func(s debug.BuildSetting) bool { return s.Key == "vcs" }) {
		return ""
	}
	return build.Main.Version
}

// ownSource is the clone that this program was built from; "" if that is not known or not there.
func ownSource() string {
	_, file, _, _ := runtime.Caller(0)
	dir := filepath.Dir(filepath.Dir(filepath.Dir(file)))
	if filepath.IsAbs(file) && isSource(dir) {
		return dir
	}
	return ""
}

// nearbySource finds a clone for a binary that does not record its own, as with -trimpath. It tries the working
// directory and its parents, ./banyan, and the parents of the executable. It returns "" if there is none.
func nearbySource() string {
	wd, _ := os.Getwd() // on error wd is "", which matches nothing
	if dir := enclosingSource(wd); dir != "" {
		return dir
	}
	if isSource("banyan") {
		return "banyan"
	}
	exe, _ := os.Executable() // likewise
	return enclosingSource(filepath.Dir(exe))
}

// enclosingSource returns the clone that contains the absolute path dir, or "".
func enclosingSource(dir string) string {
	for filepath.IsAbs(dir) {
		if isSource(dir) {
			return dir
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			break
		}
		dir = parent
	}
	return ""
}

// sourceModule begins the go.mod of a clone. Git on Windows may end its lines with CR and LF.
var sourceModule = regexp.MustCompile(`^module github\.com/banyan-go/banyan\r?\n`)

func isSource(dir string) bool {
	text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	return err == nil && sourceModule.Match(text)
}
