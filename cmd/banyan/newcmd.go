// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/cmd/banyan/internal/scaffold"
)

// newCommand writes a new service.
func newCommand() *cobra.Command {
	source := ""
	var postgres bool
	c := &cobra.Command{
		Use:   "new NAME",
		Short: "Write a small service to begin with",
		Long: `Writes the folder NAME: a service that keeps something for every user, with a test that kills a node, a Dockerfile,
a systemd unit and manifests for Kubernetes. It runs as it is:

  banyan new shop && cd shop && go mod tidy && go run .

Exit codes: 0 done, 1 it cannot be written, 2 wrong usage.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if source == "" {
				source = ownSource()
			}
			if source == "" {
				return usage("the project needs a clone of Banyan, and this command does not know where that is: it was built with -trimpath, "+
					"or the clone has moved. Name the clone's folder: banyan new %s --source FOLDER", args[0])
			}
			dir, err := filepath.Abs(source)
			if err != nil {
				return err
			}
			if !isSource(dir) {
				return usage("--source %s: there is no source of Banyan: want the folder of a clone", source)
			}
			version := regexp.MustCompile(`^go(\d+\.\d+)`).FindStringSubmatch(runtime.Version())
			p := scaffold.Project{Name: args[0], Source: dir, Go: "1.26", Postgres: postgres}
			if version != nil {
				p.Go = version[1]
			}
			written, err := scaffold.Write(".", p)
			if errors.Is(err, scaffold.ErrName) {
				return usage("%w", err)
			}
			if err != nil {
				return fmt.Errorf("new %s: %w", args[0], err)
			}
			for _, f := range written {
				fmt.Fprintln(cmd.OutOrStdout(), filepath.Join(args[0], f))
			}
			run := "go run ."
			if postgres {
				run += " -postgres postgres://USER:PASSWORD@localhost/DATABASE"
			}
			fmt.Fprintf(cmd.OutOrStdout(), "\nNext: cd %s && go mod tidy && go test ./... && %s\n", args[0], run)
			return nil
		},
	}
	c.Flags().StringVar(&source, "source", "", "a `folder` with Banyan's source; by default the one that this command was built from")
	c.Flags().BoolVar(&postgres, "postgres", false, "store everything in PostgreSQL, and deploy without volumes")
	return strict(c)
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

// sourceModule begins the go.mod of a clone. Git on Windows may end its lines with CR and LF.
var sourceModule = regexp.MustCompile(`^module github\.com/banyan-go/banyan\r?\n`)

func isSource(dir string) bool {
	text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	return err == nil && sourceModule.Match(text)
}
