// SPDX-License-Identifier: Apache-2.0

package scaffold

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"text/template"
)

//go:embed files
var files embed.FS

// Project is what the files are about.
type Project struct {
	Name   string // of the service, its folder and its module
	Source string // a folder with Banyan's source; "": the module is fetched
	Go     string // the version for go.mod

	Version  string // of Banyan and its contrib modules; needed unless Source is set
	Postgres bool   // the service stores everything in PostgreSQL
	S3       bool   // the service can back up to a bucket
}

var validName = regexp.MustCompile(`^[a-z]([a-z0-9-]{0,37}[a-z0-9])?$`)

// ErrName says how a service may be called: its name stands in node names, units and manifests.
var ErrName = errors.New("use at most 39 characters from a-z, 0-9 and -, beginning with a letter and not ending with -")

// Write makes the folder of a project in dir. It never writes into one that is there.
func Write(dir string, p Project) (written []string, err error) {
	if !validName.MatchString(p.Name) {
		return nil, fmt.Errorf("invalid service name %q: %w", p.Name, ErrName)
	}
	root := filepath.Join(dir, p.Name)
	if err := os.Mkdir(root, 0o755); err != nil {
		return nil, err
	}
	err = fs.WalkDir(files, "files", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := files.ReadFile(path)
		if err != nil {
			return err
		}
		t, err := template.New(path).Delims("<<", ">>").Parse(string(text))
		if err != nil {
			return err
		}
		var out bytes.Buffer
		if err := t.Execute(&out, p); err != nil {
			return err
		}
		if len(bytes.TrimSpace(out.Bytes())) == 0 { // the file is for another kind of project
			return nil
		}
		name := strings.NewReplacer("files/", "", "NAME", p.Name, "DOT", ".", ".tmpl", "").Replace(path)
		to := filepath.Join(root, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			return err
		}
		written = append(written, name)
		return os.WriteFile(to, out.Bytes(), 0o644)
	})
	return written, err
}
